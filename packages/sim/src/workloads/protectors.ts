/** Users who protect VMs, and others who try every way to delete these VMs or their data. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Vm, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { PickRandom } from './asker.ts';

const SET = 'pool';
const TEMPLATE = vmSpecSchema.parse({ vcpu: 1, memoryMib: 64, source: { kind: 'inline' } });

/** The input for choosing one request. */
interface RequestContext {
  readonly state: ClusterState;
  readonly pick: PickRandom;
  readonly random: Random;
}

/** Returns a command that protects a random VM, or occasionally lifts its protection. */
export function protectOrLift({ state, pick, random }: RequestContext): Command | undefined {
  const vm = pick([...state.vms()]);
  return vm && { type: 'vmProtect', name: vm.name, isOn: random.below(8) > 0 };
}

/** Returns a command that creates, scales or deletes the set, which can delete its VMs. */
function setRequest(state: ClusterState, random: Random): Command {
  if (state.table('vmset').get(SET) === undefined) {
    const limits = { replicas: 2, maxUnavailable: 1, onFailure: 'rollback' } as const;
    return { type: 'vmSetCreate', name: SET, uid: `pool${state.index}`, template: TEMPLATE, ...limits };
  }
  if (random.below(6) === 0) return { type: 'vmSetDelete', name: SET };
  return { type: 'vmSetScale', name: SET, replicas: random.below(3) };
}

/**
 * Returns commands that would destroy the VM or its data. Call it only for a VM that is protected in the user's view,
 * or the workload would have no data left.
 */
function destructiveRequests(state: ClusterState, vm: Vm, pick: PickRandom): (Command | undefined)[] {
  const { name, spec, modifiedIndex: ifModifiedIndex } = vm;
  const volume = pick(vm.volumes ?? []);
  const replaced = pick([...state.table('volume').all()].filter(({ formerVm }) => formerVm === name));
  const snapshot = pick([...state.table('snapshot').all()].filter((one) => one.vm === name));
  return [
    { type: 'vmDelete', name },
    { type: 'vmDelete', name, keepVolumes: true },
    // The data checkers do not support disposable VMs. `ifModifiedIndex` makes this update fail if the protection was
    // lifted meanwhile.
    { type: 'vmUpdate', name, spec: { ...spec, disposable: true }, rebuild: false, ifModifiedIndex },
    volume && { type: 'volumeDetach', uid: volume.uid },
    replaced && { type: 'volumeDelete', uid: replaced.uid },
    snapshot && { type: 'snapshotDelete', id: snapshot.id },
  ];
}

/**
 * Returns a request that would delete a protected VM or its data. Sometimes, and if no VM is protected, it returns a
 * request about the set instead.
 */
export function destroy({ state, pick, random }: RequestContext): Command | undefined {
  const vm = pick([...state.vms()].filter((one) => one.protected === true));
  return vm === undefined || random.below(4) === 0
    ? setRequest(state, random)
    : pick(destructiveRequests(state, vm, pick));
}
