/** The root disk: the volume that a Nix-built guest mounts at `/`. */
import type { Note } from '../note.ts';

/** The smallest size in MiB with which a guest is known to boot. */
export const DISK_MIB_MIN = 256;

/** Returns a note if a volume is mounted at `/` and is smaller than {@link DISK_MIB_MIN}. */
export function smallDiskNotes(volume: { name: string; sizeMib: number; mountPoint?: string | undefined }): Note[] {
  if (volume.mountPoint !== '/' || volume.sizeMib >= DISK_MIB_MIN) return [];
  const message = `${volume.name} is the guest's whole disk, and with less than ${DISK_MIB_MIN}M the guest may not boot`;
  return [{ code: 'SmallRootDisk', message }];
}
