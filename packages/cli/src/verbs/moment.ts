/** The flag `--at`, which makes a list show an earlier state of the cluster. */

import { Option } from 'commander';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { parseSince } from '../sdk/requests/duration.ts';
import { parseWholeNumber } from '../sdk/requests/number.ts';

/** A moment as the API takes it. Empty for the present. */
export interface Moment {
  /** An index of the log. */
  readonly at?: number;
  /** A time in ms since 1970. */
  readonly atMs?: number;
}

/** The flag. */
export function atOption(): Option {
  return new Option('--at <when>', 'show the past: a duration like 10m, a time like 2026-05-01T12:00, or an index');
}

/** Reads the flag. A plain number is an index. Throws `UsageError`. */
export function momentOf({ at }: { readonly at?: string }): Moment {
  if (at === undefined) return {};
  // `events -o wide` prints INDEX.ORDINAL.
  const index = /^(\d+)(\.\d+)?$/.exec(at)?.[1];
  if (index !== undefined) return { at: parseWholeNumber('--at', index, 0, 1e15 - 1) };
  const atMs = parseSince('--at', at, Date.now());
  if (atMs > Date.now()) throw new UsageError(`--at: "${at}" is in the future`);
  return { atMs };
}
