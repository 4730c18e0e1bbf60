/** Finds the sockets and files of a hypervisor through the arguments of its process. */

import { STORAGE_DAEMON } from '@n3x/core/runner/served-disks';
import { readFile } from '../../base/disk.ts';
import type { ProcessSocket } from '../../base/owned-socket.ts';

/** The values of a flag in the arguments of a process. */
export async function flagValues(pid: number, flag: string): Promise<string[]> {
  const words = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
  return words.flatMap((word, at) => (word === flag ? (words[at + 1] ?? []) : []));
}

/** Returns the QMP control socket of a QEMU process. Undefined when it has none. */
export async function controlSocket(pid: number): Promise<ProcessSocket | undefined> {
  const qmp = (await flagValues(pid, '-qmp')).find((value) => value.startsWith('unix:'));
  const path = qmp?.slice('unix:'.length).split(',')[0];
  return path === undefined || path === '' ? undefined : processSocket(pid, path);
}

/** Returns the QMP socket of the storage daemon that serves disks to a process. Undefined when it has none. */
export async function storageDaemonSocket(pid: number): Promise<ProcessSocket | undefined> {
  const isServed = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).includes(`socket=${STORAGE_DAEMON.prefix}`);
  return isServed ? processSocket(pid, STORAGE_DAEMON.control) : undefined;
}

/** Resolves the path of a socket from the arguments of a process. The pid tells who must be at its other end. */
export function processSocket(pid: number, path: string): ProcessSocket {
  return { path: resolveProcessPath(pid, path), pid };
}

/**
 * Resolves a path from the arguments of a process, so that n3xd can open it. That process controls where the path
 * leads.
 */
export function resolveProcessPath(pid: number, path: string): string {
  return path.startsWith('/') ? path : `/proc/${pid}/cwd/${path}`;
}
