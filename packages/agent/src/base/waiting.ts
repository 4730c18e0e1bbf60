/** Helpers for bounded waits: an abortable pause, a time limit for an answer, and a deadline for a promise. */
import { N3xError } from '@n3x/core/base/errors';

/** Waits for `ms`, or until the signal fires. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
      return;
    }
    const done = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, ms);
    signal.addEventListener('abort', done, { once: true });
  });
}

/** Aborts `target` after `ms` with an error that names this limit, unless the returned timer is cleared first. */
export function abortUnanswered(target: { abort(reason: Error): void }, ms: number): NodeJS.Timeout {
  return setTimeout(() => target.abort(new Error(`no answer within ${ms} ms`)), ms);
}

/** The error for work that was given up, because nobody waits for its result any more. */
export function clientGone(options?: { details?: Record<string, unknown>; cause?: unknown }): N3xError {
  return new N3xError('N3X_TIMEOUT', 'the client has disconnected', options);
}

/**
 * Resolves like `work`, or rejects with `N3X_TIMEOUT` after `timeoutMs`. `what` names the work in that error. If the
 * work succeeds after the deadline, `onLateResult` gets its result, for example to close it.
 */
export async function withDeadline<T>(
  work: Promise<T>,
  timeoutMs: number,
  what: string,
  onLateResult: (result: T) => void,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  let expired = false;
  const deadline = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      expired = true;
      const message = `${what} took longer than ${timeoutMs} ms`;
      reject(new N3xError('N3X_TIMEOUT', message, { details: { outcome: 'none' } }));
    }, timeoutMs);
  });
  work.then(
    (result) => {
      if (expired) onLateResult(result);
    },
    // The race below reports this error, unless the deadline came first. Then it no longer matters.
    () => undefined,
  );
  try {
    return await Promise.race([work, deadline]);
  } finally {
    clearTimeout(timer);
  }
}
