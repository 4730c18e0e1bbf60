/**
 * Computes which other hosts this host talks to, and tracks when each was last heard from.
 *
 * A `ConfState` is Raft's configuration. While the voters change, it has two "halves", the new `voters` and the old
 * `votersOutgoing`, and a quorum needs a majority of each.
 */
import type { ClusterState } from '../machine/state/state.ts';
import { isConfined } from '../machine/user/guarded.ts';
import type { Host } from '../model/host/host.ts';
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
  /** Set if this host uses a relay. `members` then has only the relays. */
  readonly isRelayed?: true;
}

function isVoter({ voters, votersOutgoing }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id);
}

/**
 * Whether the others have stopped talking to a removed host. Its record may stay much longer, until its lease has
 * ended. A compromised voter is cut off even before it has lost its vote, unless the others need it to commit that
 * change.
 */
function isCutOff(state: ClusterState, conf: ConfState, id: NodeId): boolean {
  const removed = state.host(id)?.removed;
  if (removed === undefined) return false;
  if (!isVoter(conf, id)) return true;
  const stays = (voter: NodeId): boolean => {
    const host = state.host(voter);
    return host?.reachable === true && host.removed === undefined;
  };
  const hasMajorityWithout = (half: readonly NodeId[]): boolean =>
    !half.includes(id) || half.filter(stays).length * 2 > half.length;
  return removed === 'compromised' && hasMajorityWithout(conf.voters) && hasMajorityWithout(conf.votersOutgoing);
}

/** Whether a host may act as leader or candidate. A voter that became an agent may, until it has lost its vote. */
export function mayLead(state: ClusterState, conf: ConfState, id: NodeId): boolean {
  return !isConfined(state, id) || (isVoter(conf, id) && !isCutOff(state, conf, id));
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

/** What is known of the messages from one peer. */
interface Heard {
  /** When the last message came. */
  atMs: number;
  /** Since when messages have come without a gap. */
  sinceMs: number;
  /** Whether the stream has broken since the last message. */
  isBroken: boolean;
}

/** When each peer was last heard from, in monotonic ms. */
export class LastHeard {
  readonly #peers = new Map<NodeId, Heard>();
  readonly #gapMs: number;

  /** Silence of more than `gapMs` counts as a gap. */
  constructor(gapMs: number) {
    this.#gapMs = gapMs;
  }

  /** Records a message from `peer`. */
  heard(peer: NodeId, nowMs: number): void {
    const known = this.#peers.get(peer);
    if (known === undefined) {
      this.#peers.set(peer, { atMs: nowMs, sinceMs: nowMs, isBroken: false });
      return;
    }
    if (nowMs - known.atMs > this.#gapMs) known.sinceMs = nowMs;
    known.atMs = nowMs;
    known.isBroken = false;
  }

  /** Records that the stream to `peer` has broken. The peer counts for no quorum until its next message. */
  lost(peer: NodeId): void {
    const known = this.#peers.get(peer);
    if (known !== undefined) known.isBroken = true;
  }

  /** When `peer` was last heard from; null if never. */
  at(peer: NodeId): number | null {
    return this.#peers.get(peer)?.atMs ?? null;
  }

  /** Since when messages from `peer` have come without a gap; null if it was never heard from. */
  since(peer: NodeId): number | null {
    return this.#peers.get(peer)?.sinceMs ?? null;
  }

  /** Whether a quorum of every half of the configuration, including `self`, was heard from since `sinceMs`. */
  quorum(conf: ConfState, self: NodeId, sinceMs: number): boolean {
    return this.#hasMajority(conf.voters, self, sinceMs) && this.#hasMajority(conf.votersOutgoing, self, sinceMs);
  }

  #hasMajority(voters: readonly NodeId[], self: NodeId, sinceMs: number): boolean {
    let alive = 0;
    for (const id of voters) {
      const known = this.#peers.get(id);
      if (id === self || (known !== undefined && !known.isBroken && known.atMs >= sinceMs)) alive++;
    }
    return voters.length === 0 || alive * 2 > voters.length;
  }
}
