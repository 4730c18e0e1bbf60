/**
 * Accepts streams from peers. Each begins with a hello, which names the protocol version, the cluster and the host.
 * Messages follow, and each is checked before it is passed on.
 */

import type { Connection, Stream } from '@libp2p/interface';
import type { PeerAddress } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { decodePeerMessage } from '@n3x/core/wire/codec';
import {
  decodeHello,
  encodeHello,
  type Hello,
  isControlFrame,
  PING,
  PONG,
  type RefusalReason,
} from '@n3x/core/wire/hello';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { checkAddressing } from '@n3x/core/wire/schema';
import { WireError } from '@n3x/core/wire/wire-error';
import { FrameStream } from './frame-stream.ts';
import type { Log } from './node.ts';
import type { TransportTuning } from './tuning.ts';

/** The parts of the transport that an acceptor needs. */
export interface PeerAcceptorOptions {
  /** This host's own hello. */
  readonly hello: Hello;
  readonly log: Log;
  readonly tuning: TransportTuning;
  /** The member with a peer id. */
  memberOf(peerId: string): PeerAddress | undefined;
  /** Whether this host's cluster was recovered from the cluster `clusterId`. */
  supersedes(clusterId: string): boolean;
  /** Whether that host's join is newer than this host's copy of the state. */
  joinedLater(id: NodeId): boolean;
  onMessage(from: NodeId, message: PeerMessage, peerId: string): void;
  /** The stream of a member has begun or ended. */
  onStream(id: NodeId): void;
  /** Called when a member sends bulk data, at most once per `checkMs` for each stream. */
  onBusy(id: NodeId, connection: Connection): void;
}

/** Minimum time in ms between two log lines about the same peer and reason. */
const LOG_QUIET_MS = 10_000;
/** Minimum size of a received chunk that counts as bulk data, which may saturate a slow link. */
const BULK_BYTES = 16 * 1024;

/** Accepts streams from peers. Reads only the newest one of each member. */
export class PeerAcceptor {
  readonly #options: PeerAcceptorOptions;
  readonly #streams = new Map<NodeId, FrameStream>();
  /** By peer id and reason: when the refusal was last logged. */
  readonly #lastLoggedMs = new Map<string, number>();
  #paused = false;
  #received = 0;
  #refused = 0;

  constructor(options: PeerAcceptorOptions) {
    this.#options = options;
  }

  /** Number of delivered messages. */
  get receivedMessages(): number {
    return this.#received;
  }

  /** Number of streams that were refused or ended because of invalid data. */
  get refusedStreams(): number {
    return this.#refused;
  }

  /** Accepts a stream of the peer protocol. */
  accept(stream: Stream, connection: Connection): void {
    const peerId = connection.remotePeer.toString();
    const { tuning } = this.#options;
    let member: PeerAddress | undefined;
    let lastBusyMs = 0;
    const frames = new FrameStream(stream, tuning.maxFrameBytes, {
      onPayload: (payload) => {
        if (member !== undefined) this.#deliver(member, frames, payload);
        else {
          clearTimeout(timer);
          member = this.#greet(peerId, frames, payload);
        }
      },
      onData: (bytes) => {
        if (bytes < BULK_BYTES || member === undefined || performance.now() - lastBusyMs < tuning.checkMs) return;
        lastBusyMs = performance.now();
        // Send a pong unasked: the peer's ping may be stuck behind this data until its time limit has passed.
        frames.send([PONG]);
        this.#options.onBusy(member.id, connection);
      },
      onDrain: () => undefined,
      onEnd: (problem) => {
        clearTimeout(timer);
        if (member !== undefined && this.#streams.get(member.id) === frames) {
          this.#streams.delete(member.id);
          this.#options.onStream(member.id);
        }
        if (problem instanceof WireError) this.#recordRefusal(peerId, member?.id, problem.reason, problem.message);
      },
    });
    const timer = setTimeout(() => frames.abort(new Error('no hello in time')), tuning.openMs);
  }

  /** Whether a member has a stream to this host. */
  has(id: NodeId): boolean {
    return this.#streams.has(id);
  }

  /** Ends the stream of a former member. */
  drop(id: NodeId): void {
    this.#streams.get(id)?.abort(new Error('this peer is no longer a member'));
  }

  /** Holds back messages until {@link resume}. Peers must wait once their windows are used up. */
  pause(): void {
    this.#paused = true;
    for (const frames of this.#streams.values()) frames.pause();
  }

  /** Resumes delivery. */
  resume(): void {
    this.#paused = false;
    for (const frames of this.#streams.values()) frames.resume();
  }

  /** Ends every stream. */
  close(): void {
    for (const frames of [...this.#streams.values()]) frames.abort(new Error('this host ended the stream'));
  }

  /** Checks the peer's hello and answers it. Returns the member, or undefined if the stream is refused. */
  #greet(peerId: string, frames: FrameStream, payload: Uint8Array): PeerAddress | undefined {
    const { hello, memberOf, supersedes, joinedLater } = this.#options;
    const theirs = decodeHello(payload, hello.version);
    const member = memberOf(peerId);
    let reason: RefusalReason | undefined;
    if (theirs.type === 'refusal') reason = 'version';
    else if (theirs.clusterId !== hello.clusterId)
      reason = supersedes(theirs.clusterId) ? 'superseded' : 'wrongCluster';
    else if (member === undefined) reason = joinedLater(theirs.hostId) ? 'notKnownYet' : 'unknownMember';
    else if (theirs.hostId !== member.id) reason = 'wrongHost';
    if (reason !== undefined || member === undefined) {
      this.#refuse(peerId, frames, reason ?? 'unknownMember');
      return undefined;
    }
    frames.send([encodeHello(hello)]);
    this.#streams.get(member.id)?.abort(new Error('the peer opened a newer stream'));
    this.#streams.set(member.id, frames);
    if (this.#paused) frames.pause();
    this.#options.onStream(member.id);
    return member;
  }

  #deliver(member: PeerAddress, frames: FrameStream, payload: Uint8Array): void {
    if (isControlFrame(payload, PING)) {
      frames.send([PONG]);
      return;
    }
    const message = decodePeerMessage(payload);
    checkAddressing(message, member.id, this.#options.hello.hostId);
    this.#received++;
    this.#options.onMessage(member.id, message, member.peerId);
  }

  #refuse(peerId: string, frames: FrameStream, reason: RefusalReason): void {
    this.#recordRefusal(peerId, undefined, reason, 'this host does not accept messages from the peer');
    frames.send([encodeHello({ type: 'refusal', reason, version: this.#options.hello.version })]);
    void frames.close(1_000);
  }

  /** Counts a refused stream and logs the reason, unless it was logged recently for this peer. */
  #recordRefusal(peerId: string, peer: NodeId | undefined, reason: string, message: string): void {
    this.#refused++;
    const key = `${peerId} ${reason}`;
    const now = performance.now();
    const last = this.#lastLoggedMs.get(key);
    if (last !== undefined && now - last < LOG_QUIET_MS) return;
    if (this.#lastLoggedMs.size >= 1_000) this.#lastLoggedMs.clear();
    this.#lastLoggedMs.set(key, now);
    this.#options.log('warn', 'transport.streamRefused', { peerId, peer, reason, message });
  }
}
