/**
 * Turns the volume changes in a collection's plan into commands. A plan identifies a volume by its VM and its name,
 * because the volumes of a new VM get their uids only when the log entry is applied.
 */
import { type VmSpec, vmVolumes } from '../../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import type { VolumeCommand } from '../volume/commands.ts';
import { volumeOf } from '../volume/volume-of.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import type { CollectionApply, Item, Step } from './commands.ts';

type VolumeStep = VolumeCommand<'volumeGrow' | 'volumeSet'>;

/** The volume that a VM has under this name, or that a new VM with `spec` would take. */
export function volumeCalled(
  state: ClusterState,
  owner: { readonly name: string; readonly spec: VmSpec | undefined },
  name: string,
): VmVolume | StoredVolume | undefined {
  const vm = state.vm(owner.name);
  if (vm !== undefined) return vmVolumes(vm).find((one) => one.name === name);
  const from = owner.spec && volumeSpecs(owner.spec).find((one) => one.name === name)?.from;
  return from === undefined ? undefined : volumeOf(state, from)?.volume;
}

/** The commands for those volumes of an item that exist in this state. */
export function volumeSteps(state: ClusterState, item: Item): VolumeStep[] {
  return (item.volumes ?? []).flatMap(({ name, sizeMib, settings }): VolumeStep[] => {
    const spec = item.steps.find((step) => step.type === 'vmCreate')?.spec;
    const uid = volumeCalled(state, { name: item.name, spec }, name)?.uid;
    if (uid === undefined) return [];
    return [
      ...(sizeMib === undefined ? [] : [{ type: 'volumeGrow', uid, sizeMib } as const]),
      ...(settings === undefined ? [] : [{ type: 'volumeSet', uid, changes: settings } as const]),
    ];
  });
}

/** All commands that a plan stands for in this state. */
export function commandsOf(state: ClusterState, { items }: CollectionApply): (Step | VolumeStep)[] {
  return items.flatMap((item) => [...item.steps, ...volumeSteps(state, item)]);
}
