/** Defines a scenario: the starting point and the bounds for an exhaustive search of a small Raft group's states. */
import type { RaftOptions } from '@n3x/core/raft/config';
import type { NodeId, SnapshotMeta } from '@n3x/core/raft/types';

/** Maximum number of steps of each kind along one path. Deliveries and completed writes are not limited. */
export interface Budgets {
  /** Election timeouts. They also limit the term: the first leader's term plus this number. */
  readonly elections: number;
  /** Proposals of entries. */
  readonly proposals: number;
  /** Rounds of heartbeats, or of the leader's check of its quorum. */
  readonly beats: number;
  /** Messages that are delivered but stay in flight. */
  readonly duplicates: number;
  /** Losses that the sender notices. An unnoticed loss needs no step, since the message is simply never delivered. */
  readonly drops: number;
  /** Crashes, each losing all data that is not durable, and followed by a restart. */
  readonly crashes: number;
  /** Configuration changes, each chosen from the scenario's. */
  readonly changes: number;
  /** Linearizable reads. */
  readonly reads: number;
  /** Log compactions, up to the applied index. */
  readonly compactions: number;
  /** Transfers of leadership. */
  readonly transfers: number;
}

/** The kinds of limited steps. */
export type Budget = keyof Budgets;

/** All kinds, in the order in which a state counts them. */
export const BUDGETS: readonly Budget[] = [
  ...(['elections', 'proposals', 'beats', 'duplicates', 'drops'] as const),
  ...(['crashes', 'changes', 'reads', 'compactions', 'transfers'] as const),
];

/** The maximum budget of one kind. */
export const BUDGET_MAX = 7;

/** A scenario to explore. */
export interface Scenario {
  readonly name: string;
  /** One line for `list`. */
  readonly summary: string;
  /** Nodes 1 to n. */
  readonly nodes: number;
  /** The nodes that vote at the beginning. The others start without a state and do not take part. */
  readonly voters: readonly NodeId[];
  /** Options of every node. The election timeout is always the shortest. */
  readonly raft: Partial<Pick<RaftOptions, 'preVote' | 'checkQuorum' | 'maxSizePerMsg' | 'maxInflightMsgs'>>;
  readonly budgets: Budgets;
  /** Whether a write is durable immediately, which halves the length of paths. */
  readonly atomicWrites: boolean;
  /**
   * Possible configuration changes: `l4` adds node 4 as a learner, and `v4 r1 explicit` adds voter 4 and removes node 1
   * in a joint configuration that is left explicitly. The empty string leaves a joint configuration.
   */
  readonly changes: readonly string[];
  /** Maximum number of messages in flight. Steps that exceed it are skipped and counted. */
  readonly inFlight: number;
  /**
   * Fixed first steps, such as `elect 1` or `change 1 v4 r1 explicit`. After each step, all writes complete and all
   * messages are delivered.
   */
  readonly opening: readonly string[];
}

/** Election timeout of every explored node, in ticks. */
export const ELECTION_TICKS = 2;

/**
 * The initial state of every voter. As in etcd's test scripts, the group begins after an identical snapshot on all
 * nodes.
 */
export function firstState(scenario: Pick<Scenario, 'voters'>): SnapshotMeta {
  const { voters } = scenario;
  return {
    index: 2,
    term: 1,
    confState: { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  };
}
