/**
 * Sends the applied state to followers that need entries from before the start of the log. A snapshot is sent in pieces
 * next to the Raft messages. Each follower has at most one piece in flight, so a heartbeat never waits for more than
 * one.
 *
 * A "question" is an empty message that asks the follower which piece it needs, in place of sending a piece again.
 */
import type { NodeId, SnapshotMeta } from '../raft/types.ts';
import type { SnapshotChunk } from '../wire/peer-message.ts';
import { chunkChecksum } from './snapshot-checksum.ts';

/** A piece is closed once its records reach this many bytes. */
export const CHUNK_BYTES = 256 * 1024;
/** Time in ms after which an unacknowledged piece is sent again, or asked about. */
export const RESEND_MS = 1_000;
/** The size of the first piece. */
const FIRST_CHUNK_BYTES = CHUNK_BYTES / 16;
/** Maximum number of questions that count as unanswered after a lost piece. Older ones were probably lost with it. */
const QUESTIONS_IN_FLIGHT = 2;
/** Time in ms without progress after which a transfer is given up. */
export const GIVE_UP_MS = 20_000;

type Records = readonly (readonly [string, Uint8Array])[];

interface Transfer {
  readonly term: number;
  readonly snapshot: SnapshotMeta;
  /** The pieces that have been cut so far. `uncut` yields the others. */
  readonly pieces: Records[];
  readonly uncut: Iterator<Records>;
  /** When the snapshot was taken. */
  readonly cutAtMs: number;
  /** The number of the piece that the follower needs. */
  next: number;
  sentAtMs: number;
  /** How many questions were asked about the piece since it was last sent. */
  questions: number;
  /** How many answers to earlier questions may still come. They do not show that the current piece was lost. */
  staleQuestions: number;
  progressAtMs: number;
}

/** What the sender needs from its loop. */
export interface SnapshotSenderHost {
  send(to: NodeId, chunk: SnapshotChunk): void;
  /** The transfer to `to` has ended. Raft then probes the follower again. */
  finished(to: NodeId, ok: boolean): void;
}

/**
 * Splits records into pieces of about {@link CHUNK_BYTES}. Always gives at least one piece. The first is small, so that an
 * agent on a thin link learns of the transfer before it tries another relay.
 */
export function* cutPieces(records: Iterable<readonly [string, Uint8Array]>): Generator<Records> {
  let piece: (readonly [string, Uint8Array])[] = [];
  let bytesLeft = FIRST_CHUNK_BYTES;
  for (const record of records) {
    if (bytesLeft <= 0) {
      yield piece;
      piece = [];
      bytesLeft = CHUNK_BYTES;
    }
    piece.push(record);
    bytesLeft -= record[0].length + record[1].length;
  }
  yield piece;
}

/** The piece with this number. Pieces are cut on demand, because a large state takes longer to encode than a heartbeat may wait. */
function pieceOf({ pieces, uncut }: Transfer, number: number): Records | undefined {
  while (pieces.length <= number) {
    const next = uncut.next();
    if (next.done) return undefined;
    pieces.push(next.value);
  }
  return pieces[number];
}

/** The current transfers of this host, at most one per follower. */
export class SnapshotSender {
  readonly #host: SnapshotSenderHost;
  readonly #transfers = new Map<NodeId, Transfer>();

  constructor(host: SnapshotSenderHost) {
    this.#host = host;
  }

  /** Starts a transfer. An earlier one to the same follower is dropped. It reads the first records now, and others later. */
  start(
    to: NodeId,
    term: number,
    snapshot: SnapshotMeta,
    records: Iterable<readonly [string, Uint8Array]>,
    nowMs: number,
  ): void {
    const transfer = {
      term,
      snapshot,
      pieces: [],
      uncut: cutPieces(records),
      cutAtMs: nowMs,
      next: 0,
      sentAtMs: nowMs,
      questions: 0,
      staleQuestions: 0,
      progressAtMs: nowMs,
    };
    this.#transfers.set(to, transfer);
    this.#sendPiece(to, transfer, nowMs);
  }

  /**
   * Starts a transfer with the pieces of a recent one, so that the state is encoded only once for many followers. Returns
   * its index; undefined if none has reached `minIndex`.
   */
  share(to: NodeId, minIndex: number, nowMs: number): number | undefined {
    for (const other of this.#transfers.values()) {
      if (other.snapshot.index < minIndex || nowMs - other.cutAtMs >= GIVE_UP_MS) continue;
      const transfer = { ...other, next: 0, staleQuestions: 0, progressAtMs: nowMs };
      this.#transfers.set(to, transfer);
      this.#sendPiece(to, transfer, nowMs);
      return other.snapshot.index;
    }
    return undefined;
  }

  /** Number of transfers. */
  get size(): number {
    return this.#transfers.size;
  }

  has(to: NodeId): boolean {
    return this.#transfers.has(to);
  }

  cancel(to: NodeId): void {
    this.#transfers.delete(to);
  }

  /**
   * The follower asks for the piece `next`. A number past the last piece means that it has all of them. Late and
   * unexpected answers have no effect.
   */
  acknowledged(from: NodeId, index: number, next: number, nowMs: number): void {
    const transfer = this.#transfers.get(from);
    if (transfer === undefined || transfer.snapshot.index !== index) return;
    if (pieceOf(transfer, next) === undefined) {
      if (next !== transfer.pieces.length) return;
      this.#transfers.delete(from);
      this.#host.finished(from, true);
      return;
    }
    // A request for another piece is progress. A request for the same piece means that it was lost, but only if it
    // answers a question that was asked since the piece was last sent.
    if (next !== transfer.next) {
      transfer.next = next;
      transfer.progressAtMs = nowMs;
      transfer.staleQuestions = transfer.questions;
    } else if (transfer.staleQuestions-- > 0 || transfer.questions === 0) return;
    else transfer.staleQuestions = Math.min(transfer.questions - 1, QUESTIONS_IN_FLIGHT);
    this.#sendPiece(from, transfer, nowMs);
  }

  /** Sends unacknowledged pieces again, and gives up transfers without progress. */
  tick(nowMs: number): void {
    for (const [to, transfer] of this.#transfers) {
      if (nowMs - transfer.progressAtMs >= GIVE_UP_MS) {
        this.#transfers.delete(to);
        this.#host.finished(to, false);
      } else if (nowMs - transfer.sentAtMs >= RESEND_MS) {
        const bytes = pieceOf(transfer, transfer.next)?.reduce((sum, [, value]) => sum + value.length, 0) ?? 0;
        // Only a small last piece is sent again. For any other, ask a question: copies of a large piece would fill a
        // thin link, and the answer to a copy would look like the loss of the next piece.
        this.#sendPiece(
          to,
          transfer,
          nowMs,
          bytes > FIRST_CHUNK_BYTES || pieceOf(transfer, transfer.next + 1) !== undefined,
        );
      }
    }
  }

  /** Drops all transfers, because this host is no longer leader. */
  clear(): void {
    this.#transfers.clear();
  }

  /**
   * Sends the current piece, or a question. A question is an empty piece whose checksum is wrong in every bit. Every
   * version of n3xd answers that with the number of the piece that it needs.
   */
  #sendPiece(to: NodeId, transfer: Transfer, nowMs: number, isQuestion = false): void {
    const records = pieceOf(transfer, transfer.next);
    if (records === undefined) return;
    transfer.sentAtMs = nowMs;
    transfer.questions = isQuestion ? transfer.questions + 1 : 0;
    this.#host.send(to, {
      type: 'snapshotChunk',
      term: transfer.term,
      snapshot: transfer.snapshot,
      offset: transfer.next,
      last: pieceOf(transfer, transfer.next + 1) === undefined,
      records: isQuestion ? [] : records,
      checksum: isQuestion ? ~chunkChecksum([]) >>> 0 : chunkChecksum(records),
    });
  }
}
