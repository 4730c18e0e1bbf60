/** The mount points that n3xd sees. The kernel lists them without asking their file systems, so a dead server holds up nothing. */

import { basename, dirname, join } from 'node:path';
import { openTree, readFile, realpath } from './disk.ts';
import { DriverFailure } from './failure.ts';
import { unlessMissing } from './files.ts';

/** The fifth field of a line, in which the kernel escapes white space and backslashes: proc_pid_mountinfo(5). */
function mountPointOf(line: string): string {
  const field = line.split(' ')[4] ?? '';
  return field.replace(/\\([0-7]{3})/g, (_escape, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/**
 * The mount points at or below `path`, with bind mounts and mounted files. Each is listed once, and after those above it.
 * All begin with `path`, even if that leads through a symbolic link. Empty when `path` does not exist.
 */
export async function mountPointsIn(path: string): Promise<string[]> {
  const real = await unlessMissing(realpath(path));
  if (real === undefined) return [];
  const inside = join(real, '/');
  const points = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').map(mountPointOf);
  const found = points.filter((point) => point === real || point.startsWith(inside));
  return [...new Set(found)].sort().map((point) => join(path, point.slice(real.length)));
}

/** Rejects with a `DriverFailure` if something is mounted at or below a path that a user wants to delete. */
export async function refuseMounts(path: string): Promise<void> {
  await using parent = await openTree(dirname(path));
  await using entry = await parent.child(basename(path));
  const mount = entry?.kind === 'file' ? undefined : (await mountPointsIn(path)).at(-1);
  if (mount === undefined) return;
  throw new DriverFailure(
    'Collision',
    `${mount} is a mount point, and n3x deletes nothing in it: unmount it first`,
    false,
  );
}
