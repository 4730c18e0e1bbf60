/** The steps of a host that the log waits for, apart from the status of a VM. */
import type { LeaseState } from '../../lease/host-lease.ts';
import type { Command } from '../../machine/command.ts';
import { isChangingPlace } from '../../machine/pending/fence.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { awaitsFence } from '../../machine/vm/split-update.ts';
import { notStoppedRefusal } from '../../machine/volume/quiet.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';

/** A host's word that it has done such a step. */
export type Confirmation = Extract<Command, { type: 'vmFenceConfirmed' | 'vmStoppedForRestore' }>;

interface Turn {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly lease: LeaseState;
}

/** A lease that holds after the guest was listed proves that the watchdog will still fire for it. */
function hasChangedFence({ lease }: Turn, vm: Vm, found: ObservedVm | undefined, index: number): boolean {
  const isListed = found?.process === undefined || (found.fenceIndex === index && found.frozen !== true);
  const hasLease = lease.nowMs < lease.untilMs && lease.isShutDown !== true;
  return isListed && (hasLease || !awaitsFence(vm)) && !isChangingPlace(vm);
}

/** For a VM without an action in progress. So no process can appear that was started under an earlier rule. */
export function confirmationOf(turn: Turn, vm: Vm, found: ObservedVm | undefined): Confirmation | undefined {
  const { name, uid, fenceChange, stoppedForRestore } = vm;
  const { state, hostId } = turn;
  if (stoppedForRestore !== undefined && notStoppedRefusal(state, vm, '') === undefined)
    return { type: 'vmStoppedForRestore', hostId, name, uid };
  if (fenceChange === undefined || !hasChangedFence(turn, vm, found, fenceChange.index)) return undefined;
  return { type: 'vmFenceConfirmed', hostId, name, uid, index: fenceChange.index };
}
