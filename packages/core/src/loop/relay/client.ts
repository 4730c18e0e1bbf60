/**
 * An agent's side of a relay. The agent sends numbered heartbeats ("beats"), and the relay confirms each one after a
 * linearizable read. So one timeout covers a relay that is dead, cut off from the leader, or behind with the log.
 *
 * The agent stays connected to a second, "spare" relay. A "review" is the periodic check of which relays it uses.
 */

import { backoffDelay } from '../../base/backoff.ts';
import { NONE } from '../../base/none.ts';
import { CONTROL_OPTIONS } from '../../control/decision.ts';
import { hostZone } from '../../model/host/host.ts';
import { leaseTimingOf, renewEveryMs } from '../../model/host/lease-timing.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';
import type { ConfirmMessage, FeedMessage, SnapshotChunk, SubscribeMessage } from '../../wire/peer-message.ts';
import { GIVE_UP_MS } from '../snapshot-sender.ts';
import { RelayChoice, type RelayView } from './choice.ts';
import type { RelayParts } from './parts.ts';

/**
 * Maximum time in ms between two heartbeats. A renewal of the lease goes out with each, so a heartbeat must come just
 * before that renewal is due.
 */
const BEAT_MS = 1_400;
/** Time in ms between two messages to a spare relay, which show whether its connection still works. */
export const SPARE_MS = 10_000;
/** Maximum wait in ms for a confirmation. */
const CONFIRM_TIMEOUT_MAX_MS = 10_000;
/** Mean time in ms between two reviews. It grows with the cluster, so that servers get new connections slowly. */
const REVIEW_MS = { least: 2_000, perHost: 30 };
/**
 * Extra time in ms before the next review while a relay is being dialled, because that review counts a missing
 * connection as a failure.
 */
const DIAL_MS = 5_000;
/**
 * A late confirmation is blamed on the relay only after this many quick ones in a row. On a bad link, changing relays
 * only does harm.
 */
const QUICK_BEATS = 2;
/**
 * Up to this multiple of `directHosts` (the largest cluster without relays), an agent connects to all relays. Such a
 * cluster may soon shrink and use none, and a distant agent could not dial the leader within its lease then.
 */
const LINK_ALL_FACTOR = 1.25;
/** A gap of this many ms between two ticks means that this host itself has paused. */
const PAUSE_MS = 400;
/** From this many hosts, the agents are a "crowd": together they can overload a server. */
const CROWD_HOSTS = 67;
/** Maximum number of unconfirmed heartbeats that are remembered. */
const BEATS_KEPT = 32;

/** One agent, for as long as it uses relays. Times are monotonic, in ms. */
export class RelayClient {
  readonly choice: RelayChoice;
  /**
   * When this agent last had all entries that a relay had confirmed. Later proposals may be among the entries that it
   * lacks.
   */
  caughtUpMs: number;
  readonly #parts: RelayParts;
  readonly #connected: ReadonlySet<NodeId>;
  /** When each unconfirmed heartbeat was sent, by its number. */
  readonly #sentMs = new Map<number, number>();
  #relays: readonly NodeId[] = [];
  #nowMs: number;
  #leader: NodeId;
  #confirmedMs: number;
  #roundTripMs = 0;
  #lastBeat = 0;
  #lastBeatMs = Number.NEGATIVE_INFINITY;
  /** Since when a confirmation is awaited; null while none is. */
  #waitingSinceMs: number | null = null;
  /** Timeouts since the last confirmation. */
  #failures = 0;
  #hasPaused = false;
  #quickBeats = 0;
  #beatsWithHigherTerm = 0;
  #confirmedIndex = 0;
  /** The last piece of a snapshot, and when it first came. */
  #piece: { readonly index: LogIndex; readonly offset: number; readonly atMs: number } | undefined;
  #nextReviewMs: number | undefined;
  #nextSpareCheckMs = 0;
  /** The relay that got the last heartbeat, and the last applied index that was reported to it. */
  #reported = { relay: NONE, applied: 0 };

  /** The caller keeps `connected` up to date. `leader` is the leader that this host has followed so far. */
  constructor(parts: RelayParts, connected: ReadonlySet<NodeId>, leader: NodeId, nowMs: number) {
    this.#parts = parts;
    this.#connected = connected;
    this.#leader = leader;
    this.#nowMs = nowMs;
    this.#confirmedMs = nowMs;
    this.caughtUpMs = nowMs;
    this.choice = new RelayChoice(parts.hostId);
  }

  /** The leader, if a relay has lately confirmed that it has a quorum. */
  get leader(): NodeId {
    return this.isLost ? NONE : this.#leader;
  }

  /**
   * Like {@link leader}, but remembered twice as long. A lease outlasts the shorter time, and the first answer after an
   * election must renew it.
   */
  get lastLeader(): NodeId {
    return this.#nowMs - this.#confirmedMs > 2 * CONTROL_OPTIONS.lostAfterMs ? NONE : this.#leader;
  }

  /** Whether no relay has confirmed anything for a while. */
  get isLost(): boolean {
    return this.#nowMs - this.#confirmedMs > CONTROL_OPTIONS.lostAfterMs;
  }

  /**
   * Whether the agents are a crowd. Renewals are then sent only with heartbeats, because quicker retries would multiply
   * the work of a late relay.
   */
  get isInCrowd(): boolean {
    return this.#parts.state().hostCount >= CROWD_HOSTS;
  }

  /** Call this when the relays have changed. */
  setRelays(relays: readonly NodeId[]): void {
    this.#relays = relays;
    this.choice.update(this.#view);
  }

  /** The stream to a peer has opened or broken. */
  stream(id: NodeId, isOpen: boolean): void {
    if (!isOpen && id === this.choice.relay) this.choice.failed(this.#view);
    else this.choice.update(this.#view);
    if (!isOpen) return;
    if (this.isLost && id === this.choice.relay) this.#postponeSpare();
    if (id === this.choice.relay) this.#restartHeartbeats();
    else this.#subscribe(id, { wants: 'nothing' });
  }

  tick(nowMs: number): void {
    // After a pause, timers run before input is read, so the confirmation may have arrived unread. Skip the timeout
    // then, but not twice in a row.
    this.#hasPaused = !this.#hasPaused && nowMs - this.#nowMs >= PAUSE_MS;
    this.#nowMs = nowMs;
    if (this.#parts.consensus.applied.index >= this.#confirmedIndex) this.caughtUpMs = nowMs;
    if (nowMs >= this.#nextSpareCheckMs) {
      this.#nextSpareCheckMs = nowMs + SPARE_MS;
      for (const id of this.choice.linked) if (id !== this.choice.relay) this.#subscribe(id, { wants: 'nothing' });
    }
    // A lost agent dials all relays. In a crowd, it first waits for the connected relay, and dials only one more if
    // that fails.
    if (this.isLost && !(this.isInCrowd && this.#connected.has(this.choice.relay))) this.choice.linkAll(this.#view);
    if (this.#awaitsSnapshot || this.#hasPaused) return;
    if (this.#waitingSinceMs === null) this.#review();
    else if (nowMs - this.#waitingSinceMs >= this.#patienceMs) {
      this.#failures++;
      this.choice.failed(this.#view);
      this.#restartHeartbeats();
    }
  }

  /** Sends a heartbeat if it is due, or else acknowledges what was applied. */
  run(): void {
    const { relay } = this.choice;
    if (relay !== this.#reported.relay) {
      const name = this.#parts.state().host(relay)?.name;
      this.#parts.journal.log(this.#failures > 1 ? 'debug' : 'info', 'relay.following', { name, relay });
      if (this.#reported.relay !== NONE) this.#subscribe(this.#reported.relay, { wants: 'nothing' });
      this.#reported.relay = relay;
      this.#restartHeartbeats();
    }
    const retriesSooner = this.#waitingSinceMs !== null && !this.isInCrowd;
    const pauseMs = retriesSooner ? Math.min(this.#beatIntervalMs, this.#patienceMs / 2) : this.#beatIntervalMs;
    if (this.#nowMs - this.#lastBeatMs >= pauseMs) {
      this.#lastBeatMs = this.#nowMs;
      this.#waitingSinceMs ??= this.#nowMs;
      this.#sentMs.set(++this.#lastBeat, this.#nowMs).delete(this.#lastBeat - BEATS_KEPT);
      // A host that gives itself leases must find a leader before that one gives its VMs away.
      for (const id of this.#parts.runsAlone() ? this.choice.linked : [relay])
        this.#subscribe(id, { beat: this.#lastBeat });
      this.#parts.renewLease();
    } else if (this.#parts.consensus.applied.index !== this.#reported.applied) this.#subscribe(relay, {});
  }

  /** Like `Consensus.propose`. */
  propose(payloads: readonly Uint8Array[]): boolean {
    const from = this.#parts.hostId;
    const to = this.choice.relay;
    if (!this.#connected.has(to)) return false;
    const entries = payloads.map((data) => ({ type: 'normal', data }) as const);
    this.#parts.transport.send(to, { type: 'raft', message: { type: 'MsgProp', from, to, term: 0, entries } });
    return true;
  }

  /** Like `Consensus.readIndex`. */
  readIndex(context: string): void {
    this.#subscribe(this.choice.relay, { read: context });
  }

  /** Handles a confirmation. A late one from a former relay counts too, and shows how slow the link is. */
  confirmed(from: NodeId, { beat, read, index, leader }: ConfirmMessage): void {
    if (read !== '') this.#parts.readConfirmed(read, index);
    const sentMs = this.#sentMs.get(beat);
    if (sentMs === undefined) return;
    for (const earlier of this.#sentMs.keys()) if (earlier <= beat) this.#sentMs.delete(earlier);
    const isNewLeader = leader !== this.leader;
    this.#leader = leader;
    if (this.isLost) this.#postponeSpare();
    this.#confirmedMs = this.#nowMs;
    // Ignore the round trip if it may have waited for an election: there is a new leader, and no relay has timed out.
    this.#roundTripMs = isNewLeader && this.#failures === 0 ? 0 : this.#nowMs - sentMs;
    this.#failures = 0;
    if (from === this.choice.relay) this.#waitingSinceMs = null;
    const hasSlowed = !isNewLeader && this.#quickBeats >= QUICK_BEATS && this.#roundTripMs > this.#beatIntervalMs;
    if (!hasSlowed || this.#awaitsSnapshot) this.choice.answered(from);
    else this.choice.answeredLate(from, this.#view);
    if (this.#nowMs - sentMs < this.#beatIntervalMs / 3) this.#quickBeats++;
    // A slow beat resets a count that is still too short. A full count stays until the slowness is blamed on a relay
    // that the agent has left.
    else if (this.#quickBeats < QUICK_BEATS || (hasSlowed && from !== this.choice.relay)) this.#quickBeats = 0;
    if (isNewLeader) this.#parts.leaderChanged(leader);
    this.#compareTerms(index, leader);
  }

  /**
   * Tells the leader this agent's term if that is ahead, as a direct follower would. A former voter may be ahead in
   * terms, and only an election resolves that. It should happen now, and not when the cluster next needs this host's
   * vote. The entry at `index` has the leader's term.
   */
  #compareTerms(index: LogIndex, leader: NodeId): void {
    const { hostId, consensus } = this.#parts;
    if (consensus.applied.term >= consensus.node.term) this.#beatsWithHigherTerm = 0;
    // A confirmation comes before its entries.
    else if (consensus.applied.index >= this.#confirmedIndex) this.#beatsWithHigherTerm++;
    this.#confirmedIndex = index;
    // Just after an election, two confirmations may still be from the term before. Raft takes term 0 for a local message.
    if (this.#beatsWithHigherTerm < 3 || consensus.applied.term === 0) return;
    this.choice.linkAll(this.#view);
    // Raft answers a stale heartbeat with its term, once that is durable.
    consensus.node.step({
      type: 'MsgHeartbeat',
      from: leader,
      to: hostId,
      term: consensus.applied.term,
      commit: 0,
      context: '',
    });
  }

  /** Handles the entries that a relay has sent. After a gap, it asks for them again. */
  receiveEntries(from: NodeId, { term, after, entries }: FeedMessage): void {
    const { node } = this.#parts.consensus;
    if (after <= node.committed) node.learn(term, entries);
    else if (from === this.choice.relay) this.#subscribe(from, { wants: 'again' });
  }

  /** Whether to take a piece of a snapshot from this host. The pieces of two relays would displace each other. */
  takesPiece(from: NodeId, { offset, snapshot }: SnapshotChunk): boolean {
    if (from !== this.choice.relay) return false;
    if (offset !== this.#piece?.offset || this.#piece.index <= this.#parts.consensus.applied.index)
      this.#piece = { index: snapshot.index, offset, atMs: this.#nowMs };
    return true;
  }

  #restartHeartbeats(): void {
    this.#lastBeatMs = Number.NEGATIVE_INFINITY;
    this.#piece = undefined;
    this.#waitingSinceMs = this.#nowMs;
  }

  #review(): void {
    if (this.#nextReviewMs !== undefined) {
      if (this.#nowMs < this.#nextReviewMs) return;
      this.choice.review(this.#view, this.#parts.state().hostCount <= this.#parts.directHosts * LINK_ALL_FACTOR);
    }
    this.#planReview(this.choice.linked.every((id) => this.#connected.has(id)) ? 0 : DIAL_MS);
  }

  /**
   * In a crowd, stops dialling a spare and postpones the review. After a restart of the servers, the first connections
   * of other agents matter more.
   */
  #postponeSpare(): void {
    if (!this.isInCrowd) return;
    this.choice.keepConnected(this.#view);
    this.#planReview((this.#parts.state().hostCount * REVIEW_MS.perHost) / 2);
  }

  #planReview(laterMs: number): void {
    const meanMs = Math.max(REVIEW_MS.least, this.#parts.state().hostCount * REVIEW_MS.perHost);
    this.#nextReviewMs = this.#nowMs + laterMs + meanMs / 2 + this.#parts.random.below(meanMs);
  }

  /**
   * Sends a relay this agent's applied index, with an optional heartbeat or read. `wants` asks for the `next` entries,
   * for the missing ones `again`, or for `nothing`.
   */
  #subscribe(to: NodeId, { wants = 'next', beat = 0, read = '' }: Partial<SubscribeMessage>): void {
    const applied = this.#parts.consensus.applied.index;
    if (wants !== 'nothing') this.#reported.applied = applied;
    this.#parts.transport.send(to, { type: 'subscribe', applied, wants, beat, read });
  }

  /**
   * Whether a snapshot is arriving. The agent keeps its relay then, because another relay would start the snapshot
   * again.
   */
  get #awaitsSnapshot(): boolean {
    const piece = this.#piece;
    return (
      piece !== undefined && piece.index > this.#parts.consensus.applied.index && this.#nowMs - piece.atMs < GIVE_UP_MS
    );
  }

  /** Time in ms between two heartbeats. */
  get #beatIntervalMs(): number {
    return Math.min(BEAT_MS, renewEveryMs(leaseTimingOf(this.#parts.state().cluster?.settings)) - 100);
  }

  /**
   * How long to wait for a confirmation before the relay counts as failed, in ms. At first it is so short that two
   * relays can fail within one lease, provided that few agents then dial a third. After more failures it grows, because
   * there is no hurry and the servers may be busy. In a crowd it is at least a whole heartbeat interval, so that a
   * change of relay causes no extra heartbeat.
   */
  get #patienceMs(): number {
    const usualMs = backoffDelay(this.#failures - 2, [this.#beatIntervalMs * (this.isInCrowd ? 1 : 0.7), 2 * BEAT_MS]);
    return Math.min(CONFIRM_TIMEOUT_MAX_MS, Math.max(usualMs, 2 * this.#roundTripMs));
  }

  get #view(): RelayView {
    const isReachable = (id: NodeId): boolean => this.#parts.state().host(id)?.reachable !== false;
    const zoneOf = (id: NodeId): string | undefined => {
      const host = this.#parts.state().host(id);
      return host && hostZone(host);
    };
    return {
      relays: this.#relays,
      connected: this.#connected,
      leader: this.#leader,
      nowMs: this.#nowMs,
      isReachable,
      zoneOf,
    };
  }
}
