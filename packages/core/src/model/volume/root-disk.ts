/** The volume that holds all files of a guest that Nix builds. */
import type { Note } from '../note.ts';

/** The least size in MiB with which a guest is known to boot. */
export const DISK_MIB_MIN = 256;

/** A note for a smaller volume at `/`. */
export function smallDiskNotes(volume: { name: string; sizeMib: number; mountPoint?: string | undefined }): Note[] {
  if (volume.mountPoint !== '/' || volume.sizeMib >= DISK_MIB_MIN) return [];
  const message = `${volume.name} is the guest's whole disk, and with less than ${DISK_MIB_MIN}M the guest may not boot`;
  return [{ code: 'SmallRootDisk', message }];
}
