/**
 * Produces the confirmations that the log awaits from a host, apart from a VM's status: a fence change (the fencing
 * watchdog begins or ceases to cover the VM), or a stop for a restore.
 */

import type { LeaseState } from '../../lease/host-lease.ts';
import { isBusy } from '../../machine/activity/busy.ts';
import type { Command } from '../../machine/command.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { awaitsFence } from '../../machine/vm/split-update.ts';
import { notStoppedRefusal } from '../../machine/volume/quiet.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';

/** The command with which a host confirms such a step. */
export type Confirmation = Extract<Command, { type: 'vmFenceConfirmed' | 'vmStoppedForRestore' }>;

interface Turn {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly lease: LeaseState;
}

/**
 * Whether the fence change at log index `index` has taken effect. A VM that is to become fenced also needs the host's
 * lease. If the lease is still valid after the watchdog has listed the guest, the watchdog is certain to freeze the
 * guest when the lease runs out.
 */
function hasChangedFence({ state, lease }: Turn, vm: Vm, found: ObservedVm | undefined, index: number): boolean {
  const isAppliedByWatchdog = found?.process === undefined || (found.fenceIndex === index && found.frozen !== true);
  const hasLease = lease.nowMs < lease.untilMs && lease.isShutDown !== true;
  return isAppliedByWatchdog && (hasLease || !awaitsFence(vm)) && !isBusy(state, vm, 'update');
}

/**
 * Returns the confirmation that is due for a VM, if any. Call it only for a VM without an action in progress. Otherwise
 * a process could still appear that was started with the earlier fence setting.
 */
export function confirmationOf(turn: Turn, vm: Vm, found: ObservedVm | undefined): Confirmation | undefined {
  const { name, uid, fenceChange, stoppedForRestore } = vm;
  const { state, hostId } = turn;
  if (stoppedForRestore !== undefined && notStoppedRefusal(state, vm, '') === undefined)
    return { type: 'vmStoppedForRestore', hostId, name, uid };
  if (fenceChange === undefined || !hasChangedFence(turn, vm, found, fenceChange.index)) return undefined;
  return { type: 'vmFenceConfirmed', hostId, name, uid, index: fenceChange.index };
}
