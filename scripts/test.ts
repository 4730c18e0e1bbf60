/**
 * Runs every check and every test: lint, import directions, types, and then all test files, the heavy ones last. Ends
 * with the line `N passed, N failed`, and exits with 1 after a failure. Arguments select test files. `--unit` leaves
 * out the slow tests. Removes everything that a test started, or wrote outside this clone.
 */
import { spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { globSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { endMarked, waitForMarked } from './processes/marked.ts';
import { runAlone } from './reporting/alone.ts';
import { longestFirst } from './reporting/long-files.ts';
import { type Job, runQueue } from './reporting/queue.ts';
import type { FileResult } from './reporting/tap-reader.ts';
import { runTogether } from './reporting/together.ts';

const ROOT = resolve(import.meta.dirname, '..');
const N3XD = 'packages/agent/bin/n3xd.mjs';
const MARK = 'N3X_TEST_RUN';
/**
 * Time limit for the whole run, in minutes. It ends hanging tests before a caller's own limit kills us without a
 * message.
 */
const LIMIT_MINUTES = 39;
/** Number of test files that run at a time, and time limit for each in seconds. Many of the light ones mostly wait. */
const LIGHT = { jobs: 4, timeout: 600 };
const HEAVY = { jobs: 3, timeout: 600 };
/** Simulations need no real time. They get the processor while the other tests wait, so they may take long. */
const BACKGROUND = { jobs: 2, timeout: LIMIT_MINUTES * 60, yields: true };
/** Simulations without sockets, subprocesses and real time limits. */
const VIRTUAL_TIME = /^tests\/simulation\/(?!(determinism|rollout-verbs|shrink)\.)/;
/** Folders with tests that start several daemons or VMs. They run last. */
const HEAVY_FOLDERS = /^tests\/(e2e|integration|bench|lab|hosts)\//;
/** Tests for `--unit`. They check decisions, start few processes and hardly use the disk. */
const QUICK = /^packages\/(?!agent\/src\/(drivers|recovery|store|transport)\/)/;
/** Folder of the tests that need root and more. */
const HOSTS_FOLDER = /^tests\/hosts\//;
/** Tests that emulate machines. That can take minutes, so they run only when they are named. */
const MACHINE_TESTS = /^tests\/hosts\/machine\/(drbd|grub|rbd|trunk|vlan-hosts)\.test\.ts$/;
/** Trials of backups with real servers. They run only when they are named, too. */
const BACKUP_TRIALS = 'tests/e2e/backup-trials.test.ts';
/** Moves of a guest with data between two builds. The same holds for them. */
const MOVE_TRIALS = 'tests/e2e/copying-changes.test.ts';
/** The test that boots GRUB. */
const GRUB_TEST = /^tests\/hosts\/machine\/grub\.test\.ts$/;

const total = { passed: 0, failed: 0 };
const failures: string[] = [];
const run = randomUUID();
let finishing: Promise<never> | undefined;
const ending = new AbortController();
const scratch = mkdtempSync(join(tmpdir(), 'n3x-t-'));
const environment: NodeJS.ProcessEnv = {
  ...process.env,
  [MARK]: run,
  TMPDIR: scratch,
  XDG_CACHE_HOME: join(scratch, 'cache'),
  // Where KVM hangs, every new n3xd would try it for 8 s. Where it is slow, the hosts of one cluster could disagree.
  N3X_KVM: process.env['N3X_KVM'] ?? 'no',
};
/** Every process loads tap or a bundle and much of the core, which Node need not compile each time. */
const cached = { ...environment, NODE_COMPILE_CACHE: join(scratch, 'cache', 'node') };

function fail(what: string): void {
  total.failed += 1;
  failures.push(what);
  console.log(`FAIL ${what}`);
}

/** Runs a check with a single result. Shows its output if it fails. */
async function check(name: string, command: string, args: readonly string[]): Promise<void> {
  if (finishing !== undefined) return;
  const child = spawn(command, args, { cwd: ROOT, env: environment, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (part: Buffer) => (output += part.toString()));
  const code = await ended(child);
  if (code === 0) {
    total.passed += 1;
    console.log(`ok   ${name}`);
  } else {
    console.log(output.trimEnd());
    fail(`${name} (${code})`);
  }
}

function ended(child: ReturnType<typeof spawn>): Promise<number | string> {
  return new Promise((done) => {
    child.once('error', (error) => done(error.message));
    child.once('close', (code, signal) => done(code ?? signal ?? 'ended'));
  });
}

/** Counts the results of a test file, and prints a line. */
function report(file: FileResult): void {
  total.passed += file.passed;
  total.failed += file.failed;
  if (file.failed > 0) console.log(file.text);
  const name = file.name || 'a test file without a name';
  const line = `${name}: ${file.passed} passed${file.failed > 0 ? `, ${file.failed} failed` : ''}, ${file.time}`;
  if (file.failed > 0) failures.push(name);
  console.log(`${file.failed > 0 ? 'FAIL' : 'ok  '} ${line}`);
}

/** A job that runs a test file in its own process. It prints a line, and the whole output if the file fails. */
function job(file: string, { jobs, ...how }: { jobs: number; timeout: number; yields?: boolean }): Job {
  const { signal } = ending;
  return {
    atOnce: jobs,
    run: async () => {
      if (!signal.aborted) report(await runAlone(file, { cwd: ROOT, env: cached, signal, ...how }));
    },
  };
}

/** Removes the tests of real hosts, with a message, if they cannot run on this machine. GRUB needs more than the others. */
async function possible(files: readonly string[]): Promise<readonly string[]> {
  return without(await without(files, HOSTS_FOLDER), GRUB_TEST, '--grub');
}

/** Removes the tests of this path, with a message, if `run.ts missing` says that this machine lacks something for them. */
async function without(files: readonly string[], path: RegExp, ...options: string[]): Promise<readonly string[]> {
  if (!files.some((file) => path.test(file))) return files;
  const asked = ['tests/hosts/run.ts', 'missing', ...options];
  const child = spawn('node', asked, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] });
  let missing = '';
  child.stdout.on('data', (part: Buffer) => (missing += part.toString()));
  if ((await ended(child)) === 0) return files;
  const left = files.filter((file) => !path.test(file));
  const what = path === HOSTS_FOLDER ? 'tests/hosts' : files.filter((file) => path.test(file)).join(' ');
  console.log(`left out: ${what}, since ${missing.trim().replaceAll('\n', '; ')}`);
  return left;
}

/** Ends processes that tests left running. Each counts as a failure. */
async function endLeftovers(): Promise<void> {
  // Processes that are already ending may need a moment, and more on a busy machine.
  for (const found of await waitForMarked(MARK, run, 15_000)) fail(`left running: ${found.pid} ${found.command}`);
  await endMarked(MARK, run, 500);
}

/** Cleans up, prints the summary and exits. Only the first call counts. */
function finish(): Promise<never> {
  finishing ??= cleanUpAndExit();
  return finishing;
}

async function cleanUpAndExit(): Promise<never> {
  ending.abort();
  await endLeftovers();
  const left = readdirSync(scratch).filter((name) => name !== 'cache');
  if (left.length > 0) console.log(`removing ${left.length} temporary entries of tests: ${left.slice(0, 5).join(' ')}`);
  rmSync(scratch, { recursive: true, force: true });
  if (failures.length > 0) console.log(`\nfailed:\n${failures.map((name) => `  ${name}`).join('\n')}`);
  console.log(`\n${total.passed} passed, ${total.failed} failed`);
  process.exit(total.failed > 0 ? 1 : 0);
}

setTimeout(() => {
  fail(`not done after ${LIMIT_MINUTES} minutes`);
  void finish();
}, LIMIT_MINUTES * 60_000).unref();
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(name, () => {
    fail(`ended by ${name}`);
    void finish();
  });
}

const isQuick = process.argv[2] === '--unit';
const named = isQuick ? [] : process.argv.slice(2);
const files =
  named.length > 0
    ? named
    : globSync('{packages,tests,scripts}/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules/**'] })
        .sort()
        .filter((file) => file !== BACKUP_TRIALS && file !== MOVE_TRIALS)
        .filter((file) => !MACHINE_TESTS.test(file) && (!isQuick || QUICK.test(file)));
if (named.length === 0) {
  await Promise.all([
    check('biome: format and lint', 'biome', ['check', '.']),
    check('dependency-cruiser: import directions', 'depcruise', [
      ...['--config', '.dependency-cruiser.json', '--output-type', 'err', 'packages', 'tests', 'scripts'],
    ]),
    check('tsc: types', 'tsc', ['--noEmit', '-p', 'tsconfig.json']),
    check('tsc: types of the page', 'tsc', ['--noEmit', '-p', 'packages/sim/src/viewer/page/tsconfig.json']),
    check('tsc: types of the web page', 'tsc', ['--noEmit', '-p', 'packages/web/tsconfig.json']),
  ]);
}
const together = named.length > 0 ? [] : files.filter((file) => QUICK.test(file));
const virtual = named.length > 0 ? [] : files.filter((file) => VIRTUAL_TIME.test(file));
const background = runQueue(longestFirst(virtual).map((file) => job(file, BACKGROUND)));
if (finishing === undefined) {
  await runTogether(longestFirst(together), { cwd: ROOT, env: cached, ...LIGHT, onFile: report });
}
const others = longestFirst(
  await possible(files.filter((file) => !together.includes(file) && !virtual.includes(file))),
);
const [light, heavy] = [
  others.filter((file) => !HEAVY_FOLDERS.test(file)),
  others.filter((file) => HEAVY_FOLDERS.test(file)),
];
// Node stores compiled code when a process exits, but tests usually kill n3xd.
if (heavy.length > 0) spawnSync(process.execPath, [N3XD, '--version'], { cwd: ROOT, env: cached, stdio: 'ignore' });
await runQueue([...light.map((file) => job(file, LIGHT)), ...heavy.map((file) => job(file, HEAVY))]);
await background;
if (files.length === 0) fail('no test file was found');
await finish();
