/** Finds the holder of LevelDB's lock. It is a POSIX record lock, so it ends with its process. */

import { join } from 'node:path';
import { readdir, readFile, readlink, realpath, stat } from '../base/disk.ts';
import { hasCode } from '../base/files.ts';

/**
 * The pid of the process that holds a lock on `path`, from the kernel (proc_locks(5)). Undefined when it does not exist, or
 * when this process may not see it.
 */
export async function lockHolder(path: string): Promise<number | undefined> {
  try {
    const { ino } = await stat(path);
    const target = await realpath(path);
    for (const line of (await readFile('/proc/locks', 'utf8')).split('\n')) {
      const match = /POSIX .* (\d+) [0-9a-f]+:[0-9a-f]+:(\d+) /.exec(line);
      // Match only the inode, because on some file systems the device numbers in /proc/locks differ from those of
      // stat(2). Confirm the match by checking that the process has the file open.
      if (match?.[2] === String(ino) && (await hasOpen(Number(match[1]), target))) return Number(match[1]);
    }
  } catch (error) {
    if (!isUnavailable(error)) throw error;
  }
  return undefined;
}

async function hasOpen(pid: number, target: string): Promise<boolean> {
  const directory = `/proc/${pid}/fd`;
  try {
    for (const fd of await readdir(directory)) {
      if ((await readlink(join(directory, fd)).catch(() => '')) === target) return true;
    }
  } catch (error) {
    if (!isUnavailable(error)) throw error;
  }
  return false;
}

/** The file is missing, or this process may not see it. */
function isUnavailable(error: unknown): boolean {
  return hasCode(error, 'ENOENT', 'EACCES', 'EPERM', 'ESRCH');
}
