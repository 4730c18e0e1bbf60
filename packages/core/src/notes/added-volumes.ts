/** Notes on the volumes that a new spec adds to an existing VM. */
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Note } from '../model/note.ts';
import { bootOf, type VmSpec, type Volume } from '../model/vm/vm.ts';
import { smallDiskNotes } from '../model/volume/root-disk.ts';

/**
 * Whether the guest may keep files below this path on a disk: it is image-based, or a volume is mounted at or above the
 * path.
 */
function hasFilesAt(spec: VmSpec, path: string): boolean {
  const isAbove = (mountPoint: string) => `${path}/`.startsWith(mountPoint.replace(/\/?$/, '/'));
  return (
    bootOf(spec.source) !== undefined || volumeSpecs(spec).some(({ mountPoint }) => mountPoint && isAbove(mountPoint))
  );
}

function addedVolumes(before: VmSpec, after: VmSpec): Volume[] {
  return volumeSpecs(after).filter(({ name }) => !volumeSpecs(before).some((one) => one.name === name));
}

/** Returns a note for each volume that `after` adds, and mounts where the guest may have files. */
export function hiddenFileNotes(before: VmSpec, after: VmSpec): Note[] {
  return addedVolumes(before, after).flatMap(({ name, mountPoint }) => {
    if (mountPoint === undefined || !hasFilesAt(before, mountPoint)) return [];
    const message = `volume ${name} hides any files that the guest has in ${mountPoint}: to keep using them, mount it elsewhere first, and copy them`;
    return { code: 'FilesHidden', message };
  });
}

/** Returns notes on the volumes that `after` adds: a root disk that is too small, or a mount that hides files. */
export function addedVolumeNotes(before: VmSpec, after: VmSpec): Note[] {
  return [...addedVolumes(before, after).flatMap(smallDiskNotes), ...hiddenFileNotes(before, after)];
}
