/**
 * The state of a node as plain data: everything that determines its behaviour except its options, its storage, future
 * random numbers and work that it has handed out. Two nodes with equal images and equal storages answer every input in
 * the same way, so a model checker can treat them as one state.
 */
import type { LogImage } from './log.ts';
import type { NodeState } from './node-state.ts';
import type { ReadsImage } from './read-queue.ts';
import type { Handed } from './ready.ts';
import type { ProgressImage } from './tracker/progress.ts';
import type { ConfState, HardState, LogIndex, Message, NodeId, ReadState, Role, SoftState, Term } from './types.ts';

/** The state of a node. Lists of members are sorted by id. */
export interface NodeImage {
  readonly id: NodeId;
  readonly term: Term;
  readonly vote: NodeId;
  readonly role: Role;
  readonly leader: NodeId;
  readonly leadTransferee: NodeId;
  readonly leaseForfeited: boolean;
  readonly pendingConfIndex: LogIndex;
  readonly uncommittedBytes: number;
  readonly electionElapsed: number;
  readonly heartbeatElapsed: number;
  readonly randomizedElectionTimeout: number;
  /** With lease-based reads: ticks for which it will not vote for a new leader. */
  readonly promisedTicks: number;
  readonly config: ConfState;
  readonly log: LogImage;
  readonly progress: readonly ProgressImage[];
  readonly votes: readonly { readonly id: NodeId; readonly granted: boolean }[];
  readonly reads: ReadsImage;
  readonly readStates: readonly ReadState[];
  readonly messages: readonly Message[];
  readonly messagesAfterAppend: readonly Message[];
  readonly handed: { readonly soft: SoftState; readonly hard: HardState };
  /** With lease-based reads: for each follower, the age in ticks of the last heartbeat that it has answered. */
  readonly leaseAges: readonly { readonly id: NodeId; readonly ticks: number }[];
  /** With lease-based reads: the clock value sent in heartbeats. Zero otherwise. */
  readonly clock: number;
}

/** Captures the state of a node. */
export function imageOf(r: NodeState, handed: Handed): NodeImage {
  const byId = (a: { readonly id: NodeId }, b: { readonly id: NodeId }): number => a.id - b.id;
  const { id, term, vote, role, leader, leadTransferee, leaseForfeited, pendingConfIndex, uncommittedBytes } = r;
  const { electionElapsed, heartbeatElapsed, randomizedElectionTimeout, clock } = r;
  const leased = r.config.readOnlyOption === 'leaseBased';
  const reads = r.reads.image();
  return {
    id,
    term,
    vote,
    role,
    leader,
    leadTransferee,
    leaseForfeited,
    pendingConfIndex,
    uncommittedBytes,
    electionElapsed,
    heartbeatElapsed,
    randomizedElectionTimeout,
    promisedTicks: Math.max(r.promisedUntil - clock, 0),
    config: r.tracker.confState(),
    log: r.log.image(),
    progress: [...r.tracker.progress].map(([peer, progress]) => progress.image(peer)).sort(byId),
    votes: [...r.tracker.votes].map(([voter, granted]) => ({ id: voter, granted })).sort(byId),
    reads: { ...reads, acked: reads.acked.toSorted(byId) },
    readStates: r.readStates.slice(),
    messages: r.messages.slice(),
    messagesAfterAppend: r.messagesAfterAppend.slice(),
    handed: { soft: handed.soft, hard: handed.hard },
    leaseAges: [...r.leaseAcks].map(([peer, at]) => ({ id: peer, ticks: clock - at })).sort(byId),
    clock: leased ? clock : 0,
  };
}
