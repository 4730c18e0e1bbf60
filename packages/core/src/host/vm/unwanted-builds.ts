/** Finds builds in progress that nobody wants any more. */
import type { ClusterState } from '../../machine/state/state.ts';
import { isLeaving, moveTargetId } from '../../model/move/move.ts';
import { buildGeneration } from '../../model/vm/vm.ts';
import type { DriverAction, DriverVm } from '../../ports/driver.ts';

/**
 * Names of VMs whose build on this host must be cancelled: the VM was deleted or stopped, is moving to another host, or
 * needs another build. A build may take hours, and blocks all other work on its VM.
 */
export function unwantedBuilds(
  state: ClusterState,
  hostId: number,
  inFlight: ReadonlyMap<string, DriverAction>,
): string[] {
  const unwanted: string[] = [];
  for (const [name, action] of inFlight) {
    if (action.type === 'build' && !isWanted(state, hostId, action.vm)) unwanted.push(name);
  }
  return unwanted;
}

/**
 * Whether the VM still needs this build here. The epoch is ignored: a build for a move stays useful even if the VM's
 * old host was lost meanwhile.
 */
function isWanted(state: ClusterState, hostId: number, { name, uid, generation }: DriverVm): boolean {
  const vm = state.vm(name);
  if (vm === undefined || vm.uid !== uid || vm.deleting || buildGeneration(vm) > generation) return false;
  if (moveTargetId(vm) === hostId) return true;
  return vm.assignment?.hostId === hostId && vm.power === 'running' && !isLeaving(vm);
}
