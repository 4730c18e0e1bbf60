/** One pass over the chosen test files, with one seed. It prints a line for each file, and stores the results. */
import { spawnSync } from 'node:child_process';
import { runAlone } from './alone.ts';
import { clustersAtOnce, idleProcessor } from './capacity.ts';
import { CHECKS, runCheck } from './checks.ts';
import { longestFirst } from './order.ts';
import type { Keys } from './passes.ts';
import { type Job, runQueue } from './queue.ts';
import { type FileRecord, writeResults } from './results.ts';
import { Sandbox } from './sandbox.ts';
import { placeOf, ROOT, type Suite, type Weight } from './suites.ts';
import type { FileResult } from './tap-reader.ts';
import { runTogether } from './together.ts';

const ROOT_USER = ['--eval', "if (process.getuid() !== 0) { console.error('it needs root'); process.exit(1); }"];

/** Tests that not every machine can run, and the script that fails with the reason. */
const NEEDS: Readonly<Record<string, readonly string[]>> = {
  'packages/agent/src/backups/folder-archive.test.ts': ROOT_USER,
  'packages/agent/src/drivers/vm/console/screen.test.ts': ROOT_USER,
  'packages/agent/src/drivers/vm/planted-files.test.ts': ROOT_USER,
  'tests/compliance/folders': ROOT_USER,
  'tests/compliance/newer-qemu': ['tests/compliance/newer-qemu/programs.ts'],
  'tests/packaging/nixos-module.test.ts': ['tests/packaging/nixpkgs-lib.ts'],
  'tests/hosts': ['tests/hosts/run.ts', 'missing'],
  'tests/hosts/k3s': ['tests/hosts/k3s/programs.ts'],
  'tests/hosts/machine/cloud-hypervisor.test.ts': ['tests/hosts/machine/cloud-hypervisor/program.ts'],
  'tests/e2e/restic/s3.test.ts': ['tests/e2e/restic/programs.ts'],
  'tests/e2e/single-files': ['tests/e2e/single-files/disk.ts'],
  'tests/e2e/single-files/debian.test.ts': ['tests/hosts/run.ts', 'missing'],
  'tests/e2e/tofu': ['tests/e2e/tofu/program.ts'],
};

const N3XD = 'packages/agent/bin/n3xd.mjs';
/** Time in ms for processes that are already ending when the last test is done. */
const ENDING_MS = 15_000;

/** With three busy clusters on two cores, one ssh login to an emulated guest can take a minute. */
const CLUSTERS = clustersAtOnce();

/**
 * How many files run at a time, and the time limit for each in seconds. All have the same priority, because a file that
 * yields to the others reaches its time limit on a busy machine.
 */
const PACE: Readonly<Record<Suite, Readonly<Record<Weight | 'timeout', number>>>> = {
  gate: { unit: 3, light: 3, heavy: 2, timeout: 900 },
  system: { unit: 3, light: 2 * CLUSTERS, heavy: CLUSTERS, timeout: 900 },
  acceptance: { unit: 3, light: 2 * CLUSTERS, heavy: CLUSTERS, timeout: 900 },
  nightly: { unit: 2, light: 2, heavy: 1, timeout: 3 * 3_600 },
  machines: { unit: 1, light: 1, heavy: 1, timeout: 6 * 3_600 },
};

/** Adds the seed to an environment, and the suite's number of cases for properties. */
export function withSeed(env: NodeJS.ProcessEnv, suite: Suite, seed: number): NodeJS.ProcessEnv {
  const long = suite === 'nightly' ? { N3X_PROPERTY_RUNS: '1000' } : {};
  return { ...long, ...env, N3X_SEED: String(seed) };
}

/** What a round does. */
export interface RoundOptions {
  readonly suite: Suite;
  /** The arguments that selected the files. */
  readonly selected: readonly string[];
  readonly files: readonly string[];
  /** The names of the checks to run. */
  readonly checks: readonly string[];
  readonly keys: Keys;
  /** Whether enough time is left for a file or a check. */
  readonly fits: (name: string) => boolean;
  readonly seed: number;
}

/** A pass over test files. */
export class Round {
  /** The results so far. */
  readonly records: FileRecord[] = [];
  readonly #options: RoundOptions;
  readonly #sandbox = new Sandbox();
  readonly #env: NodeJS.ProcessEnv;
  readonly #stop = new AbortController();
  readonly #startedAt = new Date().toISOString();
  readonly #began = performance.now();
  #ending: Promise<string> | undefined;

  constructor(options: RoundOptions) {
    this.#options = options;
    this.#env = withSeed(this.#sandbox.environment, options.suite, options.seed);
  }

  /** Runs the checks and files. Call {@link end} afterwards. */
  async run(): Promise<void> {
    const { suite } = this.#options;
    const files = longestFirst(await this.#possible(this.#options.files));
    const of = (weight: Weight) => files.filter((file) => placeOf(file).weight === weight);
    const jobs = (weight: Weight) => of(weight).map((file) => this.#job(file, weight));
    const wanted = Object.entries(CHECKS).filter(([name]) => this.#options.checks.includes(name));
    const checks = wanted.map(([name, command]) => ({
      atOnce: 2,
      run: async () => {
        if (this.#mayBegin(name)) this.#report(await runCheck(name, command, this.#env));
      },
    }));
    // Node stores compiled code when a process exits, but tests usually kill n3xd.
    if (of('heavy').length > 0) spawnSync(process.execPath, [N3XD, '--version'], { cwd: ROOT, env: this.#env });

    await runQueue(checks);
    // The few heavy files of the gate mostly wait, so they run beside the others.
    const beside = suite === 'gate' ? runQueue(jobs('heavy')) : undefined;
    const { unit, timeout } = PACE[suite];
    const onFile = (result: FileResult) => this.#report(result);
    await runTogether(of('unit'), {
      cwd: ROOT,
      env: this.#env,
      jobs: unit,
      timeout,
      mayBegin: (file) => this.#mayBegin(file),
      onFile,
    });
    // The light files are shorter, so they fill the time in which heavy ones wait, and in which the last ones end.
    const idle = suite === 'system' || suite === 'acceptance' ? idleProcessor : undefined;
    await runQueue([...(beside === undefined ? jobs('heavy') : []), ...jobs('light')], idle);
    await beside;
  }

  /**
   * Removes what the tests left behind, and returns the path of the results. A leftover is a failure, unless the round
   * `isCut` short. Only the first call counts.
   */
  end(isCut: boolean): Promise<string> {
    this.#stop.abort();
    this.#ending ??= this.#sandbox.remove(ENDING_MS).then((leftovers) => {
      if (!isCut) for (const what of leftovers) this.fail(what);
      return this.#store();
    });
    return this.#ending;
  }

  /** Counts a failure that belongs to no file. */
  fail(name: string): void {
    this.records.push({ name, result: 'failed', passed: 0, failed: 1, wallMs: 0, cpuMs: null });
    console.log(`FAIL ${name}`);
  }

  #mayBegin(name: string): boolean {
    return !this.#stop.signal.aborted && this.#options.fits(name);
  }

  #job(file: string, weight: Weight): Job {
    const { signal } = this.#stop;
    // A file of a slower suite may be named.
    const timeout = Math.max(PACE[this.#options.suite].timeout, PACE[placeOf(file).suite].timeout);
    return {
      atOnce: PACE[this.#options.suite][weight],
      run: async () => {
        if (this.#mayBegin(file)) this.#report(await runAlone(file, { cwd: ROOT, env: this.#env, timeout, signal }));
      },
    };
  }

  /** Leaves out, with a message, the tests that cannot run on this machine. */
  async #possible(all: readonly string[]): Promise<readonly string[]> {
    let files = all;
    for (const [path, check] of Object.entries(NEEDS)) {
      const others = files.filter((file) => file !== path && !file.startsWith(`${path}/`));
      if (others.length === files.length) continue;
      const { failed, text } = await runCheck('', [process.execPath, ...check], this.#env);
      if (failed === 0) continue;
      console.log(`left out: ${path}, since ${text.replaceAll('\n', '; ')}`);
      for (const name of files.filter((file) => !others.includes(file))) {
        this.records.push({ name, result: 'left out', passed: 0, failed: 0, wallMs: 0, cpuMs: null });
      }
      files = others;
    }
    return files;
  }

  #report({ name, passed, failed, wallMs, cpuMs, text }: FileResult): void {
    if (this.#stop.signal.aborted && failed > 0) {
      this.records.push({ name, result: 'stopped', passed: 0, failed: 0, wallMs, cpuMs });
      console.log(`stopped ${name}`);
      return;
    }
    this.records.push({ name, result: failed > 0 ? 'failed' : 'passed', passed, failed, wallMs, cpuMs });
    // A run that is killed keeps its results too.
    this.#store();
    const time = `${(wallMs / 1_000).toFixed(1)} s`;
    if (failed === 0) console.log(`ok   ${name}: ${passed} passed, ${time}`);
    else console.log(`${text}\nFAIL ${name}: ${passed} passed, ${failed} failed, ${time}, seed ${this.#options.seed}`);
  }

  #store(): string {
    const { suite, selected, seed, keys } = this.#options;
    const files = this.records.map((record) => ({ ...record, key: keys.get(record.name) }));
    const wallMs = Math.round(performance.now() - this.#began);
    return writeResults({ suite, selected, startedAt: this.#startedAt, seed, wallMs, files });
  }
}
