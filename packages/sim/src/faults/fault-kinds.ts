/**
 * Defines faults and their repairs as plain data, so that a schedule can be stored and shrunk. In the names of faults,
 * a "switch" is the fencing watchdog.
 */

/** A host by name, or `leader` for the current leader. */
export type FaultTarget = string;

/**
 * Misbehaviours of a peer. The peer never lies about its own log or vote, because no Raft implementation survives that.
 */
export const MISBEHAVIOURS = ['replay', 'stale', 'forge', 'misroute', 'malform', 'term'] as const;

/** One of {@link MISBEHAVIOURS}. */
export type Misbehaviour = (typeof MISBEHAVIOURS)[number];

/** The path between two hosts: from the first to the second, or in `both` directions. */
export interface FaultLink {
  readonly from: FaultTarget;
  readonly to: FaultTarget;
  readonly both: boolean;
}

/** Network faults. Without `forMs` they last until `heal`. */
export type NetworkFault =
  /** Hosts in different groups cannot communicate. A host in no group reaches all. */
  | { readonly type: 'partition'; readonly groups: readonly (readonly FaultTarget[])[]; readonly forMs?: number }
  | ({ readonly type: 'cut'; readonly forMs?: number } & FaultLink)
  // Ends the cuts of a link.
  | ({ readonly type: 'mend' } & FaultLink)
  /** Alternately cuts and restores the link, every `everyMs`. */
  | ({ readonly type: 'flap'; readonly everyMs: number; readonly forMs: number } & FaultLink)
  /** Multiplies the latency by `by`, and divides the bandwidth by it. */
  | ({ readonly type: 'slow-link'; readonly by: number; readonly forMs: number } & FaultLink)
  /** Ends all partitions and cuts, even ones with time left. */
  | { readonly type: 'heal' };

/** Faults of one host that last for some time. */
export const LASTING_FAULTS = [
  /** In order: no traffic in either direction, no incoming traffic, no outgoing traffic. */
  'isolate',
  'deaf',
  'mute',
  /** Large messages to the host are lost. */
  'small-packets',
  /** The process freezes and continues later. */
  'stall',
  /** In order: writes take a hundred times as long, never finish, find the disk full, or fail. */
  'slow-disk',
  'stuck-disk',
  'full-disk',
  'broken-disk',
  /** In order: builds and boots take ten times as long, fail, hang until they time out, or find the disk full. */
  'slow-driver',
  'failing-driver',
  'hanging-driver',
  'full-driver',
  /** The fencing watchdog takes no new deadline. */
  'broken-switch',
  /**
   * The host is cut off, and its fencing watchdog does not fire in that time, or dies. Only its daemon can freeze the
   * VMs.
   */
  'late-switch',
  'dead-switch',
  /** The daemon is stalled, and its fencing watchdog dies. Only the kernel's watchdog can stop the VMs. */
  'no-fence',
  /** The daemon can neither read nor write its pool. */
  'broken-pool',
  /** DRBD and Ceph do not reach the host, but the other daemons do. */
  'cut-storage',
  /** The machine loses power, and returns with empty mirrored pools. */
  'lose-mirrors',
] as const;

/** Faults of one host that happen at one moment. */
export const SUDDEN_FAULTS = [
  /** Starts its daemon, even before the end of a crash. */
  'restart',
  /** Corrupts a stored value. The disk finds it when it next reads the value, or the daemon at its next start. */
  'rot',
  /** Destroys the machine's data directory. Operators remove the host, and the machine joins as a new one. */
  'wipe',
  /** An operator asks the host to leave. */
  'remove',
  /** Replaces its daemon with the next build, which reads a newer command format. */
  'upgrade',
  /** Restores the previous build. That build must stop if the cluster has reached a newer command format. */
  'downgrade',
] as const;

/** Any fault. Times are in ms. */
export type Fault =
  | NetworkFault
  | { readonly type: (typeof LASTING_FAULTS)[number]; readonly host: FaultTarget; readonly forMs: number }
  | { readonly type: (typeof SUDDEN_FAULTS)[number]; readonly host: FaultTarget }
  /**
   * `crash`: the daemon is killed. `stop`: the daemon stops gracefully, as for an upgrade. `power`: the machine loses
   * power, including its VMs and all unsynced data. `shutdown`: the machine shuts down gracefully. For the last two,
   * the host `all` means every machine at once. The host returns after `downMs`.
   */
  | { readonly type: 'crash' | 'stop' | 'power' | 'shutdown'; readonly host: FaultTarget; readonly downMs?: number }
  /** A new machine joins. */
  | { readonly type: 'join' }
  /** Changes the rate of the monotonic clock, in parts per million. */
  | { readonly type: 'drift'; readonly host: FaultTarget; readonly ppm: number }
  /** Moves the wall clock forward or back. */
  | { readonly type: 'jump'; readonly host: FaultTarget; readonly byMs: number }
  /**
   * Additionally sends altered copies of the host's messages: repeated, delayed, forged, misrouted, malformed or with a
   * wrong term.
   */
  | { readonly type: 'misbehave'; readonly host: FaultTarget; readonly how: Misbehaviour; readonly forMs: number };

/** A fault and its time, counted from the end of the setup. */
export interface TimedFault {
  readonly atMs: number;
  readonly fault: Fault;
}

/** All faults of a run, ordered by time. */
export type FaultSchedule = readonly TimedFault[];
