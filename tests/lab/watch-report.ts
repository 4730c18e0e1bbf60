/** Messages from the watcher to its parent. Times are in ms on the machine's monotonic clock. */

/** The watched hosts. Guests send their counters to a port of `address`. */
export type Watched =
  /** Hosts that are directories below a common one. */
  | { readonly address: string; readonly directory: string }
  /** Hosts that are containers, each in a control group below a common one. */
  | { readonly address: string; readonly group: string; readonly stateDirectory: string };

/** A QEMU process of a VM, observed from outside. */
export interface Seen {
  readonly vm: string;
  /** Name of the host's directory. */
  readonly host: string;
  readonly pid: number;
  /**
   * Start of the process in clock ticks since the machine's boot. Distinguishes it from a later one with the same pid.
   */
  readonly startTicks: string;
  /** Set if it was started paused, to receive a live migration. */
  readonly isReceiver?: true;
}

/** Statistics of the watcher itself. */
export interface WatchSummary {
  readonly samples: number;
  /** Longest time in ms between two checks while a VM ran, and number of gaps over 50 ms. */
  readonly longestGapMs: number;
  readonly gapsOver50: number;
  /** Number of lines from guests. */
  readonly guestLines: number;
}

/** One observation. */
export type WatchEvent =
  | ({ readonly type: 'begin' | 'end'; readonly atMs: number } & Seen)
  /** Two processes of one VM in one check. */
  | { readonly type: 'twice'; readonly atMs: number; readonly vm: string; readonly processes: readonly Seen[] }
  /** A new boot of a guest was heard for the first time. */
  | { readonly type: 'guest'; readonly atMs: number; readonly vm: string; readonly boot: string }
  /** A boot was heard again after a later one of the same VM. */
  | {
      readonly type: 'guestTwice';
      readonly atMs: number;
      readonly vm: string;
      readonly boot: string;
      readonly later: string;
    }
  /** A boot is counting. At most one of these per boot and second. */
  | {
      readonly type: 'count';
      readonly atMs: number;
      readonly vm: string;
      readonly boot: string;
      readonly number: number;
    }
  | ({ readonly type: 'summary'; readonly atMs: number } & WatchSummary)
  /** The watcher is ready. Guests can send their counters to `port`. */
  | { readonly type: 'ready'; readonly atMs: number; readonly port: number };

/** The machine's monotonic clock, which all its processes share, in ms. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
