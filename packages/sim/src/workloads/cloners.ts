/**
 * Draws the requests of users who clone and rename VMs. There are few names, so a VM often gets the name that another
 * VM has just given up.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { PickRandom } from './asker.ts';

const NAME_COUNT = 7;
const VMS_MAX = 5;

/** What a user looks at for one request. */
interface View {
  readonly state: ClusterState;
  readonly vm: Vm;
  readonly pick: PickRandom;
  readonly random: Random;
}

/** Draws a name for a VM, usually one that is free. */
function newName({ state, pick, random }: View): string {
  const names = Array.from({ length: NAME_COUNT }, (_, at) => `db-${at}`);
  return pick(random.below(8) === 0 ? names : names.filter((name) => state.vm(name) === undefined)) ?? 'db-0';
}

/** Clones the VM as it is, or from a snapshot, sometimes to another host. */
export function clone(view: View): Command | undefined {
  const { state, vm, pick, random } = view;
  if (state.vmCount >= VMS_MAX) return undefined;
  const snapshot = pick([...state.table('snapshot').all()].filter((one) => one.vm === vm.name))?.id;
  const host = pick([...state.hosts()])?.name;
  return {
    type: 'vmClone',
    name: vm.name,
    to: newName(view),
    uid: `c${state.index}-${random.below(1_000_000)}`,
    power: random.below(4) === 0 ? 'stopped' : 'running',
    ...(random.below(3) === 0 && snapshot && { snapshot }),
    ...(random.below(3) === 0 && host && { host }),
  };
}

/** Renames the VM, whatever it is doing. */
export function rename(view: View): Command {
  return { type: 'vmRename', name: view.vm.name, to: newName(view) };
}

/** Deletes the VM if the maximum number of VMs is reached, so that the next clone is possible. */
export function discard({ state, vm }: View): Command | undefined {
  return state.vmCount < VMS_MAX ? undefined : { type: 'vmDelete', name: vm.name };
}

/** Gives the VM a volume without stopping it, or creates one without a VM. */
export function addVolume({ state, vm, random }: View): Command {
  const volume = { name: 'late', sizeMib: 64, fsType: 'ext4' } as const;
  if (random.below(3) > 0) return { type: 'volumeCreate', name: vm.name, volume };
  return { type: 'volumeCreateDetached', ...volume, name: `spare-${state.index}` };
}
