/**
 * The link to one peer: a long-lived stream that carries this host's messages to it. Only a hello and pongs come back.
 * The link reconnects with growing, jittered pauses, drops messages that exceed its bounded queue, and cuts a
 * connection whose other end does not answer pings.
 */

import type { Connection } from '@libp2p/interface';
import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import type { PeerAddress } from '@n3x/core/ports/transport';
import {
  decodeHello,
  encodeHello,
  type Hello,
  isControlFrame,
  MAX_HELLO_BYTES,
  PING,
  PONG,
} from '@n3x/core/wire/hello';
import { WireError } from '@n3x/core/wire/wire-error';
import { abortUnanswered } from '../base/waiting.ts';
import { errorText, otherKeys } from './error-text.ts';
import { FrameStream } from './frame-stream.ts';
import type { Log, PeerNode } from './node.ts';
import type { TransportTuning } from './tuning.ts';

/** Protocol of the streams between members. */
export const PEER_PROTOCOL = '/n3x/peer/1';

const RESOLVED = Promise.resolve();

/** The parts of the transport that a link needs. */
export interface PeerLinkOptions {
  readonly node: PeerNode;
  readonly peer: PeerAddress;
  /** This host's hello, the first frame of each stream. It names the protocol version, the cluster and the host. */
  readonly hello: Hello;
  readonly log: Log;
  readonly tuning: TransportTuning;
  /** Returns the current limits for the pause between connection attempts. */
  backoff(): BackoffLimits;
  /** Called when the connection to the peer opens or closes. */
  onConnected(connected: boolean): void;
  /** The authenticated peer now belongs to a recovered version of this host's cluster. */
  onSuperseded(): void;
  /** The authenticated peer does not know this host. With `isBehind`, its state is older than this host's join. */
  onUnknown(isBehind: boolean): void;
  /** Called when a host with a different key answers at one of the peer's addresses. */
  onOtherKey(): void;
}

/** Totals of one link, and its current queue. */
export interface PeerLinkStats {
  readonly connected: boolean;
  readonly queuedMessages: number;
  readonly queuedBytes: number;
  readonly sentMessages: number;
  /** Not sent, because there was no connection, the queue was full, or the connection broke while they were queued. */
  readonly droppedMessages: number;
  /** Number of times that the connection has opened. */
  readonly sessions: number;
}

/** The connection to one peer. */
export class PeerLink {
  readonly #options: PeerLinkOptions;
  #addresses: readonly string[];
  #frames: FrameStream | undefined;
  #connection: Connection | undefined;
  #connected = false;
  #closed = false;
  #attempt: AbortController | undefined;
  #endSleep: (() => void) | undefined;
  #lastProblem = '';

  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #isFlushScheduled = false;
  #writable = false;
  #sentMessages = 0;
  #dropped = 0;
  #sessions = 0;

  /** Whether messages were sent since the last ping. */
  #sentSincePing = false;
  /** Deadline for the answer to the current ping, monotonic. */
  #answerDueMs: number | undefined;
  /** Wall clock time of the last ping, comparable with the opening times of connections. */
  #pingWallMs = 0;
  /** Monotonic time of the last hello or ping. */
  #sentMs = 0;
  /** How long the last three answers on this stream took. */
  #roundTripsMs: readonly number[] = [];

  /** Starts connecting immediately. */
  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.#addresses = options.peer.addresses;
    void this.#run();
  }

  get peer(): PeerAddress {
    return { ...this.#options.peer, addresses: this.#addresses };
  }

  get connected(): boolean {
    return this.#connected;
  }

  get #waitingBytes(): number {
    return this.#queuedBytes + (this.#frames?.bufferedBytes ?? 0);
  }

  /**
   * The lower median of the recent round trips. The median ignores outliers: a pong is late if a host was busy, and
   * early if the peer sent it without a ping.
   */
  get #roundTripMs(): number {
    return this.#roundTripsMs.toSorted((a, b) => a - b)[(this.#roundTripsMs.length - 1) >> 1] ?? 0;
  }

  /** Changes the addresses to dial. */
  setAddresses(addresses: readonly string[]): void {
    this.#addresses = addresses;
  }

  /** Queues a payload of at most `maxFrameBytes` until the end of this turn of the event loop, or drops it. */
  send(payload: Uint8Array): void {
    const { maxQueuedMessages, maxQueuedBytes } = this.#options.tuning;
    const fits = this.#queue.length < maxQueuedMessages && this.#waitingBytes + payload.length <= maxQueuedBytes;
    if (!this.#connected || !fits) {
      this.#dropped++;
      return;
    }
    this.#enqueue(payload);
    this.#sentMessages++;
    this.#sentSincePing = true;
  }

  /** Counts a message that was dropped before encoding. */
  countDrop(): void {
    this.#dropped++;
  }

  /** Ends the pause before the next attempt. Call it when the peer has connected or its address was reported. */
  wake(): void {
    this.#endSleep?.();
  }

  /**
   * Reconnects after the peer's address has changed. Abandons the stream if a newer connection exists, since the old
   * connection may be dead.
   */
  moved(): void {
    this.wake();
    const [newest] = this.#options.node.connections(this.#options.peer.peerId);
    if (!this.#connected || newest === undefined || newest === this.#connection) return;
    this.#frames?.abort(new Error('the peer has moved'));
  }

  /**
   * Requires a pong within a short time. Call it when the connection may have died silently, for example after this
   * host's addresses changed.
   */
  doubt(nowMs: number): void {
    if (!this.#connected) return;
    const { doubtMs, deadMs } = this.#options.tuning;
    const dueMs = nowMs + Math.min(deadMs, doubtMs + 2 * this.#roundTripMs);
    if (this.#answerDueMs === undefined) this.#sendPing(dueMs);
    else this.#answerDueMs = Math.min(this.#answerDueMs, dueMs);
  }

  /**
   * Checks whether the connection is alive, and pings if messages were sent since the last ping. `nowMs` is monotonic.
   * `lateMs` is the time for which this host itself was stalled, and extends the deadline.
   */
  check(nowMs: number, lateMs: number, mayPing: boolean): void {
    if (!this.#connected) return;
    const { node, peer, tuning } = this.#options;
    if (this.#answerDueMs === undefined) {
      if (this.#sentSincePing && mayPing) this.#sendPing(nowMs + tuning.deadMs);
      return;
    }
    this.#answerDueMs += lateMs;
    if (nowMs <= this.#answerDueMs) return;
    const reason = new Error('the peer does not confirm anything');
    // The stream ends first, so that the log has this reason.
    this.#frames?.abort(reason);
    this.#connection?.abort(reason);
    // Other connections from before the ping are dead too, and the next attempt would use one of them.
    for (const connection of node.connections(peer.peerId)) {
      if (connection.timeline.open < this.#pingWallMs) connection.abort(reason);
    }
  }

  /**
   * Extends the deadline of a pending ping while bulk data arrives on `connection`. The pong may be queued behind that
   * data.
   */
  busy(connection: Connection): void {
    if (connection === this.#connection && this.#answerDueMs !== undefined)
      this.#answerDueMs = performance.now() + this.#options.tuning.deadMs;
  }

  #sendPing(dueMs: number): void {
    this.#sentSincePing = false;
    this.#answerDueMs = dueMs;
    this.#pingWallMs = Date.now();
    this.#sentMs = performance.now();
    this.#enqueue(PING);
  }

  stats(): PeerLinkStats {
    return {
      connected: this.#connected,
      queuedMessages: this.#queue.length,
      queuedBytes: this.#waitingBytes,
      sentMessages: this.#sentMessages,
      droppedMessages: this.#dropped,
      sessions: this.#sessions,
    };
  }

  /** Sends as much of the queue as the stream accepts, and closes the link permanently. */
  close(): void {
    this.#flush();
    this.#closed = true;
    this.#attempt?.abort();
    this.#frames?.abort(new Error('this host ended the stream'));
    this.#endSleep?.();
  }

  /** Connects and reconnects, with back-off, until the link is closed. */
  async #run(): Promise<void> {
    const { node, hello, peer, tuning } = this.#options;
    // The host with the higher id lets the other dial first, so that only one connection is made.
    if (hello.hostId > peer.id && node.connections(peer.peerId).length === 0) await this.#sleep(tuning.courtesyMs);
    let attempts = 0;
    while (!this.#closed) {
      const sessionsBefore = this.#sessions;
      const endReason = await this.#runSession();
      if (this.#closed) return;
      // Restart the back-off if this attempt did connect.
      attempts = this.#sessions > sessionsBefore ? 1 : attempts + 1;
      const pause = backoffDelay(attempts, this.#options.backoff());
      this.#logUnavailable(errorText(endReason));
      const otherKeyAddresses = otherKeys(endReason);
      if (otherKeyAddresses !== 'none') this.#options.onOtherKey();
      // Pause for a long time if other keys answered at all addresses. But if this host has changed its key, the peer
      // may have done so too, so use up the normal back-off first. Otherwise one failed exchange of new keys would cost
      // both hosts their leases.
      const isTakenOver =
        otherKeyAddresses === 'all' && (node.formerKeys.length === 0 || pause >= tuning.backoffLastMs);
      await this.#sleep((isTakenOver ? tuning.takenOverMs : pause) * (0.5 + Math.random() / 2));
    }
  }

  /** Logs why the peer is unavailable. A repeated reason is logged only at debug level. */
  #logUnavailable(problem: string): void {
    const level = problem === this.#lastProblem ? 'debug' : 'info';
    this.#lastProblem = problem;
    const { id, peerId } = this.#options.peer;
    this.#options.log(level, 'transport.peerUnavailable', { peer: id, peerId, problem });
  }

  /** Connects, and waits until the stream ends. Resolves with the reason: a text, or the error of the connection. */
  async #runSession(): Promise<unknown> {
    const { node, peer, tuning } = this.#options;
    const attempt = new AbortController();
    this.#attempt = attempt;
    const timer = abortUnanswered(attempt, tuning.openMs);
    try {
      const connection = await node.connect(peer.peerId, this.#addresses, attempt.signal);
      this.#connection = connection;
      // Restart the time limit after each step. A busy server would never catch up if its peers discarded finished
      // handshakes.
      timer.refresh();
      try {
        const stream = await connection.newStream([PEER_PROTOCOL], { signal: attempt.signal });
        timer.refresh();
        return await new Promise<string>((resolve) => {
          const frames = new FrameStream(stream, MAX_HELLO_BYTES, {
            onPayload: (payload) => this.#onFrame(payload, timer),
            onDrain: () => {
              this.#writable = true;
              this.#flush();
            },
            onEnd: (problem) => {
              this.#onStreamEnd();
              resolve(problem === undefined ? 'the peer ended the stream' : problem.message);
            },
          });
          this.#frames = frames;
          attempt.signal.addEventListener('abort', () => frames.abort(new Error('no hello in time')), { once: true });
          this.#sentMs = performance.now();
          frames.send([encodeHello(this.#options.hello)]);
        });
      } finally {
        // The next attempt would reuse a connection on which nothing answers.
        if (attempt.signal.aborted && !this.#closed) connection.abort(new Error('the peer does not answer'));
      }
    } catch (error) {
      return error;
    } finally {
      clearTimeout(timer);
      this.#frames = undefined;
      this.#connection = undefined;
    }
  }

  /** Handles a frame from the peer: first its hello or refusal, then pongs. `timer` is the time limit for the hello. */
  #onFrame(payload: Uint8Array, timer: NodeJS.Timeout): void {
    const tookMs = performance.now() - this.#sentMs;
    if (!this.#connected) this.#roundTripsMs = [tookMs];
    else if (this.#answerDueMs !== undefined) this.#roundTripsMs = [...this.#roundTripsMs.slice(-2), tookMs];
    if (this.#connected) {
      if (!isControlFrame(payload, PONG)) throw new WireError('malformed', 'the peer did not answer with a pong');
      this.#answerDueMs = undefined;
      return;
    }
    const { hello, peer, log } = this.#options;
    const answer = decodeHello(payload, hello.version);
    if (answer.type === 'refusal' && answer.reason === 'superseded') {
      this.#options.onSuperseded();
      this.#frames?.abort(
        new Error('refused: the peer now belongs to a recovered cluster, which this host must join again'),
      );
    } else if (answer.type === 'refusal') {
      const isBehind = answer.reason === 'notKnownYet';
      if (isBehind || answer.reason === 'unknownMember') this.#options.onUnknown(isBehind);
      const versions =
        answer.version === hello.version ? '' : ` (version ${answer.version} there, ${hello.version} here)`;
      this.#frames?.abort(new Error(`refused: ${answer.reason}${versions}`));
    } else if (answer.clusterId !== hello.clusterId) {
      this.#frames?.abort(new Error(`the peer belongs to another cluster, ${answer.clusterId}`));
    } else if (answer.hostId !== peer.id) {
      this.#frames?.abort(new Error(`the peer says that it is host ${answer.hostId}`));
    } else {
      clearTimeout(timer);
      this.#connected = true;
      this.#writable = true;
      this.#sentSincePing = false;
      this.#answerDueMs = undefined;
      this.#sessions++;
      this.#lastProblem = '';
      log('info', 'transport.peerConnected', { peer: peer.id, peerId: peer.peerId });
      this.#options.onConnected(true);
    }
  }

  #onStreamEnd(): void {
    this.#dropped += this.#queue.length;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#writable = false;
    if (!this.#connected) return;
    this.#connected = false;
    this.#options.onConnected(false);
  }

  #enqueue(payload: Uint8Array): void {
    this.#queue.push(payload);
    this.#queuedBytes += payload.length;
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    // Flush in a microtask, so that the messages of this turn go in one buffer: many small writes cost several times as
    // much as a large one. With setImmediate, the event loop's other work would delay the flush. Node's queueMicrotask
    // costs more than a promise.
    void RESOLVED.then(this.#flushQueued);
  }

  readonly #flushQueued = (): void => {
    this.#isFlushScheduled = false;
    this.#flush();
  };

  #flush(): void {
    while (this.#writable && this.#queue.length > 0 && this.#frames !== undefined) {
      const batch = this.#takeBatch();
      this.#writable = this.#frames.send(batch);
    }
  }

  #takeBatch(): Uint8Array[] {
    let count = 0;
    let bytes = 0;
    for (const payload of this.#queue) {
      if (count > 0 && bytes + payload.length > this.#options.tuning.batchBytes) break;
      bytes += payload.length;
      count++;
    }
    this.#queuedBytes -= bytes;
    if (count < this.#queue.length) return this.#queue.splice(0, count);
    const all = this.#queue;
    this.#queue = [];
    return all;
  }

  async #sleep(ms: number): Promise<void> {
    if (this.#closed) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#endSleep = () => {
        clearTimeout(timer);
        resolve();
      };
    });
    this.#endSleep = undefined;
  }
}
