/** Polls until a condition holds. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { type Deadline, pause } from '../sdk/client/deadline.ts';
import { whileWaiting } from '../sdk/client/revocation.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { startProgress } from '../terminal/progress.ts';
import { orInterrupted, timedOut, type WaitStatus } from './early-end.ts';

/** Time between two checks, in ms. */
const PAUSE_MS = 300;

/** What is waited for. */
export interface Poll<T> {
  readonly deadline: Deadline;
  /** Returns the result, or undefined to keep polling. It is retried after a lost connection or a missing quorum. */
  readonly check: () => Promise<T | undefined>;
  /** Gets the message of each transient error. */
  readonly onRetry: (text: string) => void;
  /** For the error of a wait that ends early. */
  readonly waitStatus: () => WaitStatus;
  /** Time between two checks, in ms. Default: short, for changes that take seconds. */
  readonly pauseMs?: number;
}

/** Whether another attempt may succeed. */
export function isTransient(error: unknown): error is Error {
  if (error instanceof ConnectionError) return true;
  if (!(error instanceof N3xError)) return false;
  return (
    error.code === ERROR_CODES.noQuorum || error.code === ERROR_CODES.timeout || error.code === ERROR_CODES.unreachable
  );
}

/** Polls until there is a result. Rejects with `CommandFailure` when time is up or the user interrupts. */
export function poll<T>(context: Context, wait: Poll<T>): Promise<T> {
  return orInterrupted(context, checkUntil(wait, context.terminal.interrupted), wait.waitStatus);
}

/** Settings of {@link pollWithProgress}. */
export interface ProgressOptions {
  /** The progress line after a check without a result. Default: `waiting for` and the status. */
  readonly line?: () => string;
  /** The name of the object, as a prefix for transient errors. */
  readonly label?: string;
  /** Time between two checks, in ms. */
  readonly pauseMs?: number;
}

/** Like {@link poll}, with a progress line. */
export function pollWithProgress<T>(
  context: Context,
  deadline: Deadline,
  waitStatus: () => WaitStatus,
  check: () => Promise<T | undefined>,
  { line = () => `waiting for ${waitStatus().what}`, label, pauseMs = PAUSE_MS }: ProgressOptions = {},
): Promise<T> {
  const progress = startProgress(context.terminal.stderr, context.hidesProgress);
  const checkAndShow = async (): Promise<T | undefined> => {
    const result = await check();
    if (result === undefined && !context.terminal.interrupted.aborted) progress.update(line());
    return result;
  };
  const onRetry = (text: string) => progress.update(label === undefined ? text : `${label}: ${text}`);
  return poll(context, { deadline, check: checkAndShow, onRetry, waitStatus, pauseMs }).finally(() => progress.stop());
}

async function checkUntil<T>(wait: Poll<T>, interrupted: AbortSignal): Promise<T> {
  const { deadline, check, onRetry, waitStatus, pauseMs = PAUSE_MS } = wait;
  while (!interrupted.aborted && !deadline.passed) {
    try {
      const result = await check();
      if (result !== undefined) return result;
    } catch (error) {
      if (!isTransient(error)) throw whileWaiting(error);
      onRetry(error.message);
    }
    await pause(Math.min(pauseMs, Math.max(1, deadline.remainingMs())), interrupted);
  }
  throw timedOut(deadline, waitStatus());
}
