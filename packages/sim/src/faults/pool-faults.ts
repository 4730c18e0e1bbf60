/** Injects pool faults at the worst moments: while a host has images to remove, or is receiving replicas. */
import type { Random } from '@n3x/core/base/random';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import type { ObservedHost } from '../world/observer.ts';
import type { Fault } from './fault.ts';

/**
 * Minimum and maximum duration of a fault in ms. Many faults outlast the time after which a replica host is replaced.
 */
const FAULT_DURATION_MS = [6_000, 30_000] as const;
/** Minimum time in ms from the start of one fault to the next fault that a fetch triggers. */
const MIN_INTERVAL_MS = 7_000;

/** Decides when a pool fails or is full. */
export class PoolFaults {
  readonly #random: Random;
  readonly #nowMs: () => number;
  readonly #schedule: (delayMs: number, fault: Fault) => void;
  #nextAllowedMs = 0;

  /** `later` schedules a fault. */
  constructor(random: Random, nowMs: () => number, later: (delayMs: number, fault: Fault) => void) {
    this.#random = random;
    this.#nowMs = nowMs;
    this.#schedule = later;
  }

  /**
   * Called when this host has fetched a snapshot. May break or fill its pool, so that it cannot store the next
   * snapshots.
   */
  fetched({ name }: ObservedHost): void {
    this.#plan(this.#random.below(2) === 0 ? 'broken-pool' : 'full-driver', name);
  }

  /**
   * Called when this host has copied a volume. Breaks the pool of the source host, which will soon have to remove the
   * old image.
   */
  copied({ loop }: ObservedHost, uid: string): void {
    const source = loop && volumeOf(loop.state, uid)?.volume.place?.host;
    if (source === undefined) return;
    // Few moves get this far, so skip the minimum interval and give each move a fault.
    this.#nextAllowedMs = 0;
    this.#plan('broken-pool', source);
  }

  #plan(type: 'broken-pool' | 'full-driver', host: string): void {
    if (this.#nowMs() < this.#nextAllowedMs) return;
    this.#nextAllowedMs = this.#nowMs() + MIN_INTERVAL_MS;
    const [minMs, maxMs] = FAULT_DURATION_MS;
    this.#schedule(0, { type, host, forMs: minMs + this.#random.below(maxMs - minMs) });
  }
}
