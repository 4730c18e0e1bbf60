/** Options of a node, their units and limits. */
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import type { RaftEvent } from './events.ts';
import { LOCAL_APPEND, LOCAL_APPLY, type LogIndex, type NodeId, type RaftStorage } from './types.ts';

/**
 * How linearizable reads are confirmed: by a round trip to a quorum, or by the leader's lease if clocks are reliable
 * enough.
 */
export type ReadOnlyOption = 'safe' | 'leaseBased';

/** Options of a node. Durations are in ticks. Sizes are payload bytes; `Infinity` means no limit. */
export interface RaftOptions {
  readonly id: NodeId;
  readonly storage: RaftStorage;
  /** Source of the random election timeouts. */
  readonly random: Random;
  /**
   * The last index that the state machine has durably applied; zero means everything that the storage has compacted.
   * The storage's `confState` must be the configuration at this index.
   */
  readonly applied?: LogIndex;
  /** Minimum number of ticks without a leader before a campaign. Each timeout is drawn from `[n, 2n)`. Default 10. */
  readonly electionTick?: number;
  /** Ticks between heartbeats; less than `electionTick`. Default 1. */
  readonly heartbeatTick?: number;
  /**
   * Check that a campaign could succeed before starting it, so that a node that was cut off disturbs nobody. Default
   * true.
   */
  readonly preVote?: boolean;
  /** A leader without a quorum steps down, and a follower with a leader refuses to vote. Default true. */
  readonly checkQuorum?: boolean;
  /** Default `safe`; `leaseBased` needs `checkQuorum`. */
  readonly readOnlyOption?: ReadOnlyOption;
  /**
   * Ticks subtracted from the lease, in case clocks run at different rates; in `[0, electionTick)`. Default: a tenth of
   * `electionTick`, at least one.
   */
  readonly leaseMarginTicks?: number;
  /** Maximum payload of a MsgApp, unless its only entry is larger. Default 1 MiB. */
  readonly maxSizePerMsg?: number;
  /** Maximum number of unacknowledged MsgApp messages per follower, at least one. Default 256. */
  readonly maxInflightMsgs?: number;
  /** Maximum unacknowledged payload per follower; at least `maxSizePerMsg`. Default 64 MiB. */
  readonly maxInflightBytes?: number;
  /** Maximum payload that is handed out but not yet applied. One entry may exceed it. Default `maxSizePerMsg`. */
  readonly maxCommittedSizePerReady?: number;
  /** Maximum payload of the leader's uncommitted entries. Beyond it, proposals are refused. Default 64 MiB. */
  readonly maxUncommittedEntriesSize?: number;
  /** Maximum number of reads waiting at the leader. Further ones are dropped. Default 65536. */
  readonly maxPendingReads?: number;
  /** Send storage work as messages and receive completions as messages, with several in progress. Default false. */
  readonly asyncStorageWrites?: boolean;
  /** Followers refuse proposals instead of forwarding them to the leader. Default false. */
  readonly disableProposalForwarding?: boolean;
  /**
   * Accept configuration changes that look invalid now. The proposer is then responsible for their order. Default
   * false.
   */
  readonly disableConfChangeValidation?: boolean;
  /** A leader becomes a follower when it applies its own removal or demotion. Default true. */
  readonly stepDownOnRemoval?: boolean;
  /** Receives internal events, for traces and tests. Must not call the node. */
  readonly onEvent?: (event: RaftEvent) => void;
}

/** Options with every default filled in. */
export type RaftConfig = Required<RaftOptions>;

const MIB = 1024 * 1024;

/** Fills in defaults. Throws `N3X_CONFIG` and names the first option that is out of range. */
export function resolveConfig(options: RaftOptions): RaftConfig {
  const electionTick = options.electionTick ?? 10;
  const maxSizePerMsg = options.maxSizePerMsg ?? MIB;
  const config: RaftConfig = {
    id: options.id,
    storage: options.storage,
    random: options.random,
    applied: options.applied ?? 0,
    electionTick,
    heartbeatTick: options.heartbeatTick ?? 1,
    preVote: options.preVote ?? true,
    checkQuorum: options.checkQuorum ?? true,
    readOnlyOption: options.readOnlyOption ?? 'safe',
    leaseMarginTicks: options.leaseMarginTicks ?? Math.min(Math.ceil(electionTick / 10), electionTick - 1),
    maxSizePerMsg,
    maxInflightMsgs: options.maxInflightMsgs ?? 256,
    maxInflightBytes: options.maxInflightBytes ?? Math.max(64 * MIB, maxSizePerMsg),
    maxCommittedSizePerReady: options.maxCommittedSizePerReady ?? Math.max(maxSizePerMsg, 1),
    maxUncommittedEntriesSize: options.maxUncommittedEntriesSize ?? 64 * MIB,
    maxPendingReads: options.maxPendingReads ?? 65_536,
    asyncStorageWrites: options.asyncStorageWrites ?? false,
    disableProposalForwarding: options.disableProposalForwarding ?? false,
    disableConfChangeValidation: options.disableConfChangeValidation ?? false,
    stepDownOnRemoval: options.stepDownOnRemoval ?? true,
    onEvent: options.onEvent ?? ignoreEvent,
  };
  const problem = findProblem(config);
  if (problem !== undefined) throw new N3xError(ERROR_CODES.config, `raft option ${problem}`);
  return config;
}

function ignoreEvent(): undefined {
  return undefined;
}

function findProblem(config: RaftConfig): string | undefined {
  const count = (name: keyof RaftConfig, value: number, least: number): string | undefined =>
    Number.isSafeInteger(value) && value >= least ? undefined : `${name} must be an integer of at least ${least}`;
  const size = (name: keyof RaftConfig, value: number, least: number): string | undefined =>
    value >= least ? undefined : `${name} must be at least ${least}`;
  return (
    (config.id === LOCAL_APPEND || config.id === LOCAL_APPLY ? 'id must not be a storage address' : undefined) ??
    count('id', config.id, 1) ??
    count('applied', config.applied, 0) ??
    count('heartbeatTick', config.heartbeatTick, 1) ??
    count('electionTick', config.electionTick, config.heartbeatTick + 1) ??
    count('leaseMarginTicks', config.leaseMarginTicks, 0) ??
    count('maxInflightMsgs', config.maxInflightMsgs, 1) ??
    count('maxPendingReads', config.maxPendingReads, 1) ??
    size('maxSizePerMsg', config.maxSizePerMsg, 0) ??
    size('maxInflightBytes', config.maxInflightBytes, Math.max(config.maxSizePerMsg, 1)) ??
    size('maxCommittedSizePerReady', config.maxCommittedSizePerReady, 1) ??
    size('maxUncommittedEntriesSize', config.maxUncommittedEntriesSize, 1) ??
    (config.leaseMarginTicks >= config.electionTick ? 'leaseMarginTicks must be below electionTick' : undefined) ??
    (config.readOnlyOption === 'leaseBased' && !config.checkQuorum
      ? 'readOnlyOption=leaseBased needs checkQuorum'
      : undefined)
  );
}
