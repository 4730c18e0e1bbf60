/**
 * Handles a renamed VM whose microVM is still on its host under the earlier name. The host stops and removes that
 * microVM like any orphan.
 */

import type { ClusterState } from '../../machine/state/state.ts';
import { isLeaving } from '../../model/move/move.ts';
import type { Vm, VmStatus } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { BackoffView } from './backoff.ts';
import type { Seen } from './seen.ts';

/** The VM that a microVM of this host belongs to, even after a rename. */
export function ownerOf(state: ClusterState, { name, managed }: ObservedVm): Vm | undefined {
  const namesake = state.vm(name);
  if (namesake?.uid === managed?.uid) return namesake;
  for (const vm of state.vms()) if (vm.uid === managed?.uid) return vm;
  return undefined;
}

/**
 * Returns a VM's status while `former`, its microVM under the earlier name, still exists. The status keeps its
 * `observedGeneration`, which tells the cluster that the rename is unfinished. `ignored` is set if the guest has ignored
 * its stop.
 */
export function renamingStatus(
  vm: Vm,
  former: ObservedVm,
  { backoff, wallMs }: { readonly backoff: BackoffView; readonly wallMs: number },
  ignored?: Seen,
): VmStatus {
  const { uid, status } = vm;
  const { name, process, killed } = former;
  const failure = backoff.attempt(name, 'stop', uid)?.failure ?? backoff.attempt(name, 'remove', uid)?.failure;
  if (isLeaving(vm)) return status;
  if (ignored !== undefined)
    return { ...status, ...ignored, sinceMs: status.phase === ignored.phase ? status.sinceMs : wallMs };
  if (process === undefined && failure === undefined) return { ...status, ...(killed && { killed }) };
  const { reason = 'Renamed', message = `shuts down as ${name}` } = failure ?? {};
  const sinceMs = status.phase === 'stopping' ? status.sinceMs : wallMs;
  return { ...status, phase: 'stopping', reason: reason.slice(0, 64), message: message.slice(0, 1024), sinceMs };
}
