/** Says where a host keeps data that no guest runs with. */

import { pastedWord } from '../base/shell-word.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import type { Vm } from '../model/vm/vm.ts';
import { vmVolumes } from '../model/vm/vm.ts';
import type { VmVolume } from '../model/volume/volume.ts';

/** Patterns of the shell for the paths at which the files of a folder, or an image from outside its VM's directory, may be parked. */
export function parkedPaths(state: ClusterState, { uid, pool, place, declared, fsType }: VmVolume): string[] {
  const directory = state.host(place?.hostId)?.settings.pools?.find(({ name }) => name === pool)?.path;
  const pooled = `${directory === undefined ? 'POOL' : pastedWord(directory)}/${uid}/${fsType === 'folder' ? 'tree/files' : 'volume.img'}`;
  if (declared?.path.startsWith('/') !== true) return [pooled];
  // A mount point or a subvolume has its stash inside.
  const above = [
    declared.path.slice(0, declared.path.lastIndexOf('/')),
    ...(fsType === 'folder' ? [declared.path] : []),
  ];
  return [...above.map((one) => `${one && pastedWord(one)}/.n3x-${uid}-*/data`), pooled];
}

/** Returns notes, for a VM that is being deleted, on the kept volumes that leave their paths. */
export function parkedNotes(state: ClusterState, vm: Vm): Note[] {
  return vmVolumes(vm).flatMap((volume): Note[] => {
    const { uid, keep, declared } = volume;
    if (keep !== true || declared?.path.startsWith('/') !== true || declared.isShared === true) return [];
    const message = `${declared.path} is kept as volume ${uid}, and moves to ${parkedPaths(state, volume)[0]}: \`n3xctl volume attach ${uid} VM\` gives it to another VM`;
    return [{ code: 'DataStays', message }];
  });
}
