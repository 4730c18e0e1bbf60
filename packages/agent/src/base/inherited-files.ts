/**
 * Keeps n3xd's files from the programs that it starts. LevelDB opens its files without `O_CLOEXEC`, and Node can neither
 * set that flag nor close a descriptor in a child. So a guest's hypervisor, or Nix under another user, could write to the
 * Raft log, and would keep its deleted files on the disk. Each such descriptor is therefore replaced with `/dev/null`.
 *
 * A file that LevelDB opens between this search and the start of the program is still inherited.
 */
import { fstatSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { hasCode } from './files.ts';

const O_CLOEXEC = 0o2000000;

let devNull: number | undefined;

function isInherited(fd: number): boolean {
  try {
    // Most descriptors are sockets, and `fstat` is cheaper than reading `fdinfo`.
    if (!fstatSync(fd).isFile()) return false;
    const flags = /^flags:\s*(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1'))?.[1] ?? '0';
    return (Number.parseInt(flags, 8) & O_CLOEXEC) === 0;
  } catch (error) {
    // It was closed meanwhile.
    if (hasCode(error, 'EBADF', 'ENOENT')) return false;
    throw error;
  }
}

/** Extends `stdio` for `spawn`, so that the child gets `/dev/null` in place of each file that it would inherit. */
export function maskInherited<const Entry>(stdio: readonly Entry[]): (Entry | number | 'ignore')[] {
  const all: (Entry | number | 'ignore')[] = [...stdio];
  try {
    for (const fd of readdirSync('/proc/self/fd').map(Number)) {
      if (fd < stdio.length || !isInherited(fd)) continue;
      devNull ??= openSync('/dev/null', 'r');
      while (all.length <= fd) all.push('ignore');
      all[fd] = devNull;
    }
  } catch (error) {
    // Without a free descriptor, `spawn` fails too, and reports that as usual.
    if (!hasCode(error, 'EMFILE', 'ENFILE')) throw error;
  }
  return all;
}
