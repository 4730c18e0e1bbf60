/**
 * Remembers facts about a DRBD resource that its status does not show, because they follow from several polls or from
 * an earlier action. They are lost when n3xd ends.
 */
import type { ObservedDrbd } from '@n3x/core/ports/mirrors';
import type { DrbdStatus } from './drbd-status.ts';

/**
 * After connecting, the two hosts exchange bitmaps of the blocks that they have changed. After this many ms, that
 * counts as stuck. The bitmap of 1 TiB has at most 32 MiB.
 */
const EXCHANGE_STUCK_MS = 60_000;

/** The memory of one resource. */
export class DrbdMemory {
  /** The last resize of the device, which takes two steps: the final size, and the size after the first step. */
  growth: { readonly sizeMib: number; readonly copiedMib: number } | undefined;
  /**
   * The status's `readKib` counts all reads of the image. At this value, the last `compare` action has read its whole
   * range.
   */
  comparedAtKib = Number.POSITIVE_INFINITY;
  #exchangeSinceMs: number | undefined;
  #hasLostWrites = false;

  /** Updates the memory, and returns the facts that follow from it. Call this with each status. */
  conclude(status: DrbdStatus): Pick<ObservedDrbd, 'hasLostWrites' | 'isStuck' | 'hasCompared'> {
    const { isPrimary, disk, isPeerPartial, isExchanging, isComparing, readKib } = status;
    const nowMs = performance.now();
    this.#exchangeSinceMs = isExchanging ? (this.#exchangeSinceMs ?? nowMs) : undefined;
    // A primary whose disk fails while the peer's image is inconsistent has lost writes. That stays true after the peer
    // disconnects.
    this.#hasLostWrites = isPrimary && disk === 'failed' && (this.#hasLostWrites || isPeerPartial === true);
    return {
      ...(this.#hasLostWrites && { hasLostWrites: true }),
      ...(nowMs - (this.#exchangeSinceMs ?? nowMs) >= EXCHANGE_STUCK_MS && { isStuck: true }),
      ...(!isComparing && readKib >= this.comparedAtKib && { hasCompared: true }),
    };
  }
}
