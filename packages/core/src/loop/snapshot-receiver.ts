/** Collects the pieces of a snapshot until it is complete. Damaged and unexpected pieces are requested again. */
import type { NodeId, SnapshotMeta } from '../raft/types.ts';
import type { SnapshotAck, SnapshotChunk } from '../wire/peer-message.ts';
import { chunkChecksum } from './snapshot-checksum.ts';

/** Largest total size of a snapshot's records, in bytes. */
export const SNAPSHOT_MAX_BYTES = 1024 * 1024 * 1024;

/** A snapshot that has partly arrived. */
interface Staging {
  readonly from: NodeId;
  readonly term: number;
  readonly snapshot: SnapshotMeta;
  readonly records: (readonly [string, Uint8Array])[];
  /** The number of the piece that must come next. */
  next: number;
  bytes: number;
}

/** A complete snapshot. */
export interface ReceivedSnapshot {
  readonly from: NodeId;
  readonly term: number;
  readonly snapshot: SnapshotMeta;
  readonly records: readonly (readonly [string, Uint8Array])[];
}

/** The result of a piece: the answer to its sender, and the snapshot once it is complete. */
export interface ChunkResult {
  readonly ack: SnapshotAck | null;
  readonly complete: ReceivedSnapshot | null;
}

/**
 * The snapshot that this host is receiving. There is only one. A newer one from any host replaces it, and so does any
 * from another relay.
 */
export class SnapshotReceiver {
  #staging: Staging | null = null;
  /** Position of the last complete snapshot, so that a repeated last piece is only acknowledged. */
  #lastCompleted: { index: number; term: number; pieces: number } | null = null;

  /** Handles a piece from `from`. */
  receive(from: NodeId, chunk: SnapshotChunk): ChunkResult {
    const done = this.#lastCompleted;
    if (done !== null && done.index === chunk.snapshot.index && done.term === chunk.term) {
      return { ack: this.#ack(chunk, done.pieces), complete: null };
    }
    let staging = this.#staging;
    const isSameTransfer =
      staging !== null &&
      staging.from === from &&
      staging.term === chunk.term &&
      staging.snapshot.index === chunk.snapshot.index &&
      staging.snapshot.term === chunk.snapshot.term;
    if (!isSameTransfer || staging === null) {
      // Ignore a piece of an older snapshot, unless it comes from another relay: an agent takes pieces only from its
      // current relay, which may be behind the former one.
      if (
        staging !== null &&
        !(chunk.isRelayed && staging.from !== from) &&
        (chunk.term < staging.term || chunk.snapshot.index < staging.snapshot.index)
      ) {
        return { ack: null, complete: null };
      }
      staging = { from, term: chunk.term, snapshot: chunk.snapshot, records: [], next: 0, bytes: 0 };
      this.#staging = staging;
    }
    if (chunk.offset !== staging.next || chunkChecksum(chunk.records) !== chunk.checksum) {
      return { ack: this.#ack(chunk, staging.next), complete: null };
    }
    for (const record of chunk.records) {
      staging.bytes += record[0].length + record[1].length;
      staging.records.push(record);
    }
    if (staging.bytes > SNAPSHOT_MAX_BYTES) {
      this.#staging = null;
      return { ack: null, complete: null };
    }
    staging.next++;
    if (!chunk.last) return { ack: this.#ack(chunk, staging.next), complete: null };
    this.#staging = null;
    this.#lastCompleted = { index: staging.snapshot.index, term: staging.term, pieces: staging.next };
    return { ack: this.#ack(chunk, staging.next), complete: staging };
  }

  #ack(chunk: SnapshotChunk, next: number): SnapshotAck {
    return { type: 'snapshotAck', index: chunk.snapshot.index, term: chunk.term, next };
  }
}
