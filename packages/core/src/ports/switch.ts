/**
 * The actions and observations of the VM driver for a switch: activating the NixOS system of a new runner in a running
 * guest, without a restart.
 */

import type { Probe } from '../model/vm/health.ts';

interface SwitchRef {
  readonly name: string;
  readonly uid: string;
  /** The generation of the build, and the number of the attempt at it in this process, from 1. */
  readonly generation: number;
  readonly attempt: number;
}

/**
 * The time limits of a switch. The guest's timer fires `timerSeconds` after the activation has ended or timed out. The
 * guest then reverts to the last system that it has kept.
 */
export interface SwitchTimes {
  readonly activationSeconds: number;
  readonly timerSeconds: number;
}

/**
 * An action of a switch. Neither action waits for the guest, and both do nothing if the VM has no process.
 * {@link ObservedSwitch} has the result.
 */
export type SwitchAction =
  /**
   * Begin to switch the guest to the system of the `current` runner, in place of any earlier switch. `probes` run once
   * the activation has ended. With `keepsPorts`, the guest must also still be reachable at the ports that answered before.
   */
  | (SwitchRef & {
      readonly type: 'switch';
      readonly probes: readonly Probe[];
      readonly keepsPorts: boolean;
    } & SwitchTimes)
  /**
   * Approve this switch. The driver then cancels the guest's timer, so that the guest does not revert. It does so also
   * after a restart of the daemon.
   */
  | (SwitchRef & { readonly type: 'keep' });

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
  'sending' | 'interrupted' | 'refused' | 'unknown' | 'activating' | 'trial' | 'kept' | 'reverted';

/** The last switch of a process. It outlives the daemon, and ends with the process. */
export interface ObservedSwitch {
  readonly runner: string;
  readonly generation: number;
  readonly attempt: number;
  readonly phase: SwitchPhase;
  /**
   * The time, on the boot clock, of the latest of these events: the switch began, its activation began, the daemon saw
   * the activation end, or the switch was approved.
   */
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
  /** With `trial`: the error of the first probe that has not succeeded. Absent once all probes have succeeded. */
  readonly probeSaid?: string | undefined;
}
