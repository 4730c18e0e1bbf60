/** Notes for a VM that would start on empty or outdated data, while its real data is in a kept volume. */
import { firstFew } from '../base/first-few.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Note } from '../model/note.ts';
import { type Power, type Vm, type VmSpec, type Volume, vmVolumes } from '../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../model/volume/volume.ts';

/** Whether a detached volume has the last data of its former VM. */
export function hasLastData({ standalone, deleting, replaced, recreatedAs }: StoredVolume): boolean {
  return (standalone ?? deleting ?? replaced ?? recreatedAs) === undefined;
}

/** The volumes that stay when a VM is deleted. With `keepsAll`, also those that are not marked for that. */
function outliving(vm: Vm, keepsAll = false): VmVolume[] {
  return vmVolumes(vm).filter(({ keep, created }) => created && (keepsAll || keep === true));
}

/** The volumes that former VMs of this name have left, including a VM whose deletion may end at any moment. */
function keptVolumes(state: ClusterState, name: string): (StoredVolume | VmVolume)[] {
  const vm = state.vm(name);
  const detached = [...state.table('volume').all()].filter((one) => one.formerVm === name && hasLastData(one));
  return vm?.deleting === true ? [...detached, ...outliving(vm)] : detached;
}

/** Whether a guest's own configuration may declare images and shares, which then get volumes. */
function mayDeclareVolumes({ source }: VmSpec): boolean {
  return source.kind === 'flake' || source.modules.length > 0;
}

/** Whether a new VM with this spec may have any volume. */
export function mayHaveVolumes(spec: VmSpec): boolean {
  return volumeSpecs(spec).length > 0 || mayDeclareVolumes(spec);
}

/** Yields the notes for a new VM that does not take the volumes that a former VM of its name has left. */
export function* keptVolumeNotes(state: ClusterState, vm: string, spec: VmSpec, power?: Power): Generator<Note> {
  if (!mayHaveVolumes(spec)) return;
  const asked = volumeSpecs(spec);
  for (const kept of keptVolumes(state, vm)) {
    const { name, uid, declared } = kept;
    if (asked.some(({ from }) => from === uid)) continue;
    const namesake = asked.find((one) => one.name === name);
    const taken = state.table('volume').get(namesake?.from);
    const orDelete = `or delete it with \`n3xctl volume delete ${uid}\``;
    if (namesake !== undefined && namesake.from === undefined) {
      const mount = namesake.mountPoint === undefined ? '' : `,mount=${namesake.mountPoint}`;
      const wayOut = `add "from: ${uid}" in a file, volumes.${name}.from = "${uid}" in a flake, or write the volume as name=${name},from=${uid}${mount}`;
      const message = `volume ${name} starts empty: for the data of the former ${vm}, ${wayOut}, ${orDelete}`;
      yield { code: 'VolumeStartsEmpty', message };
    } else if (taken?.replaced !== undefined && taken.formerVm === vm) {
      const message = `volume ${name} starts with the data from before a ${taken.replaced.by}: for the last data of the former ${vm}, take it from ${uid} instead of ${taken.uid}`;
      yield { code: 'VolumeOutdated', message };
    } else if (declared !== undefined && mayDeclareVolumes(spec) && power !== 'stopped') {
      // Only `volume attach` gives such a volume back, and that needs a stopped VM.
      const wayOut = `create the VM stopped and run \`n3xctl volume attach ${uid} ${vm}\``;
      const message = `${declared.path} starts empty: for the data of the former ${vm}, ${wayOut}, ${orDelete}`;
      yield { code: 'VolumeStartsEmpty', message };
    }
  }
}

/** Returns a note for a volume that a VM gets in the place of a detached one of the same name. */
export function namesakeNotes(state: ClusterState, vm: string, { name }: Volume): Note[] {
  const kept = keptVolumes(state, vm).find((one) => one.name === name);
  if (kept === undefined) return [];
  const message = `volume ${name} starts empty, and its data is in a detached volume: \`n3xctl volume attach ${kept.uid} ${vm}\` brings that back`;
  return [{ code: 'VolumeStartsEmpty', message }];
}

/** Returns a note for a deleted VM of a set, whose successor does not get the volumes that it leaves. */
export function leftVolumeNotes(vm: Vm, keepsAll: boolean): Note[] {
  const uids = outliving(vm, keepsAll).map(({ uid }) => uid);
  if (uids.length === 0) return [];
  const message = `the next ${vm.name} starts empty, and the data stays in ${firstFew(uids, 4)}: \`n3xctl volume attach\` gives it back`;
  return [{ code: 'VolumeStartsEmpty', message }];
}
