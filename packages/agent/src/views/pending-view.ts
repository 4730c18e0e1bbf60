/** Builds the `pending` field of a VM's view: the requested changes that have not taken effect yet. */
import type { VmView } from '@n3x/core/api/schemas';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { wantedSpec } from '@n3x/core/model/pending/pending';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { hotPluggedVolumes, needsRestartFor } from '@n3x/core/model/volume/hot-plug';
import { pendingProblem } from '@n3x/core/notes/pending';

/** Returns the names of the new volumes for which the running guest needs a restart. */
function waitingVolumes(vm: Vm): string[] {
  const { spec, status, power } = vm;
  // The uids of the volumes that were added after the guest's process had started.
  const addedSinceBoot = hotPluggedVolumes(vm, status.bootedRunner);
  if (addedSinceBoot.length === 0 || spec.source.kind !== 'inline' || power !== 'running') return [];
  const { source } = spec;
  return vmVolumes(vm).flatMap(({ uid, name }) =>
    addedSinceBoot.includes(uid) && needsRestartFor(source, name) ? name : [],
  );
}

/** Returns the spec changes and volumes that the VM does not have yet. Undefined if there are none. */
export function pendingView(state: ClusterState, vm: Vm): VmView['pending'] {
  const volumes = waitingVolumes(vm);
  if (vm.pending === undefined && volumes.length === 0) return undefined;
  const problem = pendingProblem(state, vm);
  return {
    spec: wantedSpec(vm),
    fields: vm.pending?.fields ?? [],
    ...(volumes.length > 0 && { volumes }),
    ...(problem !== undefined && { problem }),
  };
}
