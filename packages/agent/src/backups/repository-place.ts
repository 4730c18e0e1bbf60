/**
 * Checks which file system a repository with a local path is really on. If its NAS is not mounted, restic would create
 * the repository in the empty mount point.
 */
import { dirname, join, relative, resolve } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import type { Note } from '@n3x/core/model/note';
import { isInMemory } from '@n3x/core/model/volume/pool';
import { realpath } from '../base/disk.ts';
import { readIfThere, unlessMissing } from '../base/files.ts';
import { withDeadline } from '../base/waiting.ts';
import type { Target } from './restic-error.ts';

/** The tables of file systems that should be mounted, and that are mounted. Both have the format of fstab(5). */
const MOUNT_TABLES = { wanted: '/etc/fstab', mounted: '/proc/self/mounts' };
/** Time limit in ms for resolving symbolic links, because a link may lead to a NAS that hangs. */
const LINKS_MS = 5_000;

/** The directories that exist only to mount file systems in. */
const MOUNT_DIRECTORIES = ['/mnt', '/media'];

/** Reads the type of the file system at each mount point. A later mount hides an earlier one. */
async function mountTypes(table: string): Promise<Map<string, string>> {
  const entries = ((await readIfThere(table)) ?? '').split('\n').flatMap((line): [string, string][] => {
    const [device = '', point = '', type = ''] = line.trim().split(/\s+/);
    if (device.startsWith('#') || !point.startsWith('/')) return [];
    const path = point.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)));
    return [[resolve(path), type]];
  });
  return new Map(entries);
}

/** The mount points above a path, other than the root. */
function mountsAbove(path: string, points: readonly string[]): string[] {
  return points.filter((point) => `${path}/`.startsWith(`${point}/`));
}

/** The path without symbolic links, as far as it exists. */
async function withoutLinks(path: string): Promise<string> {
  for (let part = path; part !== '/'; part = dirname(part)) {
    const real = await unlessMissing(realpath(part), 'ENOTDIR', 'ELOOP', 'EACCES');
    if (real !== undefined) return join(real, relative(part, path));
  }
  return path;
}

/**
 * Checks a new target on this host. Throws `N3X_REFUSED` if the fstab has a file system for its path that is not
 * mounted. Returns a note if the path is in memory, or on the root file system. That is also the case for an unmounted
 * NAS that the fstab does not list.
 */
export async function checkRepositoryPlace(
  { name, settings }: Target,
  host: string,
  tables = MOUNT_TABLES,
): Promise<Note[]> {
  const { repository } = settings;
  if (!repository.startsWith('/')) return [];
  const types = await mountTypes(tables.mounted);
  const mounted = [...types.keys()];
  const absolute = resolve(repository);
  // A path on a mounted file system is not touched here, because that may hang.
  const path =
    mountsAbove(absolute, mounted).length > 0
      ? absolute
      : await withDeadline(withoutLinks(absolute), LINKS_MS, `reading ${repository} on host ${host}`, () => undefined);
  const missing = mountsAbove(path, [...(await mountTypes(tables.wanted)).keys()]).find(
    (point) => !mounted.includes(point),
  );
  if (missing !== undefined) {
    const message = `${missing} is not mounted on host ${host}, so backups to ${repository} would fill the disk beneath it: mount it there, and repeat this`;
    throw new N3xError('N3X_REFUSED', message);
  }
  const [point = '/'] = mountsAbove(path, mounted).sort((a, b) => b.length - a.length);
  if (isInMemory(types.get(point))) {
    const message = `${repository} is in the memory of ${host}, so a reboot deletes its backups: choose a path on a NAS or a disk`;
    return [{ code: 'TargetMisplaced', message }];
  }
  if (point !== '/') return [];
  if (mountsAbove(path, MOUNT_DIRECTORIES).length > 0) {
    const message = `nothing is mounted at ${repository} on ${host}, so its backups fill that host's own disk, and are lost with it: first mount the NAS or the disk`;
    return [{ code: 'TargetMisplaced', message }];
  }
  const advice = `If a NAS or a disk belongs there, run \`n3xctl backup target delete ${name}\`, mount it, and create the target again`;
  const message = `${repository} is on the root file system of ${host}, so its backups are lost with that host. ${advice}`;
  return [{ code: 'TargetOnOwnDisk', message }];
}
