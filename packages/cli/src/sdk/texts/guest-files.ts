/** The files in a backup or a snapshot as text. */
import type { BackupFiles, GuestFile } from '@n3x/core/api/backup-content-routes';
import { formatTime } from './age.ts';
import { printable } from './printable.ts';

/** Which backup or snapshot was read. */
export function sourceText({ source, vm, atMs }: BackupFiles): string {
  const which = source.snapshot === undefined ? `backup ${source.backup.slice(0, 8)}` : `snapshot ${source.snapshot}`;
  return `${which} of ${vm}, taken ${formatTime(atMs)}`;
}

/** The name of a file, and the target of a link. */
export function fileName({ name, target }: GuestFile): string {
  return printable(target === undefined ? name : `${name} -> ${target}`);
}

/** A file system with its type and its mount points, like `root:2 (ext4 at /)`. */
export function filesystemText({ name, type, places }: BackupFiles['filesystems'][number]): string {
  return printable(`${name} (${type}${places.length === 0 ? '' : ` at ${places.join(' and ')}`})`);
}
