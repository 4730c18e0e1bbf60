/** The mount points that n3xd sees. The kernel lists them without asking their file systems, so a dead server holds up nothing. */

import { basename, dirname, join } from 'node:path';
import { openTree, readFile, realpath } from './disk.ts';
import { DriverFailure } from './failure.ts';
import { readIfThere, unlessMissing } from './files.ts';

/** A mounted file system. */
export interface Mount {
  readonly point: string;
  readonly options: readonly string[];
  readonly type: string;
  readonly source: string;
}

/** Both lists of mounts escape white space and backslashes. */
function unescaped(field = ''): string {
  return field.replace(/\\([0-7]{3})/g, (_escape, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/** All mounts, oldest first: proc_pid_mountinfo(5). */
export async function listMounts(): Promise<Mount[]> {
  const lines = (await readFile('/proc/self/mountinfo', 'utf8')).trimEnd().split('\n');
  return lines.map((line) => {
    const fields = line.split(' ');
    const [type = '', source] = fields.slice(fields.indexOf('-') + 1);
    return { point: unescaped(fields[4]), options: fields[5]?.split(',') ?? [], type, source: unescaped(source) };
  });
}

/** The mount points in fstab(5), mounted or not. NixOS lists all of its `fileSystems` there. */
export async function configuredMounts(): Promise<string[]> {
  const lines = ((await readIfThere('/etc/fstab')) ?? '').split('\n');
  return lines.flatMap((line) => /^\s*[^#\s]\S*\s+(\/\S*?)\/*\s/.exec(line)?.[1] ?? []).map(unescaped);
}

/**
 * The mount points at or below `path`, with bind mounts and mounted files. Each is listed once, and after those above it.
 * All begin with `path`, even if that leads through a symbolic link. Empty when `path` does not exist.
 */
export async function mountPointsIn(path: string): Promise<string[]> {
  const real = await unlessMissing(realpath(path));
  if (real === undefined) return [];
  const inside = join(real, '/');
  const points = (await listMounts()).map(({ point }) => point);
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
