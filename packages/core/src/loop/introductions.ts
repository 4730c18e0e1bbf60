/**
 * Decides which peers this host talks to: the members in its state, and members that others have introduced while the
 * state is older. In the same way it decides which of them may lead.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { isGuarded } from '../machine/user/guarded.ts';
import type { TransportPort } from '../ports/transport.ts';
import type { ConfState, NodeId } from '../raft/types.ts';
import type { MembersMessage } from '../wire/peer-message.ts';
import type { LoopOptions } from './options.ts';
import { type Introduced, mayLead, membersOf, peersOf } from './peers.ts';

/**
 * How long an introduction is valid, in ms, unless the state catches up earlier. Longer than a snapshot takes to
 * arrive, but not forever, in case the index in it was wrong.
 */
const INTRODUCTION_MS = 600_000;
/** Least time in ms between two rounds of {@link Introductions.askAround}. */
const ASK_MS = 1_000;

/** The peers of one host. */
export class Introductions {
  readonly #options: Pick<LoopOptions, 'hostId' | 'bootstrapPeers'>;
  readonly #transport: TransportPort;
  readonly #conf: () => ConfState;
  #key = '';
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** The input from which the peers were last computed. */
  #from: readonly unknown[] = [];
  /** Members introduced by another host, as of an index that this host may not have reached. */
  #introduced: Introduced | null = null;
  #introducedAtMs = 0;

  constructor(
    options: Pick<LoopOptions, 'hostId' | 'bootstrapPeers'>,
    transport: TransportPort,
    conf: () => ConfState,
  ) {
    this.#conf = conf;
    this.#options = options;
    this.#transport = transport;
  }

  /** Whether a peer may act as leader or candidate, by the state or by a later introduction. */
  mayLead(state: ClusterState, id: NodeId): boolean {
    const introduced = this.#ahead(state);
    return introduced === null ? mayLead(state, this.#conf(), id) : (introduced.leaders?.includes(id) ?? true);
  }

  /** Tells the hosts that may lead what this host knows. They answer if they know better. */
  askAround(state: ClusterState, nowMs: number): void {
    if (nowMs - this.#askedAtMs < ASK_MS) return;
    this.#askedAtMs = nowMs;
    for (const id of this.#leaders(state) ?? []) if (id !== this.#options.hostId) this.introduce(state, id);
  }

  #ahead(state: ClusterState): Introduced | null {
    return this.#introduced !== null && this.#introduced.index > state.index ? this.#introduced : null;
  }

  #leaders(state: ClusterState): NodeId[] | undefined {
    if (!isGuarded(state)) return undefined;
    return [...state.hosts()].map(({ id }) => id).filter((id) => mayLead(state, this.#conf(), id));
  }

  /** Handles an introduction by another host. It counts only if that host may lead. */
  told(state: ClusterState, from: NodeId, message: MembersMessage, nowMs: number): void {
    const { index, leaders } = message;
    if (index < state.index && leaders !== undefined && leaders.join() !== this.#leaders(state)?.join()) {
      this.introduce(state, from);
    }
    if (!mayLead(state, this.#conf(), from) || !this.mayLead(state, from)) return;
    // A host may correct its own introduction, whose index may have been wrong.
    const known = this.#introduced?.from === from && this.#introduced.index > index ? null : this.#introduced;
    if (index <= Math.max(state.index, known?.index ?? 0)) return;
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
    const from = [state, state.hostsVersion, conf, isGuarded(state), this.#ahead(state)];
    if (from.every((part, at) => part === this.#from[at])) return;
    this.#from = from;
    const peers = peersOf(state, conf, hostId, bootstrapPeers, this.#introduced);
    const key = JSON.stringify([peers, this.#leaders(state)]);
    if (key === this.#key) return;
    this.#key = key;
    this.#transport.setPeers(peers);
    for (const peer of peers) this.introduce(state, peer.id);
  }

  /** Sends the members to a peer, in case its state is older. */
  introduce(state: ClusterState, to: NodeId): void {
    if (state.hostCount === 0) return;
    const [members, leaders] = [membersOf(state, this.#conf()), this.#leaders(state)];
    this.#transport.send(to, {
      type: 'members',
      index: state.index,
      members,
      ...(leaders === undefined ? {} : { leaders }),
    });
  }
}
