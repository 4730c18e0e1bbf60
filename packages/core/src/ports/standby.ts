/**
 * The port for the runners that a host holds in advance: for VMs of other hosts, and for a Git commit that waits to be
 * applied. A "hold" is the action that fetches and keeps such a runner. Actions are messages, and idempotent. A
 * `standbyObserved` input that shows the effect of an action comes before its `standbyDone`.
 */

import type { DriverVm } from './driver.ts';

/** Reason of a hold that would exceed the host's limit of disk space. */
export const OVER_LIMIT = 'OverLimit';
/** Reason of a hold that would leave too little free space. */
export const DISK_FULL = 'DiskFull';
/** Reason of a hold for which no host has sent the runner. */
export const NOT_COPIED = 'NotCopied';
/** Reason of a hold whose build has failed. */
export const NOT_BUILT = 'NotBuilt';

/** A runner with all that it needs. It outlasts reboots and garbage collections. */
export interface HeldRunner {
  /** Name of the VM. */
  readonly name: string;
  /** Its store path. After a `build` action, the id of the commit that it was built from instead. */
  readonly runner: string;
}

/**
 * Whether a held runner is the result of a `build` action. Such a runner is named by its commit, not by a store path.
 */
export function isBuiltAhead(runner: string | undefined): boolean {
  return runner !== undefined && runner !== '' && !runner.startsWith('/');
}

/** One action. Each VM has at most one in progress, and each host at most one `hold` and one `build`. */
export type StandbyAction =
  /**
   * Copy what is missing from other hosts, and hold the runner in place of the VM's previous one. With `vm`, build it
   * instead if only an agent vouches for it (`vm.claimed`), or if no trusted host has it. The result is then reported
   * as `runner`, even if it has another path.
   */
  | ({ readonly type: 'hold'; readonly vm?: DriverVm } & HeldRunner)
  /**
   * Build a VM as a commit declares it, and hold the result in place of the VM's previous one. `runner` is the id of
   * that commit, and the result is reported under it. The VM will need the space anyway, so no limit applies.
   */
  | ({ readonly type: 'build'; readonly vm: DriverVm } & HeldRunner)
  /** Leave the VM's runner to the garbage collector. */
  | { readonly type: 'release'; readonly name: string };

/** What the host must implement to stand by. */
export interface StandbyPort {
  /** The `standbyDone` input repeats `token`. */
  perform(token: number, action: StandbyAction): void;
  /** Ends the hold or build with this token soon. Its outcome still follows. */
  cancel(token: number): void;
}
