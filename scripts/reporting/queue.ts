/** Runs jobs of different sizes side by side. */

/** Work that needs a part of the machine. */
export interface Job {
  /** Number of such jobs that fill the machine. */
  readonly atOnce: number;
  readonly run: () => Promise<void>;
}

/** Sums of fractions are not exact. */
const ROUNDING = 1e-9;

/** Starts the jobs in their order, each as soon as its part of the machine is free. Waits for all of them. */
export async function runQueue(jobs: readonly Job[]): Promise<void> {
  const running = new Map<Promise<unknown>, number>();
  const used = (): number => [...running.values()].reduce((sum, part) => sum + part, 0);
  for (const { atOnce, run } of jobs) {
    while (used() + 1 / atOnce > 1 + ROUNDING) await Promise.race(running.keys());
    const done: Promise<unknown> = run().then(() => running.delete(done));
    running.set(done, 1 / atOnce);
  }
  await Promise.all(running.keys());
}
