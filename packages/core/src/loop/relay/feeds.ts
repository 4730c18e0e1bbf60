/**
 * A relay passes the entries that it has applied on to its agents. Each agent has at most one feed in flight. A relay may
 * be a voter, so its work for agents has a budget: with more changes or more agents, feeds get larger and not more.
 */

import { CONTROL_OPTIONS } from '../../control/decision.ts';
import { entriesSize } from '../../raft/entry-size.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';
import type { FollowMessage, SnapshotAck } from '../../wire/peer-message.ts';
import { SnapshotSender } from '../snapshot-sender.ts';
import type { RelayParts } from './parts.ts';

/** Most payload bytes of a feed, unless one entry is larger. */
const FEED_BYTES = 256 * 1024;
/** Payload bytes of all feeds in one tick. Half is reserved for agents that keep up, so that they keep their leases. */
const BYTES_PER_TICK = 2 * 1024 * 1024;
/** Most feeds in one tick for which nobody waits. */
const FEEDS_PER_TICK = 12;
/** With more agents there are no such feeds, because a round of them would bring the entries little sooner than the heartbeats. */
const UNASKED_AGENTS_MAX = 200;
/** Most agents that get a snapshot at the same time. */
const SNAPSHOTS_MAX = 16;
/** Least time in ms between two encodings of the whole state, however often agents ask. */
const ENCODE_MS = 1_000;
/** Time in ms after an agent's proposal during which it gets new entries immediately. */
const PROPOSAL_MS = 250;

interface Feed {
  applied: LogIndex;
  sent: LogIndex;
  heardMs: number;
  /** Somebody on the agent waits for this index, and for all entries until this time. */
  awaited: LogIndex;
  awaitedUntilMs: number;
}

/** The feeds of one relay. Times are monotonic, in ms. */
export class Feeds {
  readonly #parts: RelayParts;
  /** The agent that has waited longest comes first. */
  readonly #feeds = new Map<NodeId, Feed>();
  readonly #urgent = new Set<NodeId>();
  readonly #snapshots: SnapshotSender;
  /** The agents that are too far behind to get a feed during this tick. */
  readonly #putOff = new Set<NodeId>();
  #bytesLeft = BYTES_PER_TICK;
  #nowMs = 0;
  #encodedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RelayParts) {
    this.#parts = parts;
    this.#snapshots = new SnapshotSender({
      send: (to, chunk) => parts.transport.send(to, { ...chunk, isRelayed: true }),
      finished: (to, ok) => {
        if (!ok) this.end(to);
      },
    });
  }

  /** How far an agent has applied the log; undefined unless it follows this relay. */
  appliedBy(id: NodeId): LogIndex | undefined {
    return this.#feeds.get(id)?.applied;
  }

  /** For each agent, the index after which it needs the log. */
  needs(): LogIndex[] {
    return [...this.#feeds.values()].map(({ sent }) => sent);
  }

  follow(from: NodeId, { applied, wants }: FollowMessage): void {
    const feed = this.#feeds.get(from) ?? { applied, sent: applied, heardMs: 0, awaited: 0, awaitedUntilMs: 0 };
    this.#feeds.set(from, feed);
    feed.applied = applied;
    feed.heardMs = this.#nowMs;
    if (applied > feed.sent || (wants === 'again' && !this.#snapshots.has(from))) feed.sent = applied;
    if (feed.sent < feed.awaited || this.#nowMs < feed.awaitedUntilMs) this.#urgent.add(from);
  }

  end(id: NodeId): void {
    this.#feeds.delete(id);
    this.#snapshots.cancel(id);
  }

  acknowledged(from: NodeId, { index, next }: SnapshotAck): void {
    this.#snapshots.acknowledged(from, index, next, this.#nowMs);
  }

  /** An agent waits for the log up to `index`, or else for its proposal. */
  hurry(id: NodeId, index?: LogIndex): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    if (index === undefined) feed.awaitedUntilMs = this.#nowMs + PROPOSAL_MS;
    else feed.awaited = Math.max(feed.awaited, index);
    this.#urgent.add(id);
  }

  /** Lets an agent find out whether a feed was lost. Sending the entries again after a timeout would clog a slow link. */
  probe(id: NodeId): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined || feed.applied >= feed.sent || this.#snapshots.has(id)) return;
    const { transport, consensus } = this.#parts;
    transport.send(id, { type: 'feed', term: consensus.node.term, after: feed.sent, entries: [] });
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#feeds.size === 0) return;
    this.#snapshots.tick(nowMs);
    // The others get what the last tick has left of the reserve.
    this.#bytesLeft = BYTES_PER_TICK + (this.#putOff.size > 0 ? Math.min(this.#bytesLeft, BYTES_PER_TICK / 2) : 0);
    this.#putOff.clear();
    this.flush();
    let left = this.#feeds.size > UNASKED_AGENTS_MAX ? 0 : FEEDS_PER_TICK;
    for (const [id, feed] of this.#feeds) {
      if (nowMs - feed.heardMs > 2 * CONTROL_OPTIONS.lostAfterMs) this.end(id);
      else if (left > 0 && this.#send(id, feed)) left--;
    }
  }

  /** Sends the entries for which somebody waits. */
  flush(): void {
    if (this.#urgent.size === 0) return;
    for (const id of this.#urgent) {
      const feed = this.#feeds.get(id);
      const waits = feed !== undefined && (feed.sent < feed.awaited || this.#nowMs < feed.awaitedUntilMs);
      // With a feed in flight, its acknowledgement brings the agent back here.
      if (!waits || feed.applied < feed.sent || this.#send(id, feed)) this.#urgent.delete(id);
    }
  }

  #send(id: NodeId, feed: Feed): boolean {
    const { transport, consensus } = this.#parts;
    const after = feed.sent;
    if (feed.applied < after || after >= consensus.applied.index) return false;
    if (this.#bytesLeft <= 0 || this.#putOff.has(id)) return false;
    const entries = consensus.appliedAfter(after, FEED_BYTES);
    if (entries === undefined) return this.#sendSnapshot(id, feed);
    if (after + entries.length < consensus.applied.index && this.#bytesLeft <= BYTES_PER_TICK / 2) {
      this.#putOff.add(id);
      return false;
    }
    this.#bytesLeft -= entriesSize(entries);
    transport.send(id, { type: 'feed', term: consensus.node.term, after, entries });
    feed.sent += entries.length;
    this.#feeds.delete(id);
    this.#feeds.set(id, feed);
    return true;
  }

  #sendSnapshot(to: NodeId, feed: Feed): boolean {
    if (this.#snapshots.size >= SNAPSHOTS_MAX) return false;
    const { applied, node } = this.#parts.consensus;
    const shared = this.#snapshots.share(to, node.firstIndex - 1, this.#nowMs);
    if (shared === undefined) {
      if (this.#nowMs - this.#encodedMs < ENCODE_MS) return false;
      this.#encodedMs = this.#nowMs;
      this.#snapshots.start(to, node.term, applied, this.#parts.state().records(), this.#nowMs);
    }
    feed.sent = shared ?? applied.index;
    this.#parts.journal.log('info', 'snapshot.sending', { to, index: feed.sent });
    return true;
  }
}
