/** Work that a shell can interrupt, although the core has no timers. */

/** Long work in short steps. The caller may do other things between any two of them. */
export type Steps<T> = Generator<void, T, void>;

/** Does all steps now. */
export function complete<T>(steps: Steps<T>): T {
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

/** Counts small items of work, and returns true after each `items` of them. A step costs more than such an item. */
export function stride(items: number): () => boolean {
  let count = 0;
  return () => ++count % items === 0;
}
