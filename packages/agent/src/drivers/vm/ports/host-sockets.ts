/** Lists the TCP and UDP sockets of this host from /proc, and finds the processes that have them. */

import type { Forward } from '@n3x/core/model/vm/vm';
import { readdir, readFile, readlink } from '../../../base/disk.ts';
import { hasCode } from '../../../base/files.ts';

/** State of a listening TCP socket (proc_net_tcp(5), include/net/tcp_states.h). */
const TCP_LISTEN = '0A';

export interface HostSocket {
  readonly protocol: Forward['protocol'];
  readonly port: number;
  /** The port at the other end; 0 without one. */
  readonly remotePort: number;
  /** Whether it accepts new peers: a TCP socket that listens, or any UDP socket. */
  readonly isOpen: boolean;
  readonly inode: string;
}

function portOf(address: string): number {
  return Number.parseInt(address.slice(address.lastIndexOf(':') + 1), 16);
}

/** All TCP and UDP sockets of this host. */
export async function hostSockets(): Promise<HostSocket[]> {
  const found: HostSocket[] = [];
  for (const protocol of ['tcp', 'udp'] as const) {
    for (const table of [protocol, `${protocol}6`]) {
      const text = await readFile(`/proc/net/${table}`, 'utf8').catch(() => '');
      for (const line of text.split('\n').slice(1)) {
        const [, local = '', remote = '', state, , , , , , inode] = line.trim().split(/\s+/);
        if (inode === undefined) continue;
        const isOpen = protocol === 'udp' || state === TCP_LISTEN;
        found.push({ protocol, port: portOf(local), remotePort: portOf(remote), isOpen, inode });
      }
    }
  }
  return found;
}

/**
 * The file descriptor under which a process has one of these sockets. Undefined if it has none of them. Rejects if the
 * process has ended, or if the kernel does not show its files.
 */
export async function descriptorOf(pid: number, sockets: readonly HostSocket[]): Promise<number | undefined> {
  const links = new Set(sockets.map(({ inode }) => `socket:[${inode}]`));
  for (const fd of await readdir(`/proc/${pid}/fd`)) {
    if (links.has(await readlink(`/proc/${pid}/fd/${fd}`).catch(() => ''))) return Number(fd);
  }
  return undefined;
}

/** Whether a process listens on a TCP port of this host. If the kernel does not show its files, assumes that it does. */
export async function listensOn(pid: number, port: number): Promise<boolean> {
  const sockets = (await hostSockets()).filter((one) => one.protocol === 'tcp' && one.isOpen && one.port === port);
  try {
    return (await descriptorOf(pid, sockets)) !== undefined;
  } catch (error) {
    return hasCode(error, 'EACCES');
  }
}

/** Names the program that has one of these sockets, as `name (pid N)`. */
export async function programWith(sockets: readonly HostSocket[]): Promise<string | undefined> {
  for (const pid of await readdir('/proc')) {
    if (!/^\d+$/.test(pid)) continue;
    // Processes come and go, and some may be unreadable.
    if ((await descriptorOf(Number(pid), sockets).catch(() => undefined)) === undefined) continue;
    const command = await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => '');
    return `${command.trim()} (pid ${pid})`;
  }
  return undefined;
}
