/** Runs long computations without blocking the event loop. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { N3xError } from '@n3x/core/base/errors';
import type { Steps } from '@n3x/core/base/steps';

/** Time in ms after which other work gets its turn. */
const SLICE_MS = 0.5;

/**
 * Makes a queue of computations, which are generators that yield between short steps. They run one after the other, so
 * only one holds a copy of the cluster's state. Each rejects with `N3X_TIMEOUT` when its signal aborts.
 */
export function slicedQueue(): <T>(steps: Steps<T>, signal?: AbortSignal) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (steps, signal) => {
    const result = last.then(async () => {
      for (;;) {
        await nextTurn();
        if (signal?.aborted) throw new N3xError('N3X_TIMEOUT', 'nobody waits for the result any more');
        const endMs = performance.now() + SLICE_MS;
        do {
          const step = steps.next();
          if (step.done) return step.value;
        } while (performance.now() < endMs);
      }
    });
    // The caller gets the error. The queue must keep neither it nor the result.
    last = Promise.allSettled([result]).then(() => undefined);
    return result;
  };
}
