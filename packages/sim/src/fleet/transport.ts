/**
 * Simulates the transport of one daemon in a fleet. It dials, pings and times out as `packages/agent/src/transport`
 * does, and all of that takes time on the daemon's processor.
 */
import { backoffDelay } from '@n3x/core/base/backoff';
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import { BACKOFF_PER_HOST_MS, type Dialling, type PeerAddress, type TransportPort } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { HANDSHAKE_TURN_MS, HandshakeQueue } from '@n3x/core/wire/handshake-queue';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { messageBytes } from '../world/message-size.ts';
import { COSTS } from './costs.ts';
import type { FleetNetwork } from './network.ts';
import type { Processor } from './processor.ts';

/**
 * Times in ms, as in the real transport:
 * - `openMs`: the time limit for each stage of opening a connection.
 * - `courtesyMs`: how long the host with the higher id waits, so that the other one dials first.
 * - `checkMs`: the interval between checks of the connections.
 * - `deadMs`: how long a ping may stay unanswered.
 */
const TUNING = {
  backoffFirstMs: 50,
  backoffLastMs: 2_000,
  openMs: 5_000,
  courtesyMs: 100,
  checkMs: 1_000,
  deadMs: 5_000,
};
/** Sparse links, such as that between an agent and its relay, are pinged only once in this many checks. */
const SPARSE_CHECKS = 10;
/** Round trips of a handshake after TCP's. The dial's time limit starts anew after each one except the first. */
const ROUND_TRIPS = 4;
/** Connections that Linux keeps for Node to accept. */
const BACKLOG = 511;
/** Maximum number of connections in their first two round trips. libp2p closes further ones. */
const PENDING_MAX = 64;
/** Size of a packet's headers, which is also the size of a packet without a message. */
const PACKET_BYTES = 90;
/**
 * Size in bytes from which a message counts as bulk. While such a message is in transit, its data shows that the sender
 * is alive.
 */
const BULK_BYTES = 16 * 1024;

/** One attempt to connect. */
interface Dial {
  readonly from: FleetTransport;
  readonly to: NodeId;
  /** Number of earlier failures, which determines the back-off. */
  readonly attempts: number;
  isOver: boolean;
  /** The time at which the attempt fails. */
  dueMs: number;
  /** The round trips that the listener has answered. */
  trip: number;
}

/** One side of a connection. */
class ConnectionEnd {
  readonly transport: FleetTransport;
  other: ConnectionEnd = this;
  isOpen = true;
  /** Whether the loop has been told about this connection. */
  isAnnounced = false;
  /** Whether a message was sent since the last ping. */
  hasSent = false;
  /** The deadline for the answer to a ping. Undefined if no ping is outstanding. */
  answerDueMs: number | undefined;
  /** The number of the last job that wrote to this end. Messages of one job share a packet. */
  job = 0;
  /** Number of messages of {@link BULK_BYTES} or more that are in transit to this end. */
  bulk = 0;

  constructor(transport: FleetTransport) {
    this.transport = transport;
  }
}

/** What a transport needs from its daemon. */
export interface TransportOptions {
  readonly id: NodeId;
  readonly network: FleetNetwork<FleetTransport>;
  readonly processor: Processor;
  readonly random: Random;
  handle(input: LoopInput): void;
  /** Called when this transport begins a handshake for a peer that has dialled it. */
  onHandshake(): void;
}

/** The transport of one run of a daemon. */
export class FleetTransport implements TransportPort {
  readonly #parts: TransportOptions;
  readonly #connections = new Map<NodeId, ConnectionEnd>();
  /**
   * For each wanted peer without a connection: the current attempt, which may still be waiting for its back-off to end.
   */
  readonly #dials = new Map<NodeId, Dial>();
  /** Incoming dials that the process has not accepted yet. */
  readonly #backlog: Dial[] = [];
  /** Incoming dials in their first two round trips. */
  #pending: Dial[] = [];
  readonly #queue: HandshakeQueue<Dial>;
  /** `only` has the peers to dial. With `answers`, the host also talks to any other peer that connects to it. */
  #dialling: Dialling = { only: new Set(), answers: true };
  #peerCount = 0;
  #checkCount = 0;
  #isQueueRunScheduled = false;
  #isRunning = true;

  constructor(parts: TransportOptions) {
    this.#parts = parts;
    const { processor } = parts;
    this.#queue = new HandshakeQueue({
      nowMs: () => processor.nowMs,
      idleMs: () => processor.idleMs,
      addressOf: ({ from }) => from.#parts.id,
      isOver: ({ isOver, trip }) => isOver || trip > 2,
      begin: (dial) => this.#beginHandshake(dial),
      refuse: (dial) => this.#refuse(dial),
    });
    parts.network.transports.set(parts.id, this);
    this.#checkLater();
  }

  /** The process ends, and its kernel closes its sockets. */
  kill(): void {
    for (const end of this.#connections.values()) this.#reset(end);
    for (const dial of this.#dials.values()) dial.isOver = true;
    this.#isRunning = false;
    this.#parts.network.transports.delete(this.#parts.id);
  }

  setPeers(peers: readonly PeerAddress[], dialling?: Dialling): void {
    this.#peerCount = peers.length;
    this.#dialling = dialling ?? { only: new Set(peers.map(({ id }) => id)), answers: true };
    // The loop must not get an input while it flushes.
    this.#parts.processor.post(this.#reconcilePeers);
  }

  send(to: NodeId, message: PeerMessage): void {
    const end = this.#connections.get(to);
    if (end?.isAnnounced !== true) return;
    const { id, processor } = this.#parts;
    const bytes = messageBytes(message);
    const costMs = (end.job === processor.jobs ? 0 : COSTS.packet) + COSTS.message + (COSTS.kib * bytes) / 1_024;
    end.job = processor.jobs;
    end.hasSent = true;
    const bulk = Number(bytes >= BULK_BYTES);
    end.other.bulk += bulk;
    this.#write(end, bytes, costMs, (remoteEnd) => {
      remoteEnd.bulk -= bulk;
      remoteEnd.transport.#parts.handle({ type: 'received', from: id, message });
    });
  }

  /** Brings the connections and dials in line with the wanted peers. */
  readonly #reconcilePeers = (): void => {
    if (!this.#isRunning) return;
    const { only, answers } = this.#dialling;
    for (const [id, dial] of this.#dials) {
      if (only.has(id)) continue;
      dial.isOver = true;
      this.#dials.delete(id);
    }
    if (!answers) for (const [id, end] of this.#connections) if (end.isAnnounced && !only.has(id)) this.#abort(end);
    for (const id of only) {
      const end = this.#connections.get(id);
      if (end !== undefined) this.#announce(end);
      else if (!this.#dials.has(id)) this.#dialLater(id, 0, this.#parts.id > id ? TUNING.courtesyMs : 0);
    }
  };

  /**
   * Sends a packet to a peer's process, which then runs `job`. If that process has ended, `refused` runs on this
   * transport instead.
   */
  #sendPacket(to: FleetTransport, bytes: number, job: () => void, refused?: () => void): void {
    const { id, network, processor } = this.#parts;
    network.sendPacket(id, to.#parts.id, processor.nowMs, PACKET_BYTES + bytes, () => {
      if (to.#isRunning) to.#parts.processor.post(() => to.#isRunning && job());
      else if (refused !== undefined) to.#sendPacket(this, 0, refused);
    });
  }

  /** Writes to a connection. Both sides pay `costMs`. */
  #write(end: ConnectionEnd, bytes: number, costMs: number, read: (remoteEnd: ConnectionEnd) => void): void {
    const remoteEnd = end.other;
    const closed = (): void => this.#closed(end);
    this.#parts.processor.spend(costMs);
    const receive = (): void => {
      remoteEnd.transport.#parts.processor.spend(costMs);
      if (remoteEnd.isOpen) read(remoteEnd);
      else remoteEnd.transport.#sendPacket(this, 0, closed);
    };
    this.#sendPacket(remoteEnd.transport, bytes, receive, closed);
  }

  #after(ms: number, job: () => void): void {
    this.#parts.processor.after(ms, () => this.#isRunning && job());
  }

  #dialLater(to: NodeId, attempts: number, pauseMs: number): void {
    const dial: Dial = { from: this, to, attempts, isOver: false, dueMs: 0, trip: 0 };
    this.#dials.set(to, dial);
    this.#after(pauseMs, () => dial.isOver || this.#dial(dial));
  }

  #dial(dial: Dial): void {
    const { id, network, processor } = this.#parts;
    processor.spend(COSTS.socket);
    dial.dueMs = processor.nowMs + TUNING.openMs;
    this.#watchDeadline(dial);
    network.sendPacket(id, dial.to, processor.nowMs, PACKET_BYTES, () => {
      const peer = network.transports.get(dial.to);
      if (peer === undefined) processor.post(() => this.#failed(dial));
      // The first dial in an empty backlog makes the peer start accepting.
      else if (peer.#backlog.length < BACKLOG && peer.#backlog.push(dial) === 1)
        peer.#parts.processor.post(peer.#accept);
    });
  }

  /** Fails the dial when its deadline passes. */
  #watchDeadline(dial: Dial): void {
    const leftMs = dial.dueMs - this.#parts.processor.nowMs;
    if (leftMs < 1) this.#failed(dial);
    else this.#after(leftMs, () => dial.isOver || this.#watchDeadline(dial));
  }

  #failed(dial: Dial): void {
    if (dial.isOver) return;
    dial.isOver = true;
    this.#redial(dial.to, dial.attempts + 1);
  }

  /**
   * Dials again after a back-off with jitter. A host that talks only to the peers that it dials waits longer in a
   * larger cluster.
   */
  #redial(to: NodeId, attempts: number): void {
    const crowd = this.#dialling.answers ? 0 : this.#peerCount;
    const pauseMs = backoffDelay(attempts, [
      Math.max(TUNING.backoffFirstMs, crowd * BACKOFF_PER_HOST_MS.first),
      Math.max(TUNING.backoffLastMs, crowd * BACKOFF_PER_HOST_MS.last),
    ]);
    this.#dialLater(to, attempts, pauseMs * (0.5 + this.#parts.random.below(1_000) / 2_000));
  }

  /** libuv accepts one connection in each turn. */
  readonly #accept = (): void => {
    const dial = this.#backlog.shift();
    if (dial === undefined || !this.#isRunning) return;
    this.#parts.processor.spend(COSTS.socket);
    if (this.#backlog.length > 0) this.#parts.processor.post(this.#accept);
    this.#queue.add(dial, this.#dialling.answers && this.#dialling.only.has(dial.from.#parts.id));
    this.#runQueueLater();
  };

  #runQueueLater(): void {
    if (this.#isQueueRunScheduled || this.#queue.isEmpty) return;
    this.#isQueueRunScheduled = true;
    this.#after(HANDSHAKE_TURN_MS, () => {
      this.#isQueueRunScheduled = false;
      this.#queue.run();
      this.#runQueueLater();
    });
  }

  #refuse(dial: Dial): void {
    this.#sendPacket(dial.from, 0, () => dial.from.#failed(dial));
  }

  /** Begins the handshake for an incoming dial, or refuses it if too many are pending. */
  #beginHandshake(dial: Dial): void {
    this.#pending = this.#pending.filter(({ isOver, trip }) => !isOver && trip <= 2);
    if (this.#pending.length >= PENDING_MAX) this.#refuse(dial);
    else if (!dial.isOver) {
      this.#pending.push(dial);
      this.#parts.onHandshake();
      this.#answer(dial);
    }
  }

  /** The listener's part of a round trip. */
  #answer(dial: Dial): void {
    if (dial.isOver) return;
    dial.trip++;
    this.#parts.processor.spend(COSTS.handshake / ROUND_TRIPS);
    this.#sendPacket(dial.from, 0, () => dial.from.#continueHandshake(dial, this));
  }

  /** The dialler's part of a round trip. */
  #continueHandshake(dial: Dial, peer: FleetTransport): void {
    if (dial.isOver) return;
    const { trip } = dial;
    const { processor } = this.#parts;
    processor.spend(COSTS.handshake / ROUND_TRIPS);
    if (trip > 1) dial.dueMs = processor.nowMs + TUNING.openMs;
    if (trip < ROUND_TRIPS) {
      const failed = (): void => this.#failed(dial);
      this.#sendPacket(peer, 0, () => peer.#answer(dial), failed);
      return;
    }
    const localEnd = new ConnectionEnd(this);
    localEnd.other = new ConnectionEnd(peer);
    localEnd.other.other = localEnd;
    this.#write(localEnd, 0, 0, (remoteEnd) => peer.#opened(remoteEnd));
    this.#opened(localEnd);
  }

  /** Adopts a new connection, which replaces any earlier connection or dial to that peer. */
  #opened(end: ConnectionEnd): void {
    const { id } = end.other.transport.#parts;
    const former = this.#connections.get(id);
    if (former !== undefined) this.#abort(former);
    const dial = this.#dials.get(id);
    if (dial !== undefined) dial.isOver = true;
    this.#dials.delete(id);
    this.#connections.set(id, end);
    if (this.#dialling.answers || this.#dialling.only.has(id)) this.#announce(end);
  }

  /** Tells the loop once that the peer is connected. */
  #announce(end: ConnectionEnd): void {
    if (end.isAnnounced) return;
    end.isAnnounced = true;
    this.#parts.handle({ type: 'peer', id: end.other.transport.#parts.id, connected: true });
  }

  /** Tells the other end that the connection is closed. */
  #reset({ other }: ConnectionEnd): void {
    this.#sendPacket(other.transport, 0, () => other.transport.#closed(other));
  }

  #abort(end: ConnectionEnd): void {
    this.#reset(end);
    this.#closed(end);
  }

  #closed(end: ConnectionEnd): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    const { id } = end.other.transport.#parts;
    if (this.#connections.get(id) !== end) return;
    this.#connections.delete(id);
    this.#parts.processor.spend(COSTS.socket);
    if (this.#dialling.only.has(id)) this.#redial(id, 1);
    if (end.isAnnounced) this.#parts.handle({ type: 'peer', id, connected: false });
  }

  #checkLater(): void {
    const dueMs = this.#parts.processor.nowMs + TUNING.checkMs;
    this.#after(TUNING.checkMs, () => {
      const lateMs = Math.max(0, this.#parts.processor.nowMs - dueMs - TUNING.checkMs / 2);
      this.#checkLater();
      this.#checkCount++;
      for (const [id, end] of this.#connections) this.#check(id, end, lateMs);
    });
  }

  /**
   * Pings a connection, or aborts it if the last ping was not answered in time. `lateMs` is this host's own delay,
   * which extends the deadline.
   */
  #check(id: NodeId, end: ConnectionEnd, lateMs: number): void {
    const { nowMs } = this.#parts.processor;
    if (end.answerDueMs !== undefined) {
      // Bulk data in transit proves that the connection works, so it renews the deadline.
      end.answerDueMs = end.bulk + end.other.bulk > 0 ? nowMs + TUNING.deadMs : end.answerDueMs + lateMs;
      if (nowMs > end.answerDueMs) this.#abort(end);
      return;
    }
    const isSparse = !this.#dialling.answers || !this.#dialling.only.has(id);
    if (!end.hasSent || (isSparse && (this.#checkCount + id) % SPARSE_CHECKS !== 0)) return;
    end.hasSent = false;
    end.answerDueMs = nowMs + TUNING.deadMs;
    const answered = (): void => {
      end.answerDueMs = undefined;
    };
    this.#write(end, 0, COSTS.packet, (remoteEnd) => remoteEnd.transport.#write(remoteEnd, 0, COSTS.packet, answered));
  }
}
