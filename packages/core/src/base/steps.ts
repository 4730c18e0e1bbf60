/** Runs long computations as generators, so that the caller can interrupt them although the core has no timers. */

/** Long work in short steps. The caller may do other things between any two of them. */
export type Steps<T> = Generator<void, T, void>;

/** Runs all steps without a pause, and returns the result. */
export function runToEnd<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Like `map`, with one step for each item. */
export function* mapInSteps<T, R>(items: Iterable<T>, each: (item: T) => R): Steps<R[]> {
  const results: R[] = [];
  for (const item of items) {
    results.push(each(item));
    yield;
  }
  return results;
}

/**
 * Returns a function that is true on every `items`-th call. Loops use it to yield only now and then, because a yield
 * costs more than one small item of work.
 */
export function stride(items: number): () => boolean {
  let count = 0;
  return () => ++count % items === 0;
}
