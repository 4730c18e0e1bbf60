/** VMs whose host lost its lease: when a frozen one may go on. */

import { moveOf } from '../move/move.ts';
import { type Vm, vmVolumes } from './vm.ts';

/** Reason in the status of a VM that the fencing watchdog has frozen. */
export const FROZEN = 'Frozen';

/** The generation, restarts and volumes of a VM as one text, stored as `takenFrom.wish`. A change of it rules out a thaw. */
function fingerprintOf(vm: Vm): string {
  return [vm.generation, vm.restarts, ...vmVolumes(vm).map(({ uid }) => uid)].join(' ');
}

/** What to remember of a frozen VM that is taken off its host; undefined when no process of it can go on there. */
export function takenFrom(vm: Vm): Vm['takenFrom'] {
  const { assignment, moving, power, status } = vm;
  const runsOn = moving === undefined || moveOf(vm)?.live !== undefined;
  const mayGoOn = assignment !== null && runsOn && power === 'running';
  return mayGoOn && vmVolumes(vm).every(({ created }) => created) && status.halt === undefined
    ? { ...assignment, wish: fingerprintOf(vm) }
    : undefined;
}

/**
 * The epoch under which the VM would go on at `hostId`, because no other host has had it since it was taken from there, and
 * nobody has changed it. Otherwise undefined.
 */
export function formerEpoch(vm: Vm, hostId: number): number | undefined {
  const former = vm.takenFrom;
  return former?.hostId === hostId && former.wish === fingerprintOf(vm) && !vm.deleting ? former.epoch : undefined;
}

/** Index of the entry that gave the VM its host; 0 without one. It is later than the epoch if the VM went back, or migrated live. */
export function assignedAt({ assignment, decision }: Vm): number {
  return assignment === null ? 0 : Math.max(assignment.epoch, decision?.index ?? 0);
}
