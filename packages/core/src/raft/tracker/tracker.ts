/** Tracks the members of the group, what each has acknowledged, and how each voted. */
import { describeJoint, isVoter, type JointVoters, jointCommitted, jointVote } from '../quorum/joint.ts';
import { describeVoters, type VoteResult } from '../quorum/majority.ts';
import type { ConfState, LogIndex, NodeId } from '../types.ts';
import { Progress } from './progress.ts';

/**
 * A configuration. Invariants, checked by the changer: learners are disjoint from both halves;
 * `learnersNext` is a subset of the outgoing half; outside a joint configuration `outgoing` and
 * `learnersNext` are empty and `autoLeave` is false.
 */
export interface GroupConfig {
  readonly voters: JointVoters;
  readonly learners: ReadonlySet<NodeId>;
  readonly learnersNext: ReadonlySet<NodeId>;
  readonly autoLeave: boolean;
}

/** Progress by node, ascending by id. */
export type ProgressMap = ReadonlyMap<NodeId, Progress>;

/** A configuration without members. */
export const EMPTY_CONFIG: GroupConfig = {
  voters: { incoming: new Set(), outgoing: new Set() },
  learners: new Set(),
  learnersNext: new Set(),
  autoLeave: false,
};

/** Limits of the in-flight window, per follower. */
export interface InflightLimits {
  readonly maxInflightMsgs: number;
  readonly maxInflightBytes: number;
}

/** The configuration, the progress of its members and the votes of the current election. */
export class Tracker {
  config: GroupConfig = EMPTY_CONFIG;
  progress: ProgressMap = new Map();
  readonly limits: InflightLimits;
  readonly #votes = new Map<NodeId, boolean>();
  #relayed: ReadonlySet<NodeId> = new Set();
  #direct: { readonly of: ProgressMap; readonly progress: ProgressMap } | undefined;
  readonly #match = (id: NodeId): LogIndex => this.progress.get(id)?.match ?? 0;

  constructor(limits: InflightLimits) {
    this.limits = limits;
  }

  /** See `RawNode.setRelayed`. */
  setRelayed(ids: ReadonlySet<NodeId>, lastIndex: LogIndex): void {
    for (const id of this.#relayed) {
      const progress = ids.has(id) ? undefined : this.progress.get(id);
      if (progress?.isLearner !== true) continue;
      // Its old position may be compacted by now, and it would get a needless snapshot.
      progress.becomeProbe();
      progress.next = lastIndex + 1;
    }
    this.#relayed = ids;
    this.#direct = undefined;
  }

  /** The progress of the members that follow the leader itself. Voters always do. */
  get direct(): ProgressMap {
    if (this.#relayed.size === 0) return this.progress;
    if (this.#direct?.of !== this.progress) {
      const progress = new Map([...this.progress].filter(([id]) => this.isVoter(id) || !this.#relayed.has(id)));
      this.#direct = { of: this.progress, progress };
    }
    return this.#direct.progress;
  }

  /** Creates a progress with this tracker's limits. */
  newProgress(match: LogIndex, next: LogIndex, isLearner: boolean): Progress {
    return new Progress({ match, next, isLearner, ...this.limits });
  }

  /** The highest index that a quorum has acknowledged; `Infinity` for an empty configuration. */
  committed(): LogIndex {
    return jointCommitted(this.config.voters, this.#match);
  }

  /** The highest number that a quorum has reached. `reached` returns the number of each voter. */
  quorumReached(reached: (id: NodeId) => number): number {
    return jointCommitted(this.config.voters, reached);
  }

  /** Whether a quorum was heard from since the activity flags were last reset. */
  quorumActive(): boolean {
    const active = new Map<NodeId, boolean>();
    for (const [id, progress] of this.progress) {
      if (!progress.isLearner) active.set(id, progress.recentActive);
    }
    return jointVote(this.config.voters, active) === 'won';
  }

  /** Whether the group has exactly one voter and no joint configuration. */
  isSingleton(): boolean {
    return this.config.voters.incoming.size === 1 && this.config.voters.outgoing.size === 0;
  }

  /** Whether `id` votes in either half. */
  isVoter(id: NodeId): boolean {
    return isVoter(this.config.voters, id);
  }

  resetVotes(): void {
    this.#votes.clear();
  }

  /** Records a vote. Only the first vote of each node counts. */
  recordVote(id: NodeId, granted: boolean): void {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
  }

  /** The result of the current election so far. */
  tallyVotes(): { readonly granted: number; readonly refused: number; readonly result: VoteResult } {
    let granted = 0;
    let refused = 0;
    for (const [id, progress] of this.progress) {
      if (progress.isLearner) continue;
      const vote = this.#votes.get(id);
      if (vote === true) granted++;
      else if (vote === false) refused++;
    }
    return { granted, refused, result: jointVote(this.config.voters, this.#votes) };
  }

  /** The votes of the current election. */
  get votes(): ReadonlyMap<NodeId, boolean> {
    return this.#votes;
  }

  /** The configuration as plain sorted data. */
  confState(): ConfState {
    return confStateOf(this.config);
  }
}

/** A configuration as plain sorted data. */
export function confStateOf(config: GroupConfig): ConfState {
  return {
    voters: ascending(config.voters.incoming),
    votersOutgoing: ascending(config.voters.outgoing),
    learners: ascending(config.learners),
    learnersNext: ascending(config.learnersNext),
    autoLeave: config.autoLeave,
  };
}

function ascending(ids: ReadonlySet<NodeId>): NodeId[] {
  return [...ids].sort((a, b) => a - b);
}

/** `voters=(1 2)&&(1 3) learners=(4) learners_next=(3) autoleave`; byte-stable. */
export function describeConfig(config: GroupConfig): string {
  const parts = [`voters=${describeJoint(config.voters)}`];
  if (config.learners.size > 0) parts.push(`learners=${describeVoters(config.learners)}`);
  if (config.learnersNext.size > 0) parts.push(`learners_next=${describeVoters(config.learnersNext)}`);
  if (config.autoLeave) parts.push('autoleave');
  return parts.join(' ');
}
