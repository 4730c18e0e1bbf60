/** Notes about an existing volume that is attached to a VM. They need the state before that change. */

import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Note } from '../model/note.ts';
import { isMachineVolume, ROOT_VOLUME } from '../model/vm/boot-limits.ts';
import { bootOf, type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../model/volume/volume.ts';

/**
 * Whether a guest might boot from this volume instead of its own disk. A guest finds its root by the id of a partition
 * or a file system, and copies of one disk or image share these ids.
 */
function mayBeBooted(spec: VmSpec, { uid, fsType, name, madeAs = name, madeFrom }: StoredVolume): boolean {
  const root = volumeSpecs(spec).find((one) => !isMachineVolume(one));
  if (bootOf(spec.source) === undefined || root === undefined || root.from === uid || fsType !== 'none') return false;
  return madeAs === root.name || madeAs === ROOT_VOLUME || (madeFrom?.type === 'image' && madeFrom.name === root.image);
}

/** Yields the notes for a member of a set that gives up its volume `old` for the attached one. */
function* exchangeNotes(vm: string, spec: VmSpec, old: VmVolume): Generator<Note> {
  if (old.created) {
    const message = `the former ${old.name} of ${vm} is detached: \`n3xctl volume attach ${old.uid} ${vm}\` brings it back`;
    yield { code: 'VolumeExchanged', message };
  }
  if (bootOf(spec.source)?.cloudInit && volumeSpecs(spec).find((one) => !isMachineVolume(one))?.name === old.name) {
    const message = 'on the disk of an earlier VM, cloud-init replaces the host keys, and runs the user-data again';
    yield { code: 'NewInstance', message };
  }
}

/** Returns the notes for attaching the volume `uid` to the VM `vm` with this spec, optionally under the name `as`. */
export function takenVolumeNotes(state: ClusterState, vm: string, spec: VmSpec, uid: string, as?: string): Note[] {
  const volume = state.table('volume').get(uid);
  if (volume === undefined) return [];
  const notes: Note[] = [];
  const replacedBy = volume.replaced ? `a ${volume.replaced.by}` : volume.recreatedAs && '`vm recreate-volumes`';
  // The spec counts too, because a declaration in a file keeps its `from` when its VM is renamed.
  if (replacedBy !== undefined && (volume.formerVm === vm || volumeSpecs(spec).some(({ from }) => from === uid))) {
    const message = `${replacedBy} has replaced volume ${uid}: it has the writes until then, and lacks those of its successor${volume.formerVm === vm ? '' : `. From now on it is not listed as data of ${volume.formerVm}, so note its uid if you may go back to it`}`;
    notes.push({ code: 'ReplacedVolume', message });
  }
  const member = state.vm(vm);
  // A member of a set exchanges its volume of the same name for the attached one.
  const old = member?.memberOf && vmVolumes(member).find(({ name }) => name === (as ?? volume.name));
  if (old !== undefined) return [...notes, ...exchangeNotes(vm, spec, old)];
  if (mayBeBooted(spec, volume)) {
    const message = `volume ${uid} is a system disk. If it has the same origin as the disk of ${vm}, the guest may boot either: read it in a VM from another image`;
    notes.push({ code: 'SecondSystemDisk', message });
  }
  return notes;
}

/**
 * Returns the notes for a VM whose volumes a user has chosen after a recovery. `unchosenUids` has the uids of the volumes that
 * were not chosen, separated by commas.
 */
export function resolvedNotes(before: Vm, { name: vm, spec, volumes = [] }: Vm, unchosenUids: string): Note[] {
  const added = volumeSpecs(spec).filter((one) => !volumeSpecs(before.spec).some((old) => same(old, one)));
  const notes = added
    .filter(({ fsType }) => fsType !== 'none')
    .map(({ name }): Note => {
      const message = `the mount point of volume ${name} is lost: set it with \`n3xctl vm edit ${vm}\` before you start the VM`;
      return { code: 'NotMounted', message };
    });
  for (const { uid, name, former } of volumes) {
    if (former === undefined || same(former, before.volumes?.find((one) => one.uid === uid)?.former)) continue;
    const message = `${former.host} deletes its image of volume ${name} once ${vm} has run: copy what you need before you start it`;
    notes.push({ code: 'OldImageGoes', message });
  }
  const message = `the other data stays as ${unchosenUids.replaceAll(',', ', ')}, until you run \`n3xctl volume delete\``;
  return unchosenUids === '' ? notes : [...notes, { code: 'DataKept', message }];
}
