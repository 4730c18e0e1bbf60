/** The driver's part in switching a running guest to the system of another runner. */

import type { Probe } from '../model/vm/health.ts';

interface OfSwitch {
  readonly name: string;
  readonly uid: string;
  /** The generation of the build, and the number of the attempt at it in this process, from 1. */
  readonly generation: number;
  readonly attempt: number;
}

/** The guest goes back to the last system that it has kept `timerSeconds` after the activation has ended or used up its time. */
export interface SwitchTimes {
  readonly activationSeconds: number;
  readonly timerSeconds: number;
}

/** An action of a switch. Neither waits for the guest, or does anything without a process: {@link ObservedSwitch} has the result. */
export type SwitchAction =
  /**
   * Begin to switch the guest to the system of `current`, in place of any earlier switch. `probes` are asked once the activation
   * has ended.
   */
  | (OfSwitch & { readonly type: 'switch'; readonly probes: readonly Probe[] } & SwitchTimes)
  /** Record that this switch may stay. The driver then cancels the guest's timer, also after a restart of the daemon. */
  | (OfSwitch & { readonly type: 'keep' });

/**
 * - `sending`: the guest gets the store paths that it lacks. The driver limits the time.
 * - `interrupted`: an earlier daemon has ended before the activation began.
 * - `refused`: the activation cannot begin.
 * - `unknown`: a new daemon has not heard from the guest yet. That counts as `activating` after a while.
 * - `activating`: the guest has armed its timer, and has no result yet.
 * - `trial`: the activation has ended, and the timer runs.
 * - `kept`: the guest has cancelled its timer.
 * - `reverted`: the timer has fired.
 */
export type SwitchPhase =
  | 'sending'
  | 'interrupted'
  | 'refused'
  | 'unknown'
  | 'activating'
  | 'trial'
  | 'kept'
  | 'reverted';

/** The last switch of a process. It outlives the daemon, and ends with the process. */
export interface ObservedSwitch {
  readonly runner: string;
  readonly generation: number;
  readonly attempt: number;
  readonly phase: SwitchPhase;
  /** When it began, when its activation began, when the daemon saw that end, or when it was approved: the last of these, on the boot clock. */
  readonly sinceMs: number;
  /** The last runner before it that the guest has kept. Absent if there is only the booted one. */
  readonly keptRunner?: string | undefined;
  /** Set by the action `keep`. */
  readonly isApproved?: boolean | undefined;
  /** With `refused`: why, as a text to follow "because". With `trial`: what went wrong in the activation. One line. */
  readonly problem?: string | undefined;
  /** Once the activation has ended: the guest's failed units, and those that had failed under the last system it has kept. */
  readonly units?: { readonly failed: readonly string[]; readonly failedBefore: readonly string[] } | undefined;
  /** With `trial`: the changed units that NixOS does not restart, as with `restartIfChanged = false`. */
  readonly skipped?: readonly string[] | undefined;
  /** With `trial`: set until all probes have succeeded. It has the error of the first one that did not. */
  readonly probeSaid?: string | undefined;
}
