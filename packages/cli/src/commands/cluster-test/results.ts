/** The results of a cluster test. */
import { N3xError } from '@n3x/core/base/errors';
import { renderTable } from '../../output/table.ts';
import { ConnectionError } from '../../sdk/errors/connection-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import type { Paint } from '../../terminal/terminal.ts';

/** Identifies a check: its host, its kind, and the pool, network or backup target that it concerns. */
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

/** The measurements of a check. */
export type Measurements = Readonly<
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
  readonly figures?: Measurements;
}

/** One row of the table. */
export type Result = Subject & Outcome;

/** A check that has passed. */
export function ok(details: string, figures?: Measurements): Outcome {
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

/** The pool, network or target of a check, such as `pool fast`. Empty without one. */
export function objectOf({ pool, network, target }: Subject): string {
  if (target !== undefined) return `target ${target}`;
  if (network !== undefined) return `network ${network}`;
  return pool === undefined ? '' : `pool ${pool}`;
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
