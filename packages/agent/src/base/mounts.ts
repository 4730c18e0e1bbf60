/** The mount points that n3xd sees. The kernel lists them without asking their file systems, so a dead server holds up nothing. */
import { join } from 'node:path';
import { readFile, realpath } from './disk.ts';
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
