/**
 * Records the restic processes (runs) of this host that may have left a lock in a repository. A lock has only a host
 * name, a pid and a time, and other machines may have the same name. So n3xd records each run that it starts, in a file
 * that survives a reboot.
 */

import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { mkdir } from '../base/disk.ts';
import { readJsonFile } from '../base/files.ts';
import { readBootId, readProcess } from '../base/process-identity.ts';

/** Maximum number of runs that are kept. The lock of a forgotten run is treated like another machine's. */
const RUNS_MAX = 256;
/** While restic runs, its recorded `untilMs` is set this many ms into the future. */
const UNTIL_MARGIN_MS = 60_000;

const runSchema = z.object({
  repository: z.string(),
  hostname: z.string(),
  pid: z.int(),
  isExclusive: z.boolean(),
  /** The boot and the start time in clock ticks, which tell the process from a later one with the same pid. */
  bootId: z.string(),
  startTicks: z.string(),
  /** Its lock has a time between these two, by this host's wall clock. */
  fromMs: z.number(),
  untilMs: z.number(),
});

export type OwnRun = z.infer<typeof runSchema>;

/** The runs of one host. No method rejects: without the file, a lock of this host only takes longer to be removed. */
export class OwnRuns {
  readonly #path: string;
  readonly #warn: (error: unknown) => void;
  #runs: OwnRun[] = [];
  /** Resolves when the latest change is written. Undefined until the file is first needed. */
  #lastWrite: Promise<void> | undefined;

  constructor(path: string, warn: (error: unknown) => void) {
    this.#path = path;
    this.#warn = warn;
  }

  /** Records a process that was started at `fromMs`. Undefined when it has already ended. */
  async add(started: Pick<OwnRun, 'repository' | 'pid' | 'isExclusive' | 'fromMs'>): Promise<OwnRun | undefined> {
    let run: OwnRun | undefined;
    await this.#change(async () => {
      const [found, bootId] = await Promise.all([readProcess(started.pid), readBootId()]);
      if (found === undefined) return;
      run = {
        ...started,
        hostname: hostname(),
        bootId,
        startTicks: found.startTicks,
        untilMs: Date.now() + UNTIL_MARGIN_MS,
      };
      this.#runs = [...this.#runs, run].slice(-RUNS_MAX);
    });
    return run;
  }

  /** Moves the run's `untilMs` forward. Call this at least every 20 s while the process runs. */
  async extend(run: OwnRun): Promise<void> {
    if (Math.abs(Date.now() + UNTIL_MARGIN_MS - run.untilMs) < UNTIL_MARGIN_MS / 2) return;
    await this.#change(() => {
      run.untilMs = Date.now() + UNTIL_MARGIN_MS;
    });
  }

  /** Records that the run has ended. It may have left its lock. */
  close(run: OwnRun): Promise<void> {
    return this.#change(() => {
      run.untilMs = Date.now() + 1;
    });
  }

  /** Forgets runs that have no lock in their repository. */
  async drop(runs: readonly OwnRun[]): Promise<void> {
    if (runs.length === 0) return;
    await this.#change(() => {
      this.#runs = this.#runs.filter((run) => !runs.includes(run));
    });
  }

  /** The runs on a repository whose process no longer exists. */
  async dead(repository: string): Promise<OwnRun[]> {
    await this.#loaded();
    const dead: OwnRun[] = [];
    for (const run of this.#runs.filter((one) => one.repository === repository)) {
      const found = run.bootId === (await readBootId()) ? await readProcess(run.pid) : undefined;
      if (found?.startTicks !== run.startTicks) dead.push(run);
    }
    return dead;
  }

  /** Loads the file at the first call. Resolves once all changes so far are written. */
  #loaded(): Promise<void> {
    this.#lastWrite ??= readJsonFile(this.#path, z.array(runSchema)).then((runs) => {
      this.#runs = runs ?? [];
    }, this.#warn);
    return this.#lastWrite;
  }

  /** Applies a change after all earlier ones, and writes the file. */
  #change(change: () => void | Promise<void>): Promise<void> {
    this.#lastWrite = this.#loaded()
      .then(async () => {
        await change();
        await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
        await writeFileAtomically(this.#path, JSON.stringify(this.#runs), 0o600);
      })
      .catch(this.#warn);
    return this.#lastWrite;
  }
}
