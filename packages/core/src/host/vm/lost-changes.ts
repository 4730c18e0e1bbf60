/**
 * The rules for a VM with "lost changes": a recovery of the cluster has lost log entries about it, so its volumes may
 * differ from its record. Its guest keeps running, and no other process of the VM starts.
 *
 * The host reports the volumes that the guest has used, and the log keeps them in `foundVolumes` until a user decides.
 * The changes are `unsure` while the guest has an unknown volume that the host cannot read.
 */

import type { ClusterState } from '../../machine/state/state.ts';
import { isLostIndex } from '../../model/cluster/cluster.ts';
import { isLeaving } from '../../model/move/move.ts';
import { isCrash } from '../../model/vm/run-state.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { foundVolumesText, VOLUMES_DIFFER, volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { isAssigned } from '../volumes/guest-volumes.ts';
import type { Pass } from './pass.ts';
import { ownerOf } from './renamed.ts';
import type { Seen } from './seen.ts';
import { isForced } from './stop-limit.ts';
import { seenRunning } from './want.ts';

/**
 * Returns why the VM waits. Undefined if only its generation or restart count differs, or if its host has not observed
 * its pools yet.
 */
function problemOf({ input, lost }: Pass, vm: Vm): string | undefined {
  const changes = lost.get(vm.uid);
  if (changes === undefined) return volumesDifferProblem(vm);
  const host = input.state.host(input.hostId)?.name ?? '';
  if (changes !== 'unsure') return changes.volumes && foundVolumesText(vm, { host, volumes: changes.volumes });
  if (input.volumes.observed === null) return undefined;
  return `its guest has used a volume that the cluster has not recorded for it, and ${host} cannot read it: repair its pool`;
}

/**
 * Returns the status of a VM that its host must leave as it is. Undefined when the usual rules apply. `guest` is the
 * observed VM, which may have another name.
 */
export function heldForLostChanges(pass: Pass, vm: Vm, guest: ObservedVm | undefined): Seen | undefined {
  const { input, lost } = pass;
  const isUnreported = lost.has(vm.uid);
  if (!isUnreported && (vm.foundVolumes === undefined || vm.deleting || isLeaving(vm))) return undefined;
  const message = problemOf(pass, vm);
  const why = message === undefined ? { reason: '', message: '' } : { reason: VOLUMES_DIFFER, message };
  if (guest?.process === undefined) {
    if (vm.power === 'running') return { phase: message === undefined ? 'building' : 'failed', ...why };
    // Only its files tell which volumes it has used, so a move must not remove them.
    return isUnreported ? { phase: 'stopped', ...why } : undefined;
  }
  const mustEnd = vm.power === 'stopped' || isForced(vm, guest) || isCrash(guest.runState);
  if (mustEnd || guest.frozen === true || !isAssigned(input, vm, guest)) return undefined;
  return { ...seenRunning(vm, guest, input.bootMs), ...(message !== undefined && why) };
}

/** Whether the host that the state names may have a process of the VM. A pid from before the recovery is ignored. */
function mayRunOnRecordedHost(state: ClusterState, { assignment, status, lostGeneration = 0 }: Vm): boolean {
  const host = state.host(assignment?.hostId);
  if (host === undefined) return false;
  if (status.observedGeneration > lostGeneration) return status.pid !== undefined;
  // An unreachable voter or learner may have started the VM, and lost contact before it learnt of the other guest.
  return !host.reachable && (host.membership === 'voter' || host.membership === 'learner');
}

/**
 * Whether a microVM must stay, although the state gives its VM another name or host. Its files stay until the log knows
 * its volumes. Its guest keeps running, because no host starts a VM with `foundVolumes`. The exception is a VM that its
 * recorded host may have started already.
 */
export function isKeptForLostChanges(pass: Pass, guest: ObservedVm): boolean {
  const { state, hostId } = pass.input;
  const isUnreported = guest.managed !== undefined && pass.lost.has(guest.managed.uid);
  if (guest.process === undefined) return isUnreported;
  const vm = ownerOf(state, guest);
  if (vm === undefined) return false;
  if (vm.assignment?.hostId === hostId) return heldForLostChanges(pass, vm, guest) !== undefined;
  if (vm.power === 'stopped' || vm.deleting || guest.frozen === true) return false;
  if (!isLostIndex(state.cluster, guest.managed?.epoch ?? 0)) return false;
  if (vm.foundVolumes !== undefined)
    return vm.foundVolumes.host === state.host(hostId)?.name && !mayRunOnRecordedHost(state, vm);
  // The log has no `foundVolumes` yet. Keep the guest until the volumes are observed, and while a report of its changes
  // is due.
  return pass.input.volumes.observed === null || typeof pass.lost.get(vm.uid) === 'object';
}
