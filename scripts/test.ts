/**
 * Runs a suite of tests, or a part of it. Ends with the line `N passed, N failed`, and exits with 1 after a failure.
 * Removes everything that a test started, or wrote outside this clone. CONTRIBUTING.md describes the suites.
 */
import { randomInt } from 'node:crypto';
import { relative } from 'node:path';
import { parseArgs } from 'node:util';
import { Round } from './reporting/round.ts';
import { Misuse, placeOf, ROOT, SUITES, type Suite, select, takesSeed } from './reporting/suites.ts';

const USAGE = 'name test files or folders. The nightly suite also takes --rounds N';
/** The seed of all suites but the nightly one. */
const FIXED_SEED = 1;
/** Time limits for a whole run. They end hanging tests before a caller's own limit kills us without a message. */
const LIMIT_MINUTES: Partial<Record<Suite, number>> = { gate: 39, system: 300 };

interface Request {
  readonly suite: Suite;
  readonly selected: readonly string[];
  readonly files: readonly string[];
  readonly rounds: number;
  readonly seed: number | undefined;
}

function wholeNumber(what: string, text: string, least: number): number {
  if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text);
  throw new Misuse(`${what} takes a whole number from ${least}, not '${text}'`);
}

function isSuite(name: string): name is Suite {
  return Object.hasOwn(SUITES, name);
}

function parse(): Request {
  const options = { suite: { type: 'string' }, unit: { type: 'boolean' }, rounds: { type: 'string' } } as const;
  const { values, positionals: selected } = parseArgs({ options, allowPositionals: true, strict: false });
  const unknown = Object.keys(values).find((name) => !Object.hasOwn(options, name));
  if (unknown !== undefined) throw new Misuse(`there is no option --${unknown}: ${USAGE}`);
  const suite = String(values.suite ?? 'gate');
  if (!isSuite(suite)) throw new Misuse(`there is no suite '${suite}': choose ${Object.keys(SUITES).join(', ')}`);
  if (values.rounds !== undefined && suite !== 'nightly') throw new Misuse(`this suite has no rounds: ${USAGE}`);
  const given = process.env['N3X_SEED'];
  const seed = given === undefined ? undefined : wholeNumber('N3X_SEED', given, 0);
  const isEndless = suite === 'nightly' && selected.length === 0;
  const usual = isEndless ? Number.POSITIVE_INFINITY : 1;
  const rounds = values.rounds === undefined ? usual : wholeNumber('--rounds', String(values.rounds), 1);
  const isWanted = (file: string) => values.unit !== true || selected.includes(file) || placeOf(file).weight === 'unit';
  return { suite, selected, files: select(suite, selected).filter(isWanted), rounds, seed };
}

function parseOrExit(): Request {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof Misuse)) throw error;
    console.error(`test: ${error.message}`);
    process.exit(2);
  }
}

const { suite, selected, files, rounds, seed: firstSeed } = parseOrExit();
const total = { passed: 0, failed: 0 };
/** For each failure: its name, or the command that repeats it. */
const failures: string[] = [];
/** Resolves when the run must end early. It gives the reason, if that is a failure. */
const cut = Promise.withResolvers<{ readonly problem?: string }>();

const minutes = LIMIT_MINUTES[suite];
if (minutes !== undefined && files.every((file) => LIMIT_MINUTES[placeOf(file).suite] !== undefined)) {
  setTimeout(() => cut.resolve({ problem: `not done after ${minutes} minutes` }), minutes * 60_000).unref();
}
// Ctrl-C arrives twice, from the terminal and from npm. It is the usual end of an endless run.
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(name, () => cut.resolve(Number.isFinite(rounds) ? { problem: `ended by ${name}` } : {}));
}

/** Runs one round, and adds it to the total. Returns whether another one may follow. */
async function runRound(number: number): Promise<boolean> {
  const usual = suite === 'nightly' ? randomInt(2, 1e9) : FIXED_SEED;
  const seed = number === 1 ? (firstSeed ?? usual) : usual;
  // The other files would do the same again.
  const chosen = number === 1 || selected.length > 0 ? files : files.filter(takesSeed);
  if (suite === 'nightly') console.log(`round ${number}: ${chosen.length} files, seed ${seed}`);
  const round = new Round({
    suite,
    selected,
    files: chosen,
    hasChecks: suite === 'gate' && selected.length === 0,
    seed,
  });
  const early = await Promise.race([round.run(), cut.promise]);
  if (early?.problem !== undefined) round.fail(early.problem);
  if (number === 1 && round.records.length === 0) round.fail('no test has run');
  const results = await round.end(early !== undefined);
  const again = `${seed === FIXED_SEED && suite !== 'nightly' ? '' : `N3X_SEED=${seed} `}${SUITES[suite]} --`;
  for (const { name, passed, failed } of round.records) {
    total.passed += passed;
    total.failed += failed;
    if (failed > 0) failures.push(chosen.includes(name) ? `${again} ${name}` : name);
  }
  const ended = new Set(round.records.filter(({ result }) => result !== 'stopped').map(({ name }) => name));
  const open = chosen.filter((file) => !ended.has(file)).length;
  if (open > 0) console.log(`${open} of ${chosen.length} files did not run to their end`);
  console.log(`results: ${relative(ROOT, results)}`);
  return early === undefined;
}

for (let number = 1; number <= rounds; number++) if (!(await runRound(number))) break;
if (failures.length > 0) console.log(`\nfailed:\n${failures.map((line) => `  ${line}`).join('\n')}`);
console.log(`\n${total.passed} passed, ${total.failed} failed`);
process.exit(total.failed > 0 ? 1 : 0);
