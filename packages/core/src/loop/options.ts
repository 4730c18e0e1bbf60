/**
 * Options of a loop, with their units. The daemon takes them from its configuration, the simulator from its scenario.
 */

import { COMMAND_FORMATS } from '../machine/command.ts';
import type { FormatRange } from '../machine/format-range.ts';
import { DIRECT_HOSTS } from '../model/cluster/outage.ts';
import type { FormerFreeze } from '../model/host/witness.ts';
import type { PeerAddress } from '../ports/transport.ts';
import type { CompactionOptions } from './compaction.ts';

export interface LoopOptions extends CompactionOptions {
  /** This host's id in the cluster. */
  readonly hostId: number;
  /**
   * Distinguishes this run of the daemon from earlier ones in request ids. The daemon or the simulator chooses it at
   * random.
   */
  readonly bootId: string;
  /**
   * The deadline for which an earlier run of the daemon left the fencing watchdog armed, on the clock of
   * `HostLoop.clock`. Absent when it is not armed, or the deadline is unknown.
   */
  readonly fencedUntilMs?: number;
  /** The daemon stands in for one that has been running, as in a forecast. So its start is no sign of an outage. */
  readonly isTwin?: boolean;
  /** The kernel's id of this boot of the machine. Without it, the history has no boots. */
  readonly machineBootId?: string;
  /** The freezes that no thaw has ended, as this run has found them at its start. */
  readonly formerFreezes?: readonly FormerFreeze[];
  /** Members known from the answer to a join, until the replicated state arrives. */
  readonly bootstrapPeers: readonly PeerAddress[];
  /** Length of a tick in ms. */
  readonly tickMs: number;
  /** Ticks between a leader's heartbeats, unless it rests (`rest.ts`). */
  readonly heartbeatTicks: number;
  /** Ticks without a leader before a campaign. Randomised up to twice this number. */
  readonly electionTicks: number;
  /** Maximum number of client requests that may wait at the same time. */
  readonly maxPendingRequests: number;
  /** Time in ms that a request waits for a quorum before it fails with `noQuorum`. */
  readonly noQuorumGraceMs: number;
  /** Time in ms after which an unanswered proposal is proposed again with the same request id. */
  readonly proposalRetryMs: number;
  /**
   * How linearizable reads are confirmed. `quorum` uses a round of heartbeats. `lease` needs none while a quorum has
   * recently promised to elect nobody else. Set `lease` on all hosts, with the same numbers of ticks. It requires
   * clocks whose rates differ by less than a tenth, and the driver of the loop must pass in the time; see
   * `HostLoop.clock`.
   */
  readonly reads: 'quorum' | 'lease';
  /** Ticks between two runs of the leader's controllers when nothing has changed. */
  readonly controlTicks: number;
  /**
   * Number of entries and rounds of reads per tick at which a host counts as under load (`load.ts`). The simulator
   * lowers it.
   */
  readonly loadPerTick: number;
  /**
   * The workers also do the work that they would skip as needless, and log `host.workMissed` if it has an effect. The
   * simulator sets it.
   */
  readonly checksSkips?: boolean;
  /**
   * Maximum number of hosts at which agents still follow the leader directly, without a relay. The same on all hosts;
   * the simulator lowers it.
   */
  readonly directHosts: number;
  /**
   * The range of command formats (versions of the log's rules) that this build reads. The simulator uses others to act
   * as older and newer builds.
   */
  readonly commandFormats: FormatRange;
}

/** Defaults for all options that do not describe a specific host. */
export const DEFAULT_LOOP_OPTIONS = {
  tickMs: 50,
  heartbeatTicks: 1,
  electionTicks: 10,
  compactAfterEntries: 10_000,
  keepEntries: 5_000,
  compactAfterBytes: 32 * 1024 * 1024,
  lagEntries: 50_000,
  lagBytes: 128 * 1024 * 1024,
  maxPendingRequests: 8_192,
  noQuorumGraceMs: 3_000,
  proposalRetryMs: 1_000,
  reads: 'quorum',
  controlTicks: 4,
  loadPerTick: 8,
  directHosts: DIRECT_HOSTS,
  commandFormats: COMMAND_FORMATS,
} as const satisfies Partial<LoopOptions>;
