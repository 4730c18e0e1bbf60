/**
 * Unpacks the image in which release 0.5.0 has kept a share. A guest that has run since then still has it mounted, and
 * the backups and snapshots of that release have it too.
 */

import { basename } from 'node:path';
import { mkdir, readFile, realpath, rmdir } from '../../../base/disk.ts';
import { unlessCode, unlessGone, unlessMissing } from '../../../base/files.ts';
import { listMounts } from '../../../base/mounts.ts';
import { runHelper } from './confine.ts';
import { syncFileSystem } from './tools.ts';

/** Where the image of a share is mounted. Undefined when it is not. */
export async function mountPointOf(image: string): Promise<string | undefined> {
  const real = await unlessMissing(realpath(image));
  if (real === undefined) return undefined;
  for (const { type, source, point } of await listMounts()) {
    if (type !== 'ext4') continue;
    const file = source.startsWith('/dev/loop')
      ? (await unlessGone(readFile(`/sys/class/block/${basename(source)}/loop/backing_file`, 'utf8')))?.trimEnd()
      : await unlessMissing(realpath(source));
    if (file === real) return point;
  }
  return undefined;
}

/** Unmounts the image of a share whose guest has ended. Its mount point goes too, so that no guest starts on an empty folder. */
export async function unmountShare(image: string): Promise<void> {
  const point = await mountPointOf(image);
  if (point === undefined) return;
  await runHelper(`unmount ${point}, so end the processes that use it`, ['unmount', point, String(process.pid)]);
  await unlessCode(rmdir(point), 'ENOTEMPTY', 'EBUSY');
}

/** Copies the files in the image of a share to the new directory `files`, durably. The image stays. */
export async function unpackShare(image: string, files: string): Promise<void> {
  await unmountShare(image);
  const point = `${files}.mount`;
  await mkdir(point, { recursive: true, mode: 0o700 });
  await runHelper(`unpack the share in ${image}`, ['unpack', image, point, files]);
  await rmdir(point);
  await syncFileSystem(files);
}
