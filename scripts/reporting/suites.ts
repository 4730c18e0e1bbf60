/** Which suite a test file belongs to, and how it runs. Its path decides both. */
import { globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';

/** The repository. */
export const ROOT = resolve(import.meta.dirname, '../..');

/** The command that runs each suite. */
export const SUITES = {
  gate: 'npm test',
  system: 'npm run test:system',
  acceptance: 'npm run test:acceptance',
  nightly: 'npm run test:nightly',
  machines: 'npm run test:machines',
} as const;

/** The name of a suite. */
export type Suite = keyof typeof SUITES;

/**
 * - `unit`: checks decisions, and shares a process with other such files.
 * - `light`: has its own process, and starts no cluster.
 * - `heavy`: starts daemons, containers or VMs, and mostly waits for them.
 */
export type Weight = 'unit' | 'light' | 'heavy';

/** The innermost folder counts, unless the file itself is listed. */
const FOLDERS: Readonly<Record<string, readonly [Suite, Weight]>> = {
  packages: ['gate', 'unit'],
  'packages/agent/src/base': ['gate', 'light'],
  'packages/agent/src/nix': ['system', 'light'],
  'packages/agent/src/follow': ['system', 'light'],
  'packages/agent/src/drivers': ['system', 'light'],
  'packages/agent/src/recovery': ['system', 'light'],
  'packages/agent/src/store': ['system', 'light'],
  'packages/agent/src/transport': ['system', 'light'],
  scripts: ['gate', 'light'],
  tests: ['system', 'light'],
  'tests/architecture': ['gate', 'light'],
  'tests/bench': ['gate', 'light'],
  'tests/compatibility': ['gate', 'heavy'],
  'tests/compatibility/system': ['system', 'heavy'],
  'tests/compliance/folders/gate.test.ts': ['gate', 'heavy'],
  'tests/e2e': ['system', 'heavy'],
  'tests/e2e/disk-faults': ['acceptance', 'heavy'],
  'tests/e2e/gate': ['gate', 'heavy'],
  'tests/e2e/single-files/debian.test.ts': ['acceptance', 'heavy'],
  'tests/e2e/switching.test.ts': ['acceptance', 'heavy'],
  'tests/evaluation': ['gate', 'light'],
  'tests/evaluation/system': ['system', 'light'],
  'tests/hosts': ['system', 'heavy'],
  'tests/hosts/debian-guest.test.ts': ['acceptance', 'heavy'],
  'tests/hosts/gate': ['gate', 'heavy'],
  'tests/hosts/hiccups.test.ts': ['acceptance', 'heavy'],
  'tests/hosts/k3s': ['acceptance', 'heavy'],
  'tests/hosts/machine': ['machines', 'heavy'],
  'tests/hosts/tutorial': ['acceptance', 'heavy'],
  'tests/interaction': ['gate', 'light'],
  'tests/lab': ['system', 'heavy'],
  'tests/nightly': ['nightly', 'heavy'],
  'tests/nightly/simulation': ['nightly', 'light'],
  'tests/simulation/gate': ['gate', 'light'],
};

/** The suite and weight of a file, by its path from the root. A file in another place counts as a system test. */
export function placeOf(file: string): { readonly suite: Suite; readonly weight: Weight } {
  for (let folder = file; folder !== dirname(folder); folder = dirname(folder)) {
    const found = FOLDERS[folder];
    if (found !== undefined) return { suite: found[0], weight: found[1] };
  }
  return { suite: 'system', weight: 'light' };
}

/** Paths from the root of all test files, sorted. */
export function allTests(): string[] {
  return globSync('{packages,tests,scripts}/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules/**'] }).sort();
}

/** Whether a new seed changes what a file tests: it, or a file next to it that it imports, has properties or reads the seed. */
export function takesSeed(file: string): boolean {
  const text = readFileSync(resolve(ROOT, file), 'utf8');
  const imported = [...text.matchAll(/^(?:import|\}).* from '(\.\/[^']+)';$/gm)].map(([, path = '']) =>
    readFileSync(resolve(ROOT, dirname(file), path), 'utf8'),
  );
  return [text, ...imported].some((one) => /^import .* from 'fast-check';$|process\.env\['N3X_SEED'\]/m.test(one));
}

/** A wrong argument. The message is one line for the user. */
export class Misuse extends Error {}

/**
 * The files to run. Without `paths`, that is the whole suite. A folder selects the suite's files within it. A file runs
 * whatever its suite is. The nightly suite also has the other suites' files that take a seed. Throws {@link Misuse}.
 */
export function select(suite: Suite, paths: readonly string[]): string[] {
  const all = allTests();
  const belongs = (file: string): boolean => {
    const own = placeOf(file).suite;
    return own === suite || (suite === 'nightly' && own !== 'machines' && takesSeed(file));
  };
  if (paths.length === 0) return all.filter(belongs);
  const chosen = paths.flatMap((given) => {
    const path = relative(ROOT, resolve(ROOT, given));
    const found = statSync(join(ROOT, path), { throwIfNoEntry: false });
    if (found === undefined) throw new Misuse(`${given} does not exist: name test files or folders, from the root`);
    if (!found.isDirectory()) return [path];
    const within = all.filter((file) => path === '' || file.startsWith(`${path}/`));
    const own = within.filter(belongs);
    if (own.length > 0) return own;
    const [other] = within;
    if (other === undefined) throw new Misuse(`${given} has no test files: their names end in .test.ts`);
    throw new Misuse(`${given} has no tests of this suite: use \`${SUITES[placeOf(other).suite]} -- ${given}\``);
  });
  return [...new Set(chosen)];
}
