/** Turns the flags of a drain into its API request. */
import type { RouteBodyInput } from '@n3x/core/api/routes';
import type { DrainMode } from '@n3x/core/model/host/drain';
import { UsageError } from '../errors/usage-error.ts';
import { parseSeconds } from './duration.ts';
import { parseWholeNumber } from './number.ts';

export interface DrainOptions {
  readonly deadline?: string;
  readonly parallel?: string;
  /** The user confirms that the host is switched off. */
  readonly hostIsOff?: true;
  /** False with `--no-wait`. */
  readonly wait?: boolean;
}

/** Maximum number of VMs that leave at the same time, and the longest deadline in seconds, as the API has them. */
const PARALLEL_MAX = 256;
const DEADLINE_MAX_SECONDS = 604_800;

function deadlineOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seconds = parseSeconds('--deadline', text);
  if (seconds <= DEADLINE_MAX_SECONDS) return seconds;
  throw new UsageError(`--deadline: "${text}" is out of range: 1s to 7d`);
}

/** The request that the flags mean. Throws `UsageError` that names the flag. */
export function drainRequest(
  mode: DrainMode,
  { deadline, parallel, hostIsOff }: DrainOptions,
): RouteBodyInput<'drainHost'> {
  return {
    mode,
    deadlineSeconds: deadlineOf(deadline),
    parallel: parallel === undefined ? undefined : parseWholeNumber('--parallel', parallel, 1, PARALLEL_MAX),
    hostIsOff,
  };
}
