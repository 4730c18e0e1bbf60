/** Decides from the log whether a process of a VM may be writing to its volumes. */

import { ERROR_CODES } from '../../base/errors.ts';
import { requestedGeneration, type Vm, type VmPhase, vmVolumes } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** Phases in which a process may have the images open. */
const MAY_WRITE: ReadonlySet<VmPhase> = new Set<VmPhase>(['starting', 'running', 'unhealthy', 'stopping']);

/** Whether the last report says that the VM is stopped, and comes from after the last request to start or stop it. */
export function hasConfirmedStop(vm: Vm): boolean {
  const { status } = vm;
  return status.phase === 'stopped' && status.observedGeneration >= requestedGeneration(vm);
}

/** Why a VM's volumes must not be touched now, according to its last report. */
function mayWriteRefusal(state: ClusterState, vm: Vm, deed: string): Verdict | undefined {
  const { name } = vm;
  if (vm.deleting) return no(ERROR_CODES.conflict, `VM ${name} is being deleted`, { name, deleting: true });
  if (vm.moving !== undefined) {
    return no(ERROR_CODES.refused, `VM ${name} is changing hosts: its volumes can be ${deed} once it has arrived`, {
      name,
    });
  }
  if (vm.volumeTransfer !== undefined) {
    return no(
      ERROR_CODES.refused,
      `the data of VM ${name} is being transferred: its volumes can be ${deed} afterwards`,
      {
        name,
      },
    );
  }
  // No job fills a volume whose host is gone.
  const hasHost = ({ place }: VmVolume) => state.host(place?.hostId) !== undefined || !inForce(state, 7);
  if (vmVolumes(vm).some((one) => one.origin?.type === 'outside' && hasHost(one))) {
    const message = `VM ${name} is being restored: its volumes can be ${deed} when that is done. \`n3xctl backup jobs\` shows it`;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (vm.assignment === null) return undefined;
  const host = state.host(vm.assignment.hostId);
  if (!MAY_WRITE.has(vm.status.phase) && host?.reachable === true) return undefined;
  const how =
    host?.reachable === true
      ? `is ${vm.status.phase}`
      : `may be running, because ${host?.name ?? 'its host'} is unreachable`;
  const wayOut = host?.reachable === true ? `, \`n3xctl vm stop ${name} --wait\`` : '';
  return no(ERROR_CODES.refused, `VM ${name} ${how}: stop it before its volumes are ${deed}${wayOut}`, { name });
}

/**
 * Why a VM's volumes must not be `deed` now (`recreated`, `changed`): a process may be using them, or soon will. They
 * are safe only after the host has reported the VM as stopped and has seen the request to stop it. An earlier `failed`
 * or `stopped` may come from between two attempts, and says nothing about a start that is already under way. After such
 * a report no host starts the VM until a user wants it to run again, however old the host's state is.
 */
export function notStoppedRefusal(state: ClusterState, vm: Vm, deed: string): Verdict | undefined {
  const refusal = mayWriteRefusal(state, vm, deed);
  if (refusal !== undefined || vm.assignment === null) return refusal;
  const { name, power, status } = vm;
  if (power === 'running') {
    const message = `VM ${name} is ${status.phase} and is set to run: stop it before its volumes are ${deed}, \`n3xctl vm stop ${name} --wait\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (hasConfirmedStop(vm)) return undefined;
  const host = state.host(vm.assignment.hostId)?.name ?? 'its host';
  const message = `VM ${name} is stopping: its volumes can be ${deed} once ${host} has confirmed the stop`;
  return no(ERROR_CODES.refused, message, { name });
}

/**
 * Whether the VM's host confirmed its stop before it became unreachable. That confirmation still holds: the host starts
 * the VM only for a later entry, and this state has none. While cut off, the host acts only on a state that includes
 * every order it has followed.
 *
 * But a recovery may have lost such an entry, so the confirmation does not count if the host has not rejoined since a
 * recovery.
 */
export function isStoppedOnSilentHost(state: ClusterState, vm: Vm): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (host?.reachable !== false || host.membership === 'lost' || host.membership === 'joining') return false;
  if ((vm.moving ?? vm.volumeTransfer) !== undefined || vmVolumes(vm).some(({ origin }) => origin?.type === 'outside'))
    return false;
  return vm.power === 'stopped' && hasConfirmedStop(vm);
}
