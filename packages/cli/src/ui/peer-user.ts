/** Finds the user at the other end of a loopback connection. */
import { existsSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6'];

/**
 * Formats 127.0.0.1:PORT as in /proc/net/tcp. An IPv4-mapped address in /proc/net/tcp6 ends with the same characters.
 */
function procAddress(port = 0): string {
  return `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
}

/** The owner of the connecting socket, from the text of Linux's tables. */
export function peerUid(tables: string, ports: Pick<Socket, 'localPort' | 'remotePort'>): number | undefined {
  for (const line of tables.split('\n')) {
    const [, from, to, state, , , , uid] = line.trim().split(/\s+/);
    // State 01 is an established connection. Closed ones have no owner.
    if (state === '01' && from?.endsWith(procAddress(ports.remotePort)) && to?.endsWith(procAddress(ports.localPort))) {
      return Number(uid);
    }
  }
  return undefined;
}

/** Whether this user or root made the connection. Only Linux can tell, so it is true on other systems. */
export function isOwnUser(socket: Socket): boolean {
  if (process.platform !== 'linux') return true;
  if (socket.remoteAddress !== '127.0.0.1') return false;
  const tables = TABLES.filter((path) => existsSync(path)).map((path) => readFileSync(path, 'latin1'));
  const uid = peerUid(tables.join('\n'), socket);
  return uid === 0 || uid === process.getuid?.();
}
