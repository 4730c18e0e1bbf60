/**
 * Decides which peers this host talks to, which of them may lead, and which use a relay.
 *
 * An "introduction" is another host's list of the members, as of a log index. The peers are the members in this host's
 * state, and those of an introduction while that is newer than the state.
 */

import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isGuarded } from '../machine/user/guarded.ts';
import type { TransportPort } from '../ports/transport.ts';
import type { ConfState, LogIndex, NodeId } from '../raft/types.ts';
import type { MembersMessage, PeerAddress } from '../wire/peer-message.ts';
import type { LoopOptions } from './options.ts';
import { type Introduced, mayLead, membersOf, peersOf } from './peers.ts';
import { DIRECT, type Topology, topologyOf } from './relay/topology.ts';

/**
 * How long an introduction is valid, in ms, unless the state catches up earlier. Longer than a snapshot takes to
 * arrive, but not forever, in case the index in it was wrong.
 */
const INTRODUCTION_MS = 600_000;
/** Minimum time in ms between two rounds of {@link Introductions.askAround}. */
const ASK_MS = 1_000;

/** A cache of the peers that may lead, with the state that it is valid for. Every message needs this check. */
interface MayLeadCache {
  readonly state: ClusterState;
  readonly version: number;
  readonly conf: ConfState;
  readonly ids: Set<NodeId>;
}

/** The peers of one host. */
export class Introductions {
  readonly #options: Pick<LoopOptions, 'hostId' | 'bootstrapPeers' | 'directHosts'>;
  readonly #transport: TransportPort;
  readonly #conf: () => ConfState;
  /** The peers, and the ids of the hosts that may lead, as last computed. */
  #lastPeers: { readonly peers: readonly PeerAddress[]; readonly leaders: string | undefined } | undefined;
  /** Which agents use a relay, and which hosts are relays. */
  #topology: Topology = DIRECT;
  /** The argument of the last call of `dial`. */
  #dialled: readonly NodeId[] | undefined;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** The input from which the peers were last computed. */
  #lastInputs: readonly unknown[] = [];
  /** Members introduced by another host, as of an index that this host may not have reached. */
  #introduced: Introduced | null = null;
  #introducedAtMs = 0;
  #mayLeadCache: MayLeadCache | undefined;

  constructor(
    options: Pick<LoopOptions, 'hostId' | 'bootstrapPeers' | 'directHosts'>,
    transport: TransportPort,
    conf: () => ConfState,
  ) {
    this.#conf = conf;
    this.#options = options;
    this.#transport = transport;
  }

  /** Who uses a relay, as of the last {@link update}. A change replaces the object. */
  get topology(): Topology {
    return this.#topology;
  }

  /** In a large cluster: the relays that an agent connects to, or the agents that a server connects to. */
  dial(ids: readonly NodeId[]): void {
    const before = this.#dialled;
    this.#dialled = ids;
    if (!same(before, ids)) this.#setPeers();
  }

  #setPeers(): void {
    const peers = this.#lastPeers?.peers ?? [];
    const { relayed, relays } = this.#topology;
    // A host without a relay connects to all other such hosts, and answers whoever connects to it. An agent behind a
    // relay connects only to relays.
    const answers = !relayed.has(this.#options.hostId);
    const direct = answers ? peers.map(({ id }) => id).filter((id) => !relayed.has(id)) : [];
    const only = new Set([...direct, ...(this.#dialled ?? relays)]);
    this.#transport.setPeers(peers, relayed.size === 0 ? undefined : { only, answers });
  }

  /**
   * Updates the topology, and returns whether it has changed. An introduction that is newer than the state decides
   * whether this host itself uses a relay.
   */
  #updateTopology(state: ClusterState): boolean {
    const { hostId, directHosts } = this.#options;
    const before = this.#topology;
    const newer = this.#newerIntroduction(state);
    let next = topologyOf(state, this.#conf(), directHosts);
    if (newer?.isRelayed) next = { relayed: new Set([hostId]), relays: newer.members.map(({ id }) => id) };
    else if (newer !== null && next.relayed.has(hostId)) {
      next = { ...next, relayed: new Set([...next.relayed].filter((id) => id !== hostId)) };
    }
    if (same(next.relays, before.relays) && same([...next.relayed], [...before.relayed])) return false;
    if (next.relayed.has(hostId) !== before.relayed.has(hostId)) this.#dialled = undefined;
    this.#topology = next;
    return true;
  }

  /** Whether a peer may act as leader or candidate, by the state or by a later introduction. */
  mayLead(state: ClusterState, id: NodeId): boolean {
    const introduced = this.#newerIntroduction(state);
    if (introduced !== null) return introduced.leaders?.includes(id) ?? true;
    const conf = this.#conf();
    if (
      this.#mayLeadCache?.state !== state ||
      this.#mayLeadCache.version !== state.version ||
      this.#mayLeadCache.conf !== conf
    )
      this.#mayLeadCache = { state, version: state.version, conf, ids: new Set() };
    const { ids } = this.#mayLeadCache;
    if (ids.has(id)) return true;
    if (!mayLead(state, conf, id)) return false;
    ids.add(id);
    return true;
  }

  /**
   * Whether this host still needs the vote of a peer that an introduction lists as an agent. This host's log may have
   * the entry that changes the voters, without knowing that it is committed. Only an election under the former voters
   * can then tell it so. If its log (`lastIndex`) is shorter than the introduction's index, it cannot win one anyway.
   */
  needsVoteOf(state: ClusterState, id: NodeId, lastIndex: LogIndex): boolean {
    return lastIndex >= (this.#newerIntroduction(state)?.index ?? 0) && mayLead(state, this.#conf(), id);
  }

  /**
   * Sends this host's members to the hosts that may lead. A receiver answers with its own list if its state is newer
   * and names other hosts that may lead.
   */
  askAround(state: ClusterState, nowMs: number): void {
    if (nowMs - this.#askedAtMs < ASK_MS) return;
    this.#askedAtMs = nowMs;
    for (const id of this.#possibleLeaders(state) ?? []) if (id !== this.#options.hostId) this.introduce(state, id);
  }

  /** Returns the introduction, if it is newer than the state. */
  #newerIntroduction(state: ClusterState): Introduced | null {
    return this.#introduced !== null && this.#introduced.index > state.index ? this.#introduced : null;
  }

  /**
   * Returns the hosts that may lead. Undefined if all may, because the cluster has no users, keys or secrets to
   * protect.
   */
  #possibleLeaders(state: ClusterState): NodeId[] | undefined {
    if (!isGuarded(state)) return undefined;
    return [...state.hosts()].map(({ id }) => id).filter((id) => mayLead(state, this.#conf(), id));
  }

  /** Handles an introduction by another host. It counts only if that host may lead. */
  received(state: ClusterState, from: NodeId, message: MembersMessage, nowMs: number): void {
    const { index, leaders } = message;
    if (index < state.index && leaders !== undefined && leaders.join() !== this.#possibleLeaders(state)?.join()) {
      this.introduce(state, from);
    }
    // A host may correct its own introduction, whose index may have been wrong, even if that introduction lists it as
    // an agent.
    const corrects = this.#introduced?.from === from && this.#introduced.index > index;
    if (!mayLead(state, this.#conf(), from) || !(corrects || this.mayLead(state, from))) return;
    const previous = corrects ? null : this.#introduced;
    if (index <= Math.max(state.index, previous?.index ?? 0)) return;
    this.#introduced = { ...message, from };
    this.#introducedAtMs = nowMs;
    this.update(state);
  }

  /** Drops an introduction that has expired. */
  tick(state: ClusterState, nowMs: number): void {
    if (this.#introduced === null || nowMs - this.#introducedAtMs <= INTRODUCTION_MS) return;
    this.#introduced = null;
    this.update(state);
  }

  /** Passes the peers to the transport, if they have changed. */
  update(state: ClusterState): void {
    const { hostId, bootstrapPeers } = this.#options;
    const conf = this.#conf();
    if (this.#introduced !== null && !mayLead(state, conf, this.#introduced.from)) this.#introduced = null;
    const inputs = [
      state,
      state.membersVersion,
      conf,
      isGuarded(state),
      state.cluster?.commandFormat,
      this.#newerIntroduction(state),
    ];
    if (inputs.every((part, at) => part === this.#lastInputs[at])) return;
    this.#lastInputs = inputs;
    const peers = peersOf(state, conf, hostId, bootstrapPeers, this.#introduced);
    const computed = { peers, leaders: this.#possibleLeaders(state)?.join() };
    if (!this.#updateTopology(state) && same(computed, this.#lastPeers)) return;
    this.#lastPeers = computed;
    this.#setPeers();
    const { relayed } = this.#topology;
    for (const { id } of peers) if (!relayed.has(id)) this.greet(state, id);
  }

  /**
   * Introduces the members to a peer that has not asked. An agent behind a relay does not, because its state is never
   * the newer one.
   */
  greet(state: ClusterState, to: NodeId): void {
    if (!this.#topology.relayed.has(this.#options.hostId)) this.introduce(state, to);
  }

  /** Sends the members to a peer, in case its state is older. */
  introduce(state: ClusterState, to: NodeId): void {
    if (state.hostCount === 0) return;
    const { relayed, relays } = this.#topology;
    const isRelayed = relayed.has(to);
    const hosts = isRelayed ? relays.flatMap((id) => state.host(id) ?? []) : state.hosts();
    const members = membersOf(state, this.#conf(), hosts);
    const leaders = this.#possibleLeaders(state);
    this.#transport.send(to, {
      type: 'members',
      index: state.index,
      members,
      ...(leaders === undefined ? {} : { leaders }),
      ...(isRelayed ? { isRelayed } : {}),
    });
  }
}
