/**
 * Decides when to compact the log, and how far. With hysteresis: the log may grow to one size and is then cut to a
 * smaller one, so that compactions are rare. If a live follower lags, the entries it needs are kept, up to a limit. An
 * unreachable follower does not delay compaction; it gets a snapshot when it is back.
 */
import type { LogIndex } from '../raft/types.ts';

/** Settings of compaction. Entries are counted up to the last applied one. Bytes are payload. */
export interface CompactionOptions {
  /** Number of entries above which the log is compacted. */
  readonly compactAfterEntries: number;
  /** Number of bytes above which the log is compacted. Such a compaction leaves at most half of them. */
  readonly compactAfterBytes: number;
  /** Entries that are always kept, so that a follower that was away for a moment needs no snapshot. */
  readonly keepEntries: number;
  /** Maximum number of entries kept for a live follower that lags. */
  readonly lagEntries: number;
  /** Maximum number of bytes kept for a live follower that lags. */
  readonly lagBytes: number;
}

/** The parts of the log that compaction needs. */
export interface CompactableLog {
  readonly bytes: number;
  firstIndex(): LogIndex;
  /** The lowest index after which at most `bytes` of payload follow. */
  indexLeaving(bytes: number): LogIndex;
}

/**
 * A compaction removes at least the usual amount divided by this, so that a lagging follower does not make it remove
 * one entry at a time.
 */
const MIN_CUT_DIVISOR = 8;

/** Decides about the compactions of one log. */
export class Compaction {
  readonly #options: CompactionOptions;
  /** No decision is made before this index is applied, so that the reason for a delay is not checked every time. */
  #notBefore: LogIndex = 0;

  constructor(options: CompactionOptions) {
    this.#options = options;
  }

  /**
   * The index up to which to compact now; undefined for no compaction. `compactableIndex` returns the highest index that no live
   * follower needs any more. It is called only when there is something to remove.
   */
  decide(log: CompactableLog, applied: LogIndex, compactableIndex: () => LogIndex): LogIndex | undefined {
    const { compactAfterEntries, compactAfterBytes, keepEntries, lagEntries, lagBytes } = this.#options;
    const first = log.firstIndex();
    const tooMany = applied - first + 1 > compactAfterEntries;
    const tooLarge = log.bytes > compactAfterBytes;
    if ((!tooMany && !tooLarge) || applied < this.#notBefore) return undefined;
    let target = tooMany ? applied - keepEntries : first - 1;
    if (tooLarge) target = Math.max(target, log.indexLeaving(compactAfterBytes / 2));
    // No follower can keep the entries up to this index, however far it lags.
    let lagLimit = applied - lagEntries;
    if (log.bytes > lagBytes) lagLimit = Math.max(lagLimit, log.indexLeaving(lagBytes));
    const index = Math.min(target, Math.max(compactableIndex(), lagLimit), applied);
    const minCut = Math.max(1, Math.floor((compactAfterEntries - keepEntries) / MIN_CUT_DIVISOR));
    // A few large entries exceed the limit, so removing even one helps.
    const minEntries = tooLarge ? 1 : minCut;
    if (index - first + 1 >= minEntries) {
      this.#notBefore = 0;
      return index;
    }
    // Too little can be removed now. Decide again after some more entries, and sooner if the log has too many bytes.
    this.#notBefore = applied + (tooLarge ? Math.min(minCut, MIN_CUT_DIVISOR) : minCut);
    return undefined;
  }
}
