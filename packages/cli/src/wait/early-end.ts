/**
 * The errors for a wait that is ended early, by Ctrl-C or its deadline. They tell the user that the cluster continues
 * the work.
 */
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure, Interrupted } from '../output/error-report.ts';
import type { Deadline } from '../sdk/client/deadline.ts';

/** The status of a wait, for the error that ends it. */
export interface WaitStatus {
  /** The object with its state, like `vm web (starting on n1)`. */
  readonly what: string;
  /** The command that shows what happens next. */
  readonly show: string;
  /** Whether n3xctl itself has steps left. */
  readonly needsRepeat?: boolean;
  readonly details?: Record<string, unknown>;
}

function hint({ show, needsRepeat }: WaitStatus): string {
  if (needsRepeat) return `run the command again to go on, or see: ${show}`;
  return `the work continues in the cluster, see: ${show}`;
}

/** The error for a wait whose time is up. */
export function timedOut(deadline: Deadline, waitStatus: WaitStatus): CommandFailure {
  const { what, details } = waitStatus;
  const message = `timed out after ${deadline.spanMs / 1000} s, waiting for ${what}`;
  return new CommandFailure(ERROR_CODES.timeout, message, { hint: hint(waitStatus), ...(details && { details }) });
}

/** Resolves with the result of `work`, but rejects with `Interrupted` as soon as the user presses Ctrl-C. */
export async function orInterrupted<T>(context: Context, work: Promise<T>, waitStatus: () => WaitStatus): Promise<T> {
  const { interrupted } = context.terminal;
  const { promise, reject } = Promise.withResolvers<never>();
  const stop = (): void => {
    const now = waitStatus();
    reject(new Interrupted(`stopped waiting for ${now.what}`, hint(now)));
  };
  if (interrupted.aborted) stop();
  interrupted.addEventListener('abort', stop);
  try {
    return await Promise.race([promise, work]);
  } finally {
    interrupted.removeEventListener('abort', stop);
  }
}
