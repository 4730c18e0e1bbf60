/** Tells a slow restic from one that waits for ever. Source of the figures: proc_pid_io(5), proc_pid_stat(5). */

import { bootMs } from '../base/boot-clock.ts';
import { readFile } from '../base/disk.ts';
import { unlessGone } from '../base/files.ts';

/** Fewer bytes are only keepalives, and the renewal of a lock. */
const MOVED_BYTES = 64 * 1024;
/** Bytes that a failed request may have cost. */
const RETRY_BYTES = 16 * 1024;
/** A process that uses more than this share of a core computes. Less may be its garbage collector. */
const BUSY_SHARE = 0.05;
const MS_PER_TICK = 10;

interface Used {
  readonly bytes: number;
  readonly cpuMs: number;
}

/** What a process has read, written and computed. Undefined when the kernel does not say. */
async function usedBy(pid: number): Promise<Used | undefined> {
  const [io, stat] = await Promise.all(
    ['io', 'stat'].map((name) => unlessGone(readFile(`/proc/${pid}/${name}`, 'utf8'))),
  );
  if (io === undefined || stat === undefined) return undefined;
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const bytes = [...io.matchAll(/^[rw]char: (\d+)/gm)].reduce((sum, [, count]) => sum + Number(count), 0);
  return { bytes, cpuMs: (Number(fields[11]) + Number(fields[12])) * MS_PER_TICK };
}

/** Watches one process. It moves while it reads, writes or computes, and while its counters change. */
export class Stall {
  readonly #limitMs: number;
  #base: Used = { bytes: 0, cpuMs: 0 };
  #idleBytes = 0;
  #counters = '';
  #movedMs = bootMs();
  #polledMs = bootMs();

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
  }

  /** The process has printed these bytes. That is no transfer. */
  printed(bytes: number): void {
    this.#idleBytes += bytes;
  }

  /** One of its requests has failed. */
  retried(): void {
    this.#idleBytes += RETRY_BYTES;
  }

  /** It has shown its progress, such as `[0:10] 12.00%  12 / 100 files deleted`. */
  showed(text: string): void {
    const counters = text.replace(/^\s*\[[\d:]+\]/gm, '');
    if (counters !== this.#counters) this.excuse();
    this.#counters = counters;
  }

  /** Starts the time again, for example because the process waits for n3xd. */
  excuse(): void {
    this.#movedMs = bootMs();
  }

  /** For how long it had not moved at the last poll. */
  get quietMs(): number {
    return this.#polledMs - this.#movedMs;
  }

  /** Whether it has not moved within the limit. A sleep of the machine counts, because its lock has aged meanwhile. */
  async isOver(pid: number): Promise<boolean> {
    const used = await usedBy(pid);
    const nowMs = bootMs();
    if (nowMs - this.#polledMs > this.#limitMs) return true;
    this.#polledMs = nowMs;
    const hasMoved =
      used === undefined ||
      used.bytes - this.#base.bytes - this.#idleBytes >= MOVED_BYTES ||
      used.cpuMs - this.#base.cpuMs >= this.#limitMs * BUSY_SHARE;
    if (!hasMoved) return nowMs - this.#movedMs > this.#limitMs;
    this.#base = used ?? this.#base;
    this.#idleBytes = 0;
    this.#movedMs = nowMs;
    return false;
  }
}
