/** Decides from the log whether a process of a VM may be writing to its volumes. */

import { ERROR_CODES } from '../../base/errors.ts';
import { requestedGeneration, type Vm, type VmPhase } from '../../model/vm/vm.ts';
import { busyRefusal, isBusy } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** Phases in which a process may have the images open. */
const WRITING_PHASES: ReadonlySet<VmPhase> = new Set<VmPhase>(['starting', 'running', 'unhealthy', 'stopping']);

/** Whether the last report says that the VM is stopped, and comes from after the last request to start or stop it. */
export function hasConfirmedStop(vm: Vm): boolean {
  const { status } = vm;
  return status.phase === 'stopped' && status.observedGeneration >= requestedGeneration(vm);
}

/** Why a VM's volumes must not be touched now, according to its last report. */
function mayWriteRefusal(state: ClusterState, vm: Vm, participle: string): Verdict | undefined {
  const { name } = vm;
  const busy = busyRefusal(state, vm, 'quiet');
  if (busy !== undefined || vm.assignment === null) return busy;
  const host = state.host(vm.assignment.hostId);
  if (!WRITING_PHASES.has(vm.status.phase) && host?.reachable === true) return undefined;
  const stateText =
    host?.reachable === true
      ? `is ${vm.status.phase}`
      : `may be running, because ${host?.name ?? 'its host'} is unreachable`;
  const wayOut = host?.reachable === true ? `, \`n3xctl vm stop ${name} --wait\`` : '';
  return no(ERROR_CODES.refused, `VM ${name} ${stateText}: stop it before its volumes are ${participle}${wayOut}`, {
    name,
  });
}

/**
 * Refuses work on a VM's volumes while a process may be using them, or soon will. `participle` names that work for the
 * message, such as `recreated` or `changed`.
 *
 * The volumes are safe only once the host has seen the request to stop the VM, and has then reported it as stopped.
 * From then on no host starts the VM until a user asks for it, however old the host's state is. An earlier `failed` or
 * `stopped` may come from between two attempts, and says nothing about a start that is already under way.
 */
export function notStoppedRefusal(state: ClusterState, vm: Vm, participle: string): Verdict | undefined {
  const refusal = mayWriteRefusal(state, vm, participle);
  if (refusal !== undefined || vm.assignment === null) return refusal;
  const { name, power, status } = vm;
  if (power === 'running') {
    const message = `VM ${name} is ${status.phase} and is set to run: stop it before its volumes are ${participle}, \`n3xctl vm stop ${name} --wait\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  if (hasConfirmedStop(vm)) return undefined;
  const host = state.host(vm.assignment.hostId)?.name ?? 'its host';
  const message = `VM ${name} is stopping: its volumes can be ${participle} once ${host} has confirmed the stop`;
  return no(ERROR_CODES.refused, message, { name });
}

/**
 * Whether the VM's host confirmed its stop before it became unreachable. That confirmation still holds: only a later
 * log entry could start the VM, and this state has none. While cut off, the host never falls back to a state from
 * before an order that it has followed.
 *
 * But a recovery of the cluster may have lost such an entry. So the confirmation does not count while the host's
 * membership is `lost` or `joining`, which means that it has not rejoined since.
 */
export function isStoppedOnUnreachableHost(state: ClusterState, vm: Vm): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (host?.reachable !== false || host.membership === 'lost' || host.membership === 'joining') return false;
  return !isBusy(state, vm, 'quiet') && vm.power === 'stopped' && hasConfirmedStop(vm);
}
