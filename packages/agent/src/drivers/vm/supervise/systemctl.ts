/**
 * Runs `systemctl` for many VMs at once. Calls that differ only in their unit, and come while one like them runs, share the
 * next process. So do reloads, each of which makes systemd read all its units.
 */
import type { Exec, RunResult } from '../../../base/exec.ts';

const CALL_TIMEOUT_MS = 30_000;
/** Maximum number of units in one call. */
const UNITS_MAX = 64;

interface Waiter {
  readonly units: readonly string[];
  readonly resolve: (result: RunResult) => void;
}

export class Systemctl {
  readonly #exec: Exec;
  /** Has an entry for each kind of call that runs. */
  readonly #waiting = new Map<string, Waiter[]>();

  constructor(exec: Exec) {
    this.#exec = exec;
  }

  /** A call of its own, for one that waits for its units. */
  run(args: readonly string[]): Promise<RunResult> {
    return this.#exec(['systemctl', ...args], { timeoutMs: CALL_TIMEOUT_MS });
  }

  /** A call that begins after this one was asked for. It must be one that can be repeated. */
  shared(args: readonly string[], ...units: readonly string[]): Promise<RunResult> {
    const key = args.join(' ');
    const isRunning = this.#waiting.has(key);
    const { promise, resolve } = Promise.withResolvers<RunResult>();
    const waiters = this.#waiting.getOrInsert(key, []);
    waiters.push({ units, resolve });
    if (!isRunning) void this.#serve(args, waiters);
    return promise;
  }

  async #serve(args: readonly string[], waiters: Waiter[]): Promise<void> {
    while (waiters.length > 0) {
      const batch = waiters.splice(0, waiters[0]?.units.length ? UNITS_MAX : waiters.length);
      const units = batch.flatMap((one) => one.units);
      const result = await this.run([...args, ...units]);
      // `show` prints a paragraph for each unit, in their order.
      const paragraphs = result.stdout.split('\n\n');
      const isWhole = result.code === 0 && (args[0] !== 'show' || paragraphs.length === units.length);
      for (const { units: own, resolve } of batch) {
        if (batch.length === 1 || units.length === 0 || result.timedOut) resolve(result);
        else if (isWhole) resolve({ ...result, stdout: paragraphs.splice(0, own.length).join('\n\n') });
        // Only its own call tells which unit has failed.
        else resolve(await this.run([...args, ...own]));
      }
    }
    this.#waiting.delete(args.join(' '));
  }
}
