/** Looks again and again until a condition holds. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { type Deadline, pause } from '../sdk/client/deadline.ts';
import { whileWaiting } from '../sdk/client/revocation.ts';
import { ConnectionError } from '../sdk/errors/connection-error.ts';
import { startProgress } from '../terminal/progress.ts';
import { orInterrupted, type Standing, timedOut } from './early-end.ts';

/** Time between two looks, in ms. */
const PAUSE_MS = 300;

/** What is waited for. */
export interface Poll<T> {
  readonly deadline: Deadline;
  /** Gives the result once there is one. Lost connections and a missing quorum are tried again. */
  readonly look: () => Promise<T | undefined>;
  /** Told of trouble on the way. */
  readonly onTrouble: (text: string) => void;
  /** For the error of a wait that ends early. */
  readonly standing: () => Standing;
  /** Time between two looks, in ms. Default: short, for changes that take seconds. */
  readonly pauseMs?: number;
}

/** Whether another attempt may succeed. */
export function isPassing(error: unknown): error is Error {
  if (error instanceof ConnectionError) return true;
  if (!(error instanceof N3xError)) return false;
  return (
    error.code === ERROR_CODES.noQuorum || error.code === ERROR_CODES.timeout || error.code === ERROR_CODES.unreachable
  );
}

/** Looks until there is a result. Rejects with `CommandFailure` when time is up or the user interrupts. */
export function poll<T>(context: Context, wait: Poll<T>): Promise<T> {
  return orInterrupted(context, lookUntil(wait, context.terminal.interrupted), wait.standing);
}

/** Like {@link poll}, with a line that says what is waited for. */
export function follow<T>(
  context: Context,
  deadline: Deadline,
  standing: () => Standing,
  look: () => Promise<T | undefined>,
): Promise<T> {
  const progress = startProgress(context.terminal.stderr, context.hidesProgress);
  const told = async (): Promise<T | undefined> => {
    const result = await look();
    if (result === undefined && !context.terminal.interrupted.aborted)
      progress.update(`waiting for ${standing().what}`);
    return result;
  };
  const onTrouble = (text: string) => progress.update(text);
  return poll(context, { deadline, look: told, onTrouble, standing }).finally(() => progress.stop());
}

async function lookUntil<T>(wait: Poll<T>, interrupted: AbortSignal): Promise<T> {
  const { deadline, look, onTrouble, standing, pauseMs = PAUSE_MS } = wait;
  while (!interrupted.aborted && !deadline.passed) {
    try {
      const result = await look();
      if (result !== undefined) return result;
    } catch (error) {
      if (!isPassing(error)) throw whileWaiting(error);
      onTrouble(error.message);
    }
    await pause(Math.min(pauseMs, Math.max(1, deadline.remainingMs())), interrupted);
  }
  throw timedOut(deadline, standing());
}
