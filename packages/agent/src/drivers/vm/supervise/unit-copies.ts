/**
 * Writes the lines of a unit with which its processes find n3x's copies of secrets at the paths of the originals. They
 * change only the unit's own mount namespace: systemd.exec(5).
 *
 * systemd would create a missing mount point on the host, where it could block the link of agenix. So the nearest folder
 * that exists is covered with an empty tmpfs, and its other entries are mounted there again.
 */
import { dirname, join, relative } from 'node:path';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { realpath, stat } from '../../../base/disk.ts';
import { namesIn, unlessMissing } from '../../../base/files.ts';
import { isInMemory } from '../../../base/in-memory.ts';
import { unitCredential } from '../../../secrets/carried-files.ts';
import type { GuestCopy } from '../../../secrets/guest-copies.ts';

function quoted(path: string): string {
  return `"${path.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('%', '%%')}"`;
}

async function isFolder(path: string): Promise<boolean> {
  return (await unlessMissing(stat(path), 'ELOOP'))?.isDirectory() === true;
}

async function nearestFolder(path: string): Promise<string> {
  return (await isFolder(path)) ? path : await nearestFolder(dirname(path));
}

/** The lines that cover a folder, and bring back all its entries but `replaced`. */
async function coverLines(folder: string, replaced: ReadonlySet<string>): Promise<string[]> {
  const { mode, uid, gid } = await stat(folder);
  // No image of the guest may be created in memory instead of on a disk. But QEMU's virtiofsd needs a folder in /run.
  const access = (await isInMemory(folder)) ? 'rw' : 'ro';
  const options = `${access},mode=${(mode & 0o777).toString(8)},uid=${uid},gid=${gid}`;
  const lines = [`TemporaryFileSystem=${quoted(`${folder}:${options}`)}`];
  for (const name of await namesIn(folder)) {
    const path = join(folder, name);
    const real = await unlessMissing(realpath(path), 'ELOOP');
    // systemd mounts /run/credentials itself. /etc/mtab leads to the process that asks.
    if (real === undefined || replaced.has(name) || path === '/run/credentials' || real.startsWith('/proc/')) continue;
    if (!/\p{Cc}/u.test(name)) lines.push(`BindPaths=-${quoted(path)}`);
  }
  return lines;
}

/** The lines for the section `[Service]`. Mount points in `ownFolder`, the VM's directory, are simply created. */
export async function copyLines(copies: readonly GuestCopy[], ownFolder: string): Promise<string[]> {
  const covered = new Map<string, Set<string>>();
  const lines: string[] = [];
  for (const { type, path, copy, isReadOnly } of copies) {
    const credential = unitCredential(path);
    if (credential !== undefined) {
      lines.push(`LoadCredential=${`${credential.id}:${copy}`.replaceAll('%', '%%')}`);
      continue;
    }
    lines.push(`${isReadOnly ? 'BindReadOnlyPaths' : 'BindPaths'}=${quoted(copy)}:${quoted(path)}`);
    // The unit's stop mounts a credential again, and the host's own file may be gone by then.
    if (isBelow(path, ownFolder) || (type === 'share' && (await isFolder(path)))) continue;
    const folder = await nearestFolder(dirname(path));
    const [name = ''] = relative(folder, path).split('/');
    covered.set(folder, (covered.get(folder) ?? new Set<string>()).add(name));
  }
  // A folder that has its own cover is not brought back.
  for (const folder of covered.keys()) covered.get(dirname(folder))?.add(relative(dirname(folder), folder));
  for (const [folder, replaced] of covered) lines.push(...(await coverLines(folder, replaced)));
  return lines;
}
