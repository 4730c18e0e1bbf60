/** Limits and times of the transport between hosts, with their defaults. */

/** Limits and times of the transport; all times in ms. */
export interface TransportTuning {
  /** Maximum payload of a frame, in bytes. */
  readonly maxFrameBytes: number;
  /** Maximum number of messages waiting for one peer. */
  readonly maxQueuedMessages: number;
  /** Maximum number of bytes waiting for one peer. */
  readonly maxQueuedBytes: number;
  /** Bytes passed to a stream at a time, if more than one frame is waiting. */
  readonly batchBytes: number;
  /** First pause between two attempts to connect. It doubles up to the last one. */
  readonly backoffFirstMs: number;
  readonly backoffLastMs: number;
  /**
   * Pause after a different host has answered at each of the peer's addresses. It ends early if the peer connects or
   * its address is reported.
   */
  readonly takenOverMs: number;
  /** Time limit for each of three steps: dialling, opening a stream, and the exchange of hellos. */
  readonly openMs: number;
  /** Time that a host with a higher id gives the other one for the first dial, so that only one connection is made. */
  readonly courtesyMs: number;
  /** Time between two checks whether a connection is alive. */
  readonly checkMs: number;
  /** Time after which a connection counts as dead if a ping stays unanswered. */
  readonly deadMs: number;
  /** Replaces `deadMs` when the connection is suspected to be dead. Two round trips are added to it. */
  readonly doubtMs: number;
}

/** The daemon's values. */
export const DEFAULT_TUNING: TransportTuning = {
  maxFrameBytes: 4 * 1024 * 1024,
  maxQueuedMessages: 8_192,
  maxQueuedBytes: 16 * 1024 * 1024,
  batchBytes: 256 * 1024,
  backoffFirstMs: 50,
  backoffLastMs: 2_000,
  takenOverMs: 30_000,
  openMs: 5_000,
  courtesyMs: 100,
  checkMs: 1_000,
  deadMs: 5_000,
  doubtMs: 500,
};
