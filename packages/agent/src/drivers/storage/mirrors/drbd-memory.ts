/**
 * Remembers facts about a resource that DRBD's status does not show, because they follow from several polls or from an
 * earlier action. They are lost when n3xd ends.
 */
import type { ObservedDrbd } from '@n3x/core/ports/mirrors';
import type { DrbdStatus } from './drbd-status.ts';

/** Time in ms after which an exchange of bitmaps counts as stuck. The bitmap of 1 TiB has at most 32 MiB. */
const EXCHANGE_MS = 60_000;

/** The memory of one resource. */
export class DrbdMemory {
  /** The last growth: its goal, and the size after its first step. */
  growth: { readonly sizeMib: number; readonly copiedMib: number } | undefined;
  /** The value of the status's `readKib` at which the last `compare` is complete. */
  comparedAtKib = Number.POSITIVE_INFINITY;
  #exchangeSinceMs: number | undefined;
  #hasLostWrites = false;

  /** Updates the memory, and returns the facts that follow from it. Call this with each status. */
  conclude(status: DrbdStatus): Pick<ObservedDrbd, 'hasLostWrites' | 'isStuck' | 'hasCompared'> {
    const { isPrimary, disk, isPeerPartial, isExchanging, isComparing, readKib } = status;
    const nowMs = performance.now();
    this.#exchangeSinceMs = isExchanging ? (this.#exchangeSinceMs ?? nowMs) : undefined;
    // The loss outlasts the connection to that peer.
    this.#hasLostWrites = isPrimary && disk === 'failed' && (this.#hasLostWrites || isPeerPartial === true);
    return {
      ...(this.#hasLostWrites && { hasLostWrites: true }),
      ...(nowMs - (this.#exchangeSinceMs ?? nowMs) >= EXCHANGE_MS && { isStuck: true }),
      ...(!isComparing && readKib >= this.comparedAtKib && { hasCompared: true }),
    };
  }
}
