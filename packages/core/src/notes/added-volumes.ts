/** Notes on the volumes that a new spec adds to an existing VM. */
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Note } from '../model/note.ts';
import { bootOf, type VmSpec } from '../model/vm/vm.ts';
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

/**
 * Yields notes on the volumes that `after` adds: a root disk that is too small, or a mount that hides existing files.
 */
export function* addedVolumeNotes(before: VmSpec, after: VmSpec): Generator<Note> {
  for (const volume of volumeSpecs(after)) {
    const { name, mountPoint } = volume;
    if (volumeSpecs(before).some((one) => one.name === name)) continue;
    yield* smallDiskNotes(volume);
    if (mountPoint === undefined || !hasFilesAt(before, mountPoint)) continue;
    const message = `volume ${name} starts empty, and hides any files that the guest has in ${mountPoint}: to keep using them, mount it elsewhere first, and copy them`;
    yield { code: 'FilesHidden', message };
  }
}
