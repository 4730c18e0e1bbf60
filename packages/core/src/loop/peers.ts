/** The other hosts, and when they were last heard from. */
import type { ClusterState } from '../machine/state/state.ts';
import { isConfined } from '../machine/user/guarded.ts';
import type { Host } from '../model/host.ts';
import type { PeerAddress } from '../ports/transport.ts';
import type { ConfState, NodeId } from '../raft/types.ts';

/** Members introduced by another host, as of an index of the log. */
export interface Introduced {
  readonly index: number;
  readonly members: readonly PeerAddress[];
  /** The host that has sent them. */
  readonly from: NodeId;
  /** The members that may lead. Absent if all may. */
  readonly leaders?: readonly NodeId[];
  /** Set if this host follows a relay. `members` then has only the relays. */
  readonly isRelayed?: true;
}

function votes({ voters, votersOutgoing }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id);
}

/**
 * Whether nobody talks to a removed host any more. Its record may stay much longer, until its lease has ended. A
 * compromised voter is cut off before it has lost its vote, unless the others need it for that change.
 */
function isCutOff(state: ClusterState, conf: ConfState, id: NodeId): boolean {
  const removed = state.host(id)?.removed;
  if (removed === undefined) return false;
  if (!votes(conf, id)) return true;
  const stays = (voter: NodeId): boolean => {
    const host = state.host(voter);
    return host?.reachable === true && host.removed === undefined;
  };
  const canSpare = (half: readonly NodeId[]): boolean =>
    !half.includes(id) || half.filter(stays).length * 2 > half.length;
  return removed === 'compromised' && canSpare(conf.voters) && canSpare(conf.votersOutgoing);
}

/** Whether a host may act as leader or candidate. A voter that became an agent may, until it has lost its vote. */
export function mayLead(state: ClusterState, conf: ConfState, id: NodeId): boolean {
  return !isConfined(state, id) || (votes(conf, id) && !isCutOff(state, conf, id));
}

/** The members in the state. A host that was lost in a recovery is not a member until it has joined again. */
export function membersOf(state: ClusterState, conf: ConfState, hosts: Iterable<Host> = state.hosts()): PeerAddress[] {
  const members = [...hosts].filter(({ id, membership }) => membership !== 'lost' && !isCutOff(state, conf, id));
  return members.map(({ id, peerId, addresses }) => ({ id, peerId, addresses }));
}

/**
 * The other hosts to talk to: the members in the state or, while the state is empty, those known from the join. Members
 * that were introduced as of an index beyond the state are added.
 */
export function peersOf(
  state: ClusterState,
  conf: ConfState,
  self: NodeId,
  bootstrap: readonly PeerAddress[],
  introduced: Introduced | null,
): PeerAddress[] {
  const known = membersOf(state, conf);
  const peers = new Map((known.length === 0 ? bootstrap : known).map((peer) => [peer.id, peer]));
  if (introduced !== null && introduced.index > state.index) {
    for (const peer of introduced.members) if (!isCutOff(state, conf, peer.id)) peers.set(peer.id, peer);
  }
  peers.delete(self);
  return [...peers.values()];
}

/** When each peer was last heard from, in monotonic ms. */
export class LastHeard {
  readonly #at = new Map<NodeId, number>();
  readonly #since = new Map<NodeId, number>();
  readonly #broken = new Set<NodeId>();

  readonly #gapMs: number;

  /** Silence of more than `gapMs` counts as a gap. */
  constructor(gapMs: number) {
    this.#gapMs = gapMs;
  }

  /** Records a message from `peer`. */
  heard(peer: NodeId, nowMs: number): void {
    const last = this.#at.get(peer);
    if (last === undefined || nowMs - last > this.#gapMs) this.#since.set(peer, nowMs);
    this.#at.set(peer, nowMs);
    this.#broken.delete(peer);
  }

  /** Records that the stream to `peer` has broken. The peer counts for no quorum until its next message. */
  lost(peer: NodeId): void {
    this.#broken.add(peer);
  }

  /** When `peer` was last heard from; null if never. */
  at(peer: NodeId): number | null {
    return this.#at.get(peer) ?? null;
  }

  /** Since when messages from `peer` have come without a gap; null if there was none. */
  since(peer: NodeId): number | null {
    return this.#since.get(peer) ?? null;
  }

  /** Whether a quorum of every half of the configuration, including `self`, was heard from since `sinceMs`. */
  quorum(conf: ConfState, self: NodeId, sinceMs: number): boolean {
    const alive = (id: NodeId): boolean =>
      id === self || (!this.#broken.has(id) && (this.#at.get(id) ?? Number.NEGATIVE_INFINITY) >= sinceMs);
    const half = (voters: readonly NodeId[]): boolean =>
      voters.length === 0 || voters.filter(alive).length * 2 > voters.length;
    return half(conf.voters) && half(conf.votersOutgoing);
  }
}
