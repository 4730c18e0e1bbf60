/**
 * A relay passes the entries that it has applied on to its agents. A "feed" is one message with such entries, and each
 * agent has at most one in flight. A "grant" is the leader's renewal of an agent's lease, which the agent can use only
 * once it has the log up to the grant's index.
 *
 * A relay may be a voter, so its work for agents has a budget: with more changes or more agents, feeds get larger, not
 * more frequent.
 */

import { CONTROL_OPTIONS } from '../../control/decision.ts';
import { entriesSize } from '../../raft/entry-size.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';
import type { SnapshotAck, SubscribeMessage } from '../../wire/peer-message.ts';
import { SnapshotSender } from '../snapshot-sender.ts';
import { Backlog } from './backlog.ts';
import type { RelayParts } from './parts.ts';

/**
 * The limit for the payload bytes of a feed, unless one entry is larger. It starts at `least`, and adapts to the link.
 */
const FEED_BYTES = { least: 2 * 1024, usual: 8 * 1024, most: 256 * 1024 };
/** Time in ms that a feed should take on its link. Grants and confirmations wait behind it. */
const FEED_TARGET_MS = 300;
/** After this many ms without a large feed, a raised limit is reset, because others may share the link by then. */
const STALE_MS = 5_000;
/** Maximum number of feeds of each {@link FeedQueue} in one tick. A relay whose ticks come late thus sends fewer, and keeps its time for leases. */
const FEEDS_PER_TICK = 20;
/** Payload bytes of all feeds in one tick. */
const BYTES_PER_TICK = 2 * 1024 * 1024;
/** Maximum number of feeds in one tick for which no agent has asked. */
const UNASKED_PER_TICK = 12;
/**
 * With more agents than this, no unasked feeds are sent. A round of them would bring the entries little sooner than the
 * heartbeats do.
 */
const UNASKED_AGENTS_MAX = 200;
/** Maximum number of agents that get a snapshot at the same time. */
const SNAPSHOTS_MAX = 16;
/** Minimum time in ms between two encodings of the whole state, however often agents ask. */
const ENCODE_MS = 1_000;
/** Time in ms after an agent's proposal during which it gets new entries immediately. */
const PROPOSAL_MS = 250;
/**
 * Time in ms for which an agent may lack the entries that its grant needs, before a snapshot may replace them. On a
 * slow link, sending the snapshot would make the lease expire.
 */
const REPLAY_MAX_MS = 10_000;

/** What a relay tracks about the feeds to one agent. */
interface AgentFeed {
  /** The last index that the agent has applied, and the last that was `sent` to it. */
  applied: LogIndex;
  sent: LogIndex;
  heardMs: number;
  /** A request on the agent waits for this index. Until `awaitedUntilMs`, it waits for every new entry. */
  awaited: LogIndex;
  awaitedUntilMs: number;
  /** The index that its lease needs, and since when it has lacked such an index. */
  granted: LogIndex;
  lacksSinceMs: number;
  /** The index up to which it should get the log without hurry: what was committed at its last heartbeat. */
  due: LogIndex;
  /** The size limit of its next feed. */
  limitBytes: number;
  /** When a feed last arrived that was large enough to raise the limit above the usual one. */
  largeMs: number;
  /** The entries in flight. */
  flight: { readonly bytes: number; readonly sinceMs: number } | undefined;
  /**
   * The shortest time in ms until entries were acknowledged. That is the link's latency, and is left out when its speed
   * is measured.
   */
  quickestMs: number;
}

/** A queue of agents that need a feed for the same reason, in the order in which they have asked. */
interface FeedQueue {
  readonly ids: Set<NodeId>;
  /** The feeds that this tick has left for them. */
  left: number;
  needs(feed: AgentFeed): boolean;
}

function newFeed(applied: LogIndex): AgentFeed {
  const link = { limitBytes: FEED_BYTES.least, largeMs: 0, flight: undefined, quickestMs: Number.POSITIVE_INFINITY };
  const needs = { awaited: 0, awaitedUntilMs: 0, granted: 0, lacksSinceMs: 0, due: 0 };
  return { applied, sent: applied, heardMs: 0, ...needs, ...link };
}

/**
 * Adapts the size limit of the next feed to the speed at which the last feed arrived. The limit grows to at most twice
 * the size of that feed.
 */
function adaptFeedSize(feed: AgentFeed, nowMs: number): void {
  if (feed.flight === undefined) return;
  const { bytes, sinceMs } = feed.flight;
  feed.flight = undefined;
  if (2 * bytes > FEED_BYTES.usual) feed.largeMs = nowMs;
  feed.quickestMs = Math.min(feed.quickestMs, nowMs - sinceMs);
  const tookMs = Math.max(1, nowMs - sinceMs - feed.quickestMs);
  const fittingBytes = Math.min(
    (bytes * FEED_TARGET_MS) / tookMs,
    Math.max(feed.limitBytes, 2 * bytes),
    FEED_BYTES.most,
  );
  // The time of a small feed says little about speed, so only late feeds keep the limit below the usual one.
  const floor = Math.min(FEED_BYTES.usual, feed.limitBytes * (tookMs > FEED_TARGET_MS ? 0.5 : 2));
  feed.limitBytes = Math.max(FEED_BYTES.least, floor, fittingBytes);
}

/** The feeds of one relay. Times are monotonic, in ms. */
export class Feeds {
  readonly #parts: RelayParts;
  /** The agent that has waited longest comes first. */
  readonly #feeds = new Map<NodeId, AgentFeed>();
  /** A grant, a read or a proposal waits for the entries of these agents. */
  readonly #urgent: FeedQueue = {
    ids: new Set(),
    left: FEEDS_PER_TICK,
    needs: ({ sent, awaited, awaitedUntilMs }) => sent < awaited || this.#nowMs < awaitedUntilMs,
  };
  /** The agents that should get entries, although nothing waits for them. */
  readonly #routine: FeedQueue = { ids: new Set(), left: FEEDS_PER_TICK, needs: ({ sent, due }) => sent < due };
  readonly #snapshots: SnapshotSender;
  readonly #backlog: Backlog;
  #bytesLeft = BYTES_PER_TICK;
  #nowMs = 0;
  #encodedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RelayParts) {
    this.#parts = parts;
    this.#backlog = new Backlog(parts);
    this.#snapshots = new SnapshotSender({
      send: (to, chunk) => parts.transport.send(to, { ...chunk, isRelayed: true }),
      finished: (to, ok) => {
        if (!ok) this.end(to);
      },
    });
  }

  /** How far an agent has applied the log; undefined unless it uses this relay. */
  appliedBy(id: NodeId): LogIndex | undefined {
    return this.#feeds.get(id)?.applied;
  }

  /** For each agent, the index after which it needs the log. */
  needs(): LogIndex[] {
    return [...this.#feeds.values()].map(({ sent }) => sent);
  }

  /** Handles an agent's report of how far it has applied the log, which also acknowledges its last feed. */
  subscribe(from: NodeId, { applied, wants }: SubscribeMessage): void {
    const feed = this.#feeds.get(from) ?? newFeed(applied);
    this.#feeds.set(from, feed);
    feed.applied = applied;
    feed.heardMs = this.#nowMs;
    if (applied >= feed.sent) adaptFeedSize(feed, this.#nowMs);
    if (applied > feed.sent || (wants === 'again' && !this.#snapshots.has(from))) feed.sent = applied;
    for (const line of [this.#urgent, this.#routine]) if (line.needs(feed)) line.ids.add(from);
  }

  /** Stops feeding an agent. */
  end(id: NodeId): void {
    this.#feeds.delete(id);
    this.#snapshots.cancel(id);
  }

  acknowledged(from: NodeId, { index, next }: SnapshotAck): void {
    this.#snapshots.acknowledged(from, index, next, this.#nowMs);
  }

  /**
   * Queues an agent for an urgent feed up to `index`. Without `index`, the agent waits for its proposal, and gets all
   * new entries for a short time.
   */
  sendNow(id: NodeId, index?: LogIndex): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    if (index === undefined) feed.awaitedUntilMs = this.#nowMs + PROPOSAL_MS;
    else feed.awaited = Math.max(feed.awaited, index);
    if (this.#urgent.needs(feed)) this.#urgent.ids.add(id);
  }

  /** An agent has got a grant that counts from `index` on. */
  granted(id: NodeId, index: LogIndex): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    if (feed.applied >= feed.granted) feed.lacksSinceMs = this.#nowMs;
    feed.granted = index;
    this.sendNow(id, index);
  }

  /** An agent should get the log up to `index`, but nothing waits for that. */
  offer(id: NodeId, index: LogIndex): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    feed.due = Math.max(feed.due, index);
    if (this.#routine.needs(feed)) this.#routine.ids.add(id);
  }

  /**
   * Sends an empty feed, from which an agent can tell that a feed was lost. Sending the entries again after a timeout
   * would clog a slow link.
   */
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
    this.#bytesLeft = BYTES_PER_TICK;
    this.#urgent.left = FEEDS_PER_TICK;
    this.#routine.left = FEEDS_PER_TICK;
    this.flush();
    let unaskedLeft = this.#feeds.size > UNASKED_AGENTS_MAX ? 0 : UNASKED_PER_TICK;
    for (const [id, feed] of this.#feeds) {
      if (nowMs - feed.heardMs > 2 * CONTROL_OPTIONS.lostAfterMs) this.end(id);
      else if (unaskedLeft > 0 && this.#send(id, feed)) unaskedLeft--;
    }
  }

  /** Sends the entries for which agents have asked. */
  flush(): void {
    this.#serve(this.#urgent);
    this.#serve(this.#routine);
  }

  #serve(line: FeedQueue): void {
    if (line.ids.size === 0) return;
    for (const id of line.ids) {
      if (line.left <= 0 || this.#bytesLeft <= 0) return;
      const feed = this.#feeds.get(id);
      // An agent with a feed in flight leaves the queue. Its acknowledgement queues it again.
      if (feed !== undefined && line.needs(feed) && feed.applied >= feed.sent) {
        if (!this.#send(id, feed)) continue;
        line.left--;
      }
      line.ids.delete(id);
    }
  }

  /**
   * Sends an agent its next entries, or a snapshot if they are compacted or long overdue. Returns whether anything was
   * sent.
   */
  #send(id: NodeId, feed: AgentFeed): boolean {
    const { transport, consensus } = this.#parts;
    const after = feed.sent;
    if (feed.applied < after || after >= consensus.applied.index || this.#bytesLeft <= 0) return false;
    const isOverdue = after < feed.granted && this.#nowMs - feed.lacksSinceMs > REPLAY_MAX_MS;
    const skipped = isOverdue ? this.#backlog.snapshotThreshold(this.#nowMs) : 0;
    if (after < skipped && this.#sendSnapshot(id, feed, skipped)) return true;
    if (this.#nowMs - feed.largeMs > STALE_MS) feed.limitBytes = Math.min(feed.limitBytes, FEED_BYTES.usual);
    const entries = consensus.appliedAfter(after, feed.limitBytes);
    if (entries === undefined) return this.#sendSnapshot(id, feed, 0);
    feed.flight = { bytes: entriesSize(entries), sinceMs: this.#nowMs };
    this.#bytesLeft -= feed.flight.bytes;
    transport.send(id, { type: 'feed', term: consensus.node.term, after, entries });
    feed.sent += entries.length;
    // Move the agent to the end of the order.
    this.#feeds.delete(id);
    this.#feeds.set(id, feed);
    return true;
  }

  /**
   * Starts a snapshot at `leastIndex` or later, and reuses a recent encoding if there is one. False if it must wait.
   */
  #sendSnapshot(to: NodeId, feed: AgentFeed, leastIndex: LogIndex): boolean {
    if (this.#snapshots.size >= SNAPSHOTS_MAX) return false;
    const { applied, node } = this.#parts.consensus;
    const shared = this.#snapshots.share(to, Math.max(leastIndex, node.firstIndex - 1), this.#nowMs);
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
