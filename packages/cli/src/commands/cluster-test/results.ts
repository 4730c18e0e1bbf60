/** The results of a cluster test, and the running of one check. */
import { N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { Interrupted } from '../../output/error-report.ts';
import { renderTable } from '../../output/table.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { type Progress, startProgress } from '../../terminal/progress.ts';
import type { Paint } from '../../terminal/terminal.ts';

/** What is checked. */
export interface Subject {
  readonly host: string;
  readonly check:
    | 'host'
    | 'boot'
    | 'kvm'
    | 'disk'
    | 'snapshot'
    | 'backup'
    | 'migration'
    | 'link'
    | 'network'
    | 'nixos'
    | 'failover';
  readonly pool?: string;
  readonly network?: string;
  readonly target?: string;
}

/** The figures of a check. */
export type Figures = Readonly<
  Partial<
    Record<
      | 'bootMs'
      | 'pauseMs'
      | 'outageMs'
      | 'writeBytesPerSecond'
      | 'readBytesPerSecond'
      | 'networkBytesPerSecond'
      | 'largestPacket',
      number
    >
  >
>;

/** How a check has ended. `details` has what was seen, the cause of a failure, or the reason for a skip. */
export interface Outcome {
  readonly result: 'ok' | 'failed' | 'skipped';
  readonly details: string;
  readonly figures?: Figures;
}

/** One row of the table. */
export type Result = Subject & Outcome;

/** A check that has passed. */
export function ok(details: string, figures?: Figures): Outcome {
  return { result: 'ok', details, ...(figures && { figures }) };
}

/** A check that has failed. */
export function failed(cause: string): Outcome {
  return { result: 'failed', details: cause };
}

/** A check that does not apply. */
export function skipped(reason: string): Outcome {
  return { result: 'skipped', details: reason };
}

/** A time for a result, such as `3.2 s`. */
export function secondsText(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

/** Whether an error is the cluster's, and not a bug of n3xctl. */
export function isClusterError(error: unknown): error is Error {
  return error instanceof N3xError || error instanceof ConnectionError;
}

function objectOf({ pool, network, target }: Subject): string {
  if (target !== undefined) return `target ${target}`;
  if (network !== undefined) return `network ${network}`;
  return pool === undefined ? '' : `pool ${pool}`;
}

/** Runs checks one after another, and keeps their results. */
export class Checks {
  readonly results: Result[] = [];
  readonly #user: Context;
  readonly #steps: Context;
  #progress: Progress | undefined;

  /** `user` shows the progress. `steps` does the work, and its `--timeout` begins again with each check. */
  constructor(user: Context, steps: Context) {
    this.#user = user;
    this.#steps = steps;
  }

  /** Records a result that needed no work. */
  add(subject: Subject, outcome: Outcome): void {
    this.results.push({ ...subject, ...outcome });
  }

  /** Says what comes next. */
  announce(text: string): void {
    if (!this.#user.quiet && !this.#user.structured) this.#user.note(text);
  }

  /** Tells the user what to do, also with `--quiet`. */
  instruct(text: string): void {
    this.#progress?.stop();
    this.#progress = undefined;
    this.#user.note(text);
  }

  /** Runs a check, and gives whether it has passed. An error of the cluster fails it. Throws `Interrupted` at Ctrl-C. */
  async run(subject: Subject, check: () => Promise<Outcome>): Promise<boolean> {
    const { interrupted } = this.#steps.terminal;
    this.#progress = startProgress(this.#user.terminal.stderr, this.#user.hidesProgress);
    this.#progress.update(`${subject.host}: ${subject.check} ${objectOf(subject)}`.trimEnd());
    this.#steps.restartClock();
    try {
      const outcome = await check().catch((error: unknown) => {
        if (!isClusterError(error) && !interrupted.aborted) throw error;
        return failed(error instanceof Error ? error.message : '');
      });
      if (interrupted.aborted) throw new Interrupted('stopped the test', 'the table has the checks that had ended');
      this.add(subject, outcome);
      return outcome.result === 'ok';
    } finally {
      this.#progress?.stop();
      this.#progress = undefined;
    }
  }
}

const TONES = { ok: 'good', failed: 'bad', skipped: 'faint' } as const;

/** The results as a table, and their counts. */
export function resultsText(results: readonly Result[], paint: Paint): string {
  const table = renderTable<Result>(
    [
      { head: 'HOST', cell: ({ host }) => host },
      { head: 'CHECK', cell: ({ check }) => check },
      { head: 'OF', cell: objectOf },
      { head: 'RESULT', cell: ({ result }) => paint(TONES[result], result) },
      { head: 'DETAILS', cell: ({ details }) => printable(details) },
    ],
    results,
    false,
  );
  const count = (wanted: Outcome['result']) => results.filter(({ result }) => result === wanted).length;
  return `${table}\n${count('ok')} passed, ${count('failed')} failed, ${count('skipped')} skipped\n`;
}
