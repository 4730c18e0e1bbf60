/**
 * In a large cluster, agents use a server as their relay, and not the leader (`docs/internals/decisions/relays.md`).
 * This file routes the messages of the three roles that a host may have: agent, relay and leader. In a small cluster it
 * does nothing.
 *
 * An "introduction" is a list of the members that one host sends to another. "Renewals" and "grants" are the requests
 * for a host's lease and the leader's answers. An agent is "stranded" if it reaches no relay.
 */

import { NONE } from '../../base/none.ts';
import { memo } from '../../machine/state/memo.ts';
import type { LogIndex, MsgProp, NodeId } from '../../raft/types.ts';
import type { AgentReport, GrantsMessage, PeerMessage, RelayMessage } from '../../wire/peer-message.ts';
import type { Introductions } from '../introductions.ts';
import { RelayClient, SPARE_MS } from './client.ts';
import { Feeds } from './feeds.ts';
import { Gathering } from './gathering.ts';
import { Intake } from './intake.ts';
import type { RelayParts } from './parts.ts';
import { DIRECT, type Topology } from './topology.ts';

/** Time in ms between two introductions to an agent that does not know yet that it should use a relay. */
const INVITE_MS = 1_000;
/** How many extra agents the leader, or a stranded agent, dials at a time, and for how long in ms. */
const EXTRA_DIALS = { byLeader: 32, byAgent: 4, ms: 3_000 };

const idsWithAddress = memo((state) =>
  [...state.hosts()].filter(({ addresses }) => addresses.length > 0).map(({ id }) => id),
);

/** The relaying of one host. */
export class Relays {
  /** Set while this host uses a relay. */
  client: RelayClient | undefined;
  /** Set while this host leads a large cluster. It queues the changes of users while the agents lag. */
  intake: Intake | undefined;
  readonly #parts: RelayParts;
  readonly #introductions: Introductions;
  /** Passes the log on to the agents of this relay. */
  readonly #feeds: Feeds;
  /** Batches the heartbeats, renewals and reads of those agents for the leader. */
  readonly #gathering: Gathering;
  readonly #connected = new Set<NodeId>();
  /** When each connected agent last showed that it uses relays. */
  readonly #subscribedMs = new Map<NodeId, number>();
  /** On the leader: the relay that has brought each agent's last renewal, and the grants for each relay. */
  readonly #relayByAgent = new Map<NodeId, NodeId>();
  #grants = new Map<NodeId, GrantsMessage['grants'][number][]>();
  /**
   * Hosts that treat this agent as a voter or a relay, and when each last asked. The agent must dial them to answer.
   */
  readonly #askedMs = new Map<NodeId, number>();
  #topology: Topology = DIRECT;
  #nowMs = 0;
  #nextInviteMs = 0;
  #nextDialMs = 0;
  #dialledAgents: readonly NodeId[] = [];

  constructor(parts: RelayParts, introductions: Introductions) {
    this.#parts = parts;
    this.#introductions = introductions;
    this.#feeds = new Feeds(parts);
    this.#gathering = new Gathering(parts, this.#feeds);
  }

  /** For each agent of this relay, the index after which it needs the log. */
  needs(): LogIndex[] {
    return this.#feeds.needs();
  }

  /** Whether a host uses this one as its relay. Undefined if it needs no relay. */
  isRelayOf(id: NodeId): boolean | undefined {
    return this.#topology.relayed.has(id) ? this.#feeds.appliedBy(id) !== undefined : undefined;
  }

  /** The stream to a peer has opened or broken. */
  stream(id: NodeId, isOpen: boolean): void {
    if (isOpen) this.#connected.add(id);
    else {
      this.#connected.delete(id);
      this.#subscribedMs.delete(id);
      this.#feeds.end(id);
    }
    this.client?.stream(id, isOpen);
  }

  /** Sees every message that has passed the screening. Returns it if the rest of the loop should handle it. */
  receive(from: NodeId, message: PeerMessage): Exclude<PeerMessage, RelayMessage> | undefined {
    switch (message.type) {
      case 'raft':
        if (message.message.type === 'MsgPreVote' && this.client?.isLost) this.#askedMs.set(from, this.#nowMs);
        return message.message.type === 'MsgProp' ? this.#admitProposal(from, message.message) : message;
      case 'snapshotChunk':
        return message.isRelayed && this.client?.takesPiece(from, message) !== true ? undefined : message;
      case 'snapshotAck':
        this.#feeds.acknowledged(from, message);
        return message;
      case 'leaseRenew':
        if (this.#gathering.renewal(from, message)) return undefined;
        this.#relayByAgent.delete(from);
        return message;
      case 'members':
      case 'resync':
      case 'slowLeader':
      case 'leaseGrant':
        return message;
      default:
        this.#handle(from, message);
        return undefined;
    }
  }

  /** Returns the proposal without the entries that the intake holds back, or undefined if none is left. */
  #admitProposal(from: NodeId, message: MsgProp): Extract<PeerMessage, { type: 'raft' }> | undefined {
    this.#feeds.sendNow(from);
    const { intake } = this;
    if (intake === undefined) return { type: 'raft', message };
    const entries = message.entries.filter(
      (entry) => entry.type === 'normal' && intake.passes([message.from, from], entry.data),
    );
    return entries.length === 0 ? undefined : { type: 'raft', message: { ...message, entries } };
  }

  #handle(from: NodeId, message: RelayMessage): void {
    if (message.type === 'confirm') this.client?.confirmed(from, message);
    else if (message.type === 'feed') this.client?.receiveEntries(from, message);
    else if (message.type === 'reports') this.#handleReports(from, message.reports);
    else if (message.type === 'grants') this.#forwardGrants(message);
    // What remains is a `subscribe` message. A sender that should use no relay gets the members. Otherwise a server
    // records the subscription, and an agent only answers heartbeats.
    else if (!this.#topology.relayed.has(from)) this.#introductions.greet(this.#parts.state(), from);
    else if (this.client === undefined) {
      this.#subscribedMs.set(from, this.#nowMs);
      if (message.wants === 'nothing') this.#feeds.end(from);
      else {
        this.#feeds.subscribe(from, message);
        this.#gathering.subscribe(from, message);
      }
    } else if (message.beat > 0 && !this.client.isLost) {
      // Introduce the current members to the sender. All the servers that it knows may have become agents, and it
      // trusts nobody else.
      this.#askedMs.set(from, this.#nowMs);
      this.#introductions.introduce(this.#parts.state(), from);
    }
  }

  /** Sends a renewal or a grant, through a relay where there is one. */
  send(to: NodeId, message: PeerMessage): void {
    const via = this.#relayByAgent.get(to);
    if (message.type === 'leaseGrant' && via !== undefined) {
      const grants = this.#grants.get(via) ?? [];
      grants.push({ to, grant: message });
      this.#grants.set(via, grants);
    } else this.#parts.transport.send(message.type === 'leaseRenew' ? (this.client?.choice.relay ?? to) : to, message);
  }

  /** `leader` is `NONE` unless this host hears from the leader. */
  tick(nowMs: number, leader: NodeId): void {
    this.#nowMs = nowMs;
    this.client?.tick(nowMs);
    this.#feeds.tick(nowMs);
    const reports = this.#gathering.takeReports(nowMs);
    if (reports !== undefined && leader !== NONE) this.#deliver(leader, { type: 'reports', reports });
    // A former leader must not forward the proposals of others as its own.
    if (this.#topology === DIRECT || this.#parts.consensus.node.role !== 'leader') this.intake = undefined;
    this.intake?.tick(nowMs);
    if (this.#topology === DIRECT) return;
    if (this.client === undefined && nowMs >= this.#nextInviteMs) this.#invite();
    if (nowMs >= this.#nextDialMs) this.#dialAgents();
  }

  /** Adopts a new topology, and does the work that is due. Call this at the start of each flush of the host's loop. */
  run(leader: NodeId): void {
    // Before the first tick, no timeout can begin.
    if (this.#introductions.topology !== this.#topology && this.#nowMs > 0) this.#adoptTopology(leader);
    this.#gathering.run();
    if (this.client === undefined) return;
    this.client.run();
    const { linked } = this.client.choice;
    this.#introductions.dial(
      this.#dialledAgents.length + this.#askedMs.size === 0
        ? linked
        : [...linked, ...this.#dialledAgents, ...this.#askedMs.keys()],
    );
  }

  /** Sends the batched grants and log entries. Call this at the end of each flush of the host's loop. */
  flush(): void {
    if (this.#grants.size > 0) {
      for (const [relay, grants] of this.#grants) this.#deliver(relay, { type: 'grants', grants });
      // After `clear`, V8 would keep all these grants until a full collection.
      this.#grants = new Map();
    }
    this.#feeds.flush();
    if (this.#topology !== DIRECT && this.#parts.consensus.isLeader)
      this.intake ??= new Intake(this.#parts, this.#nowMs);
  }

  #adoptTopology(leader: NodeId): void {
    const { hostId, consensus } = this.#parts;
    this.#topology = this.#introductions.topology;
    const { relayed, relays } = this.#topology;
    consensus.node.setRelayed(relayed);
    this.#nextInviteMs = 0;
    for (const byAgent of [this.#subscribedMs, this.#relayByAgent]) {
      for (const id of byAgent.keys()) if (!relayed.has(id)) byAgent.delete(id);
    }
    if (!relayed.has(hostId)) this.client = undefined;
    else this.client ??= new RelayClient(this.#parts, this.#connected, leader, this.#nowMs);
    this.client?.setRelays(relays);
  }

  /** On the leader: the last entry that most agents have applied. */
  get appliedByMost(): LogIndex {
    return this.intake?.window.appliedByMost ?? Number.POSITIVE_INFINITY;
  }

  /** Sends a message, or handles it locally, because the leader can be a relay too. */
  #deliver(to: NodeId, message: RelayMessage): void {
    if (to === this.#parts.hostId) this.#handle(to, message);
    else this.#parts.transport.send(to, message);
  }

  /** On the leader: handles what a relay has gathered from its agents. */
  #handleReports(relay: NodeId, reports: readonly AgentReport[]): void {
    if (!this.#parts.consensus.isLeader) return;
    for (const { id, applied, renewal } of reports) {
      // The leader must hear all other hosts itself, since it counts on them as voters.
      if (this.#topology.relayed.has(id)) {
        this.#parts.heard(id, applied);
        this.intake?.window.reported(id, applied, this.#parts.consensus.node.committed);
      }
      if (renewal === undefined || id === this.#parts.hostId) continue;
      this.#relayByAgent.set(id, relay);
      this.#parts.renewal(id, renewal);
    }
  }

  #forwardGrants({ grants }: GrantsMessage): void {
    for (const { to, grant } of grants) {
      this.#parts.transport.send(to, grant);
      this.#feeds.granted(to, grant.index);
    }
  }

  /** Introduces the relays to connected agents that have not subscribed lately. */
  #invite(): void {
    this.#nextInviteMs = this.#nowMs + INVITE_MS;
    for (const id of this.#connected) {
      const isSilent = this.#nowMs - (this.#subscribedMs.get(id) ?? Number.NEGATIVE_INFINITY) > 2 * SPARE_MS;
      if (isSilent && this.#topology.relayed.has(id)) this.#introductions.introduce(this.#parts.state(), id);
    }
  }

  /**
   * Chooses the next agents to dial. The leader dials unreachable agents, because the servers may have new addresses.
   * An agent that reaches no server dials other agents, because one of them may have recovered the cluster.
   */
  #dialAgents(): void {
    this.#nextDialMs = this.#nowMs + EXTRA_DIALS.ms;
    const { hostId, consensus } = this.#parts;
    const { relayed, relays } = this.#topology;
    for (const [id, atMs] of this.#askedMs) if (this.#nowMs - atMs > 2 * SPARE_MS) this.#askedMs.delete(id);
    const isStranded = this.client?.isLost === true && !relays.some((id) => this.#connected.has(id));
    const state = this.#parts.state();
    const agents = isStranded || consensus.isLeader ? idsWithAddress(state) : [];
    const wanted = agents.filter((id) => relayed.has(id) && (isStranded || state.hostIds('unreachable').has(id)));
    const last = this.#dialledAgents.at(-1) ?? hostId;
    const roundRobin = [...wanted.filter((id) => id > last), ...wanted.filter((id) => id <= last)];
    this.#dialledAgents = roundRobin.slice(0, isStranded ? EXTRA_DIALS.byAgent : EXTRA_DIALS.byLeader);
    if (this.client === undefined) this.#introductions.dial(this.#dialledAgents);
  }
}
