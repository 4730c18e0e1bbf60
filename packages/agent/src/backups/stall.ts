/**
 * Detects a stalled restic process, as opposed to a slow one, by its I/O and CPU time. Sources: proc_pid_io(5),
 * proc_pid_stat(5).
 */

import { bootMs } from '../base/boot-clock.ts';
import { readFile } from '../base/disk.ts';
import { unlessGone } from '../base/files.ts';

/** Minimum I/O in bytes that counts as progress. Less may be only keep-alives, and the renewal of a lock. */
const PROGRESS_BYTES = 64 * 1024;
/** Bytes that a failed request may have cost. */
const RETRY_BYTES = 16 * 1024;
/** A process that uses more than this share of a core counts as busy. Less may be only its garbage collector. */
const BUSY_SHARE = 0.05;
const MS_PER_TICK = 10;

interface ProcessUsage {
  readonly bytes: number;
  readonly cpuMs: number;
}

/** What a process has read, written and computed. Undefined when the kernel does not say. */
async function usedBy(pid: number): Promise<ProcessUsage | undefined> {
  const [io, stat] = await Promise.all(
    ['io', 'stat'].map((name) => unlessGone(readFile(`/proc/${pid}/${name}`, 'utf8'))),
  );
  if (io === undefined || stat === undefined) return undefined;
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const bytes = [...io.matchAll(/^[rw]char: (\d+)/gm)].reduce((sum, [, count]) => sum + Number(count), 0);
  // These fields are `utime` and `stime`, in clock ticks.
  return { bytes, cpuMs: (Number(fields[11]) + Number(fields[12])) * MS_PER_TICK };
}

/**
 * Watches one process for a stall. The process makes progress while it reads, writes or computes, and while its printed
 * counters change.
 */
export class Stall {
  readonly #limitMs: number;
  #usageAtProgress: ProcessUsage = { bytes: 0, cpuMs: 0 };
  /** I/O bytes since the last progress that do not count as a transfer. */
  #ignoredBytes = 0;
  #counters = '';
  #lastProgressMs = bootMs();
  #lastPollMs = bootMs();

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
  }

  /** Notes bytes that the process has printed. They do not count as a transfer. */
  printed(bytes: number): void {
    this.#ignoredBytes += bytes;
  }

  /** Notes a failed request. Its bytes do not count as a transfer. */
  noteRetry(): void {
    this.#ignoredBytes += RETRY_BYTES;
  }

  /** Notes printed counters, such as `[0:10] 12.00%  12 / 100 files deleted`. A change in them counts as progress. */
  noteCounters(text: string): void {
    const counters = text.replace(/^\s*\[[\d:]+\]|"seconds_\w+":\d+/gm, '');
    if (counters !== this.#counters) this.resetTimer();
    this.#counters = counters;
  }

  /** Restarts the stall timer, for example because the process waits for n3xd. */
  resetTimer(): void {
    this.#lastProgressMs = bootMs();
  }

  /** Time in ms without progress, as of the last poll. */
  get quietMs(): number {
    return this.#lastPollMs - this.#lastProgressMs;
  }

  /**
   * Polls the process, and returns whether it has made no progress within the limit. A suspend of the machine counts as
   * a stall, because the process's lock has aged meanwhile.
   */
  async isOver(pid: number): Promise<boolean> {
    const used = await usedBy(pid);
    const nowMs = bootMs();
    if (nowMs - this.#lastPollMs > this.#limitMs) return true;
    this.#lastPollMs = nowMs;
    const hasProgressed =
      used === undefined ||
      used.bytes - this.#usageAtProgress.bytes - this.#ignoredBytes >= PROGRESS_BYTES ||
      used.cpuMs - this.#usageAtProgress.cpuMs >= this.#limitMs * BUSY_SHARE;
    if (!hasProgressed) return nowMs - this.#lastProgressMs > this.#limitMs;
    this.#usageAtProgress = used ?? this.#usageAtProgress;
    this.#ignoredBytes = 0;
    this.#lastProgressMs = nowMs;
    return false;
  }
}
