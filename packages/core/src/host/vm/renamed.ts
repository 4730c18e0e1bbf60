/** A VM that its host still has under an earlier name. The host stops and removes that like any VM it should not have. */

import type { ClusterState } from '../../machine/state/state.ts';
import { isLeaving } from '../../model/move/move.ts';
import type { Vm, VmStatus } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { BackoffView } from './backoff.ts';

/** The VM that a microVM of this host belongs to, even after a rename. */
export function ownerOf(state: ClusterState, { name, managed }: ObservedVm): Vm | undefined {
  const namesake = state.vm(name);
  if (namesake?.uid === managed?.uid) return namesake;
  for (const vm of state.vms()) if (vm.uid === managed?.uid) return vm;
  return undefined;
}

/** The status of a VM until `former` is gone. It keeps its generation, from which the cluster knows that. */
export function renamingStatus(
  vm: Vm,
  former: ObservedVm,
  { backoff, wallMs }: { readonly backoff: BackoffView; readonly wallMs: number },
): VmStatus {
  const { uid, status } = vm;
  const { name, process, killed } = former;
  const failure = backoff.attempt(name, 'stop', uid)?.failure ?? backoff.attempt(name, 'remove', uid)?.failure;
  if (isLeaving(vm)) return status;
  if (process === undefined && failure === undefined) return { ...status, ...(killed && { killed }) };
  const { reason = 'Renamed', message = `shuts down as ${name}` } = failure ?? {};
  const sinceMs = status.phase === 'stopping' ? status.sinceMs : wallMs;
  return { ...status, phase: 'stopping', reason: reason.slice(0, 64), message: message.slice(0, 1024), sinceMs };
}
