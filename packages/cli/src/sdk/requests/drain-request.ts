/** Turns the flags of a drain into its API request. */
import type { RouteBodyInput } from '@n3x/core/api/routes';
import type { DrainMode } from '@n3x/core/model/host/drain';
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

/** Maximum number of VMs that leave at the same time, as the API has it. */
const PARALLEL_MAX = 256;

function deadlineOf(text: string | undefined): number | undefined {
  return text === undefined ? undefined : parseSeconds('--deadline', text, ['1s', '7d']);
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
