/**
 * Injects faults into hosts that have mirrors. Such a host is unavailable for longer than a lease, or loses its storage
 * network or disk.
 */
import type { Random } from '@n3x/core/base/random';
import { findMirrored } from '@n3x/core/machine/mirror/mirrored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Fault } from './fault.ts';

/**
 * Minimum and maximum durations in ms: of a host's outage, of a brief fault, and of the pause between two faults of one
 * kind.
 */
const OUTAGE_MS = [9_000, 18_000] as const;
const BRIEF_MS = [300, 5_000] as const;
const PAUSE_MS = [500, 10_000] as const;

/** Plans one host outage at a time, and in parallel one storage fault at a time. */
export class MirrorFaults {
  readonly #random: Random;
  readonly #nowMs: () => number;
  readonly #schedule: (delayMs: number, fault: Fault) => void;
  #nextOutageMs = 0;
  #nextStorageMs = 0;

  /** `later` schedules a fault. */
  constructor(random: Random, nowMs: () => number, later: (delayMs: number, fault: Fault) => void) {
    this.#random = random;
    this.#nowMs = nowMs;
    this.#schedule = later;
  }

  /**
   * Plans the next outage or storage fault for a random mirror, if one is due. Call this often, with the state of any
   * host.
   */
  planFaults(state: ClusterState): void {
    const nowMs = this.#nowMs();
    if (nowMs < Math.min(this.#nextOutageMs, this.#nextStorageMs)) return;
    const mirroredVolume = findMirrored(state, this.#pick([...state.table('mirror').all()])?.name ?? '');
    if (mirroredVolume === undefined) return;
    // `place` names the volume's host, and `link.peer` the host with its mirror.
    const { place, link } = mirroredVolume;
    if (nowMs >= this.#nextOutageMs) this.#nextOutageMs = nowMs + this.#planOutage(place.host);
    else this.#nextStorageMs = nowMs + this.#planStorageFault((this.#pick([place, link.peer]) ?? place).host);
  }

  /** Schedules an outage of the host. Returns the time in ms until it is over. Repeated types are more likely. */
  #planOutage(host: string): number {
    const forMs = this.#randomBetween(OUTAGE_MS);
    return this.#plan(forMs, [
      ...(['power', 'power', 'crash'] as const).map((type) => ({ type, host, downMs: forMs })),
      ...(['isolate', 'isolate', 'mute', 'deaf', 'stall'] as const).map((type) => ({ type, host, forMs })),
    ]);
  }

  #planStorageFault(host: string): number {
    const forMs = this.#randomBetween(BRIEF_MS);
    return this.#plan(forMs, [{ type: this.#random.below(8) === 0 ? 'lose-mirrors' : 'cut-storage', host, forMs }]);
  }

  /** Schedules one of these faults after a pause. Returns the time in ms until it is over. */
  #plan(forMs: number, faults: readonly Fault[]): number {
    const fault = this.#pick(faults);
    const pauseMs = this.#randomBetween(PAUSE_MS);
    if (fault !== undefined) this.#schedule(pauseMs, fault);
    return pauseMs + forMs;
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from.length === 0 ? undefined : from[this.#random.below(from.length)];
  }

  #randomBetween([min, max]: readonly [number, number]): number {
    return min + this.#random.below(max - min);
  }
}
