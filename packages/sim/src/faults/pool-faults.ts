/** Faults of pools at the worst moments: while a host has images to remove, or gets replicas. */
import type { Random } from '@n3x/core/base/random';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import type { ObservedHost } from '../world/observer.ts';
import type { Fault } from './fault.ts';

/** Least and most time in ms of a fault. Many outlast the time after which a replica host is replaced. */
const LASTING_MS = [6_000, 30_000] as const;
/** Least time in ms from the start of a fault to one that follows a fetch. */
const APART_MS = 7_000;

/** Decides when a pool fails or is full. */
export class PoolFaults {
  readonly #random: Random;
  readonly #nowMs: () => number;
  readonly #later: (delayMs: number, fault: Fault) => void;
  #nextMs = 0;

  /** `later` schedules a fault. */
  constructor(random: Random, nowMs: () => number, later: (delayMs: number, fault: Fault) => void) {
    this.#random = random;
    this.#nowMs = nowMs;
    this.#later = later;
  }

  /** This host has fetched a snapshot, and may be unable to hold the next ones. */
  fetched({ name }: ObservedHost): void {
    this.#plan(this.#random.below(2) === 0 ? 'broken-pool' : 'full-driver', name);
  }

  /** This host has copied a volume. The source will soon have to remove the old image. */
  copied({ loop }: ObservedHost, uid: string): void {
    const source = loop && volumeOf(loop.state, uid)?.volume.place?.host;
    if (source === undefined) return;
    // Few moves get this far, so each gets its fault.
    this.#nextMs = 0;
    this.#plan('broken-pool', source);
  }

  #plan(type: 'broken-pool' | 'full-driver', host: string): void {
    if (this.#nowMs() < this.#nextMs) return;
    this.#nextMs = this.#nowMs() + APART_MS;
    const [least, most] = LASTING_MS;
    this.#later(0, { type, host, forMs: least + this.#random.below(most - least) });
  }
}
