/**
 * Decides whether a VM that was frozen when its host lost its lease may be thawed there, and so resume without a
 * reboot.
 */

import { moveOf } from '../move/move.ts';
import { type Vm, vmVolumes } from './vm.ts';

/** Reason in the status of a VM that the fencing watchdog has frozen. */
export const FROZEN = 'Frozen';

/**
 * Joins a VM's generation, restart count and volume uids into one string, which is stored in the field `wish` of
 * `takenFrom`. If the string changes, the VM cannot be thawed.
 */
function fingerprintOf(vm: Vm): string {
  return [vm.generation, vm.restarts, ...vmVolumes(vm).map(({ uid }) => uid)].join(' ');
}

/**
 * Returns the record to store when a frozen VM is taken off its host. Undefined if its process could not resume there.
 */
export function takenFrom(vm: Vm): Vm['takenFrom'] {
  const { assignment, moving, power, status } = vm;
  // A live migration leaves the guest running. Any other move was about to stop it.
  const keepsRunning = moving === undefined || moveOf(vm)?.live !== undefined;
  const mayResume = assignment !== null && keepsRunning && power === 'running';
  return mayResume && vmVolumes(vm).every(({ created }) => created) && status.halt === undefined
    ? { ...assignment, wish: fingerprintOf(vm) }
    : undefined;
}

/**
 * Returns the epoch under which a frozen VM may resume on `hostId`. That needs a VM that was taken from this host, has
 * had no other host since, and is unchanged. Otherwise the result is undefined.
 */
export function formerEpoch(vm: Vm, hostId: number): number | undefined {
  const former = vm.takenFrom;
  return former?.hostId === hostId && former.wish === fingerprintOf(vm) && !vm.deleting ? former.epoch : undefined;
}

/**
 * Returns the index of the entry that gave the VM its host, or 0 if it has no host. The index is later than the epoch
 * if the VM returned to its former host, or migrated live.
 */
export function assignedAt({ assignment, decision }: Vm): number {
  return assignment === null ? 0 : Math.max(assignment.epoch, decision?.index ?? 0);
}
