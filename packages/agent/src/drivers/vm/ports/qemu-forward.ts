/**
 * Connects to a port of a QEMU guest on user networking. QEMU's control socket (qemu-qmp-ref(7), "human-monitor-command") opens a
 * forwarded port on loopback and closes it as soon as the connection is made. The VM's build does not have to know the port.
 */

import { randomInt } from 'node:crypto';
import { connect, createServer, type Socket } from 'node:net';
import { hasCode } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import type { ProcessSocket } from '../../../base/owned-socket.ts';
import { controlSocket, flagValues } from '../../qmp/process-arguments.ts';
import { Qmp } from '../../qmp/qmp.ts';
import { descriptorOf, type HostSocket, hostSockets } from './host-sockets.ts';

/** Number of ports to try, because another process may take a free port first. */
const ATTEMPTS = 3;
/**
 * Serialises the use of each control socket. QEMU serves one client at a time, and refuses others when a few are
 * waiting.
 */
const socketQueue = new KeyedQueue();
/** The source ports for connections: Linux's default range, and how many ports to try. */
const SOURCE_PORTS = { first: 32_768, count: 28_232, attempts: 64 };
/** The source ports in use, as offsets into that range. */
const openOffsets = new Set<number>();
let lastOffset = randomInt(SOURCE_PORTS.count);

/** Control socket and user network of a QEMU process. */
export interface QemuAccess {
  readonly socket: ProcessSocket;
  readonly netdev: string;
}

/**
 * Reads the control socket and the user network from QEMU's arguments. Returns the reason as a string when one is
 * missing.
 */
export async function findQemuAccess(pid: number): Promise<QemuAccess | string> {
  const user = (await flagValues(pid, '-netdev')).find((value) => value.startsWith('user,'));
  const netdev = /,id=([^,]+)/.exec(user ?? '')?.[1];
  if (netdev === undefined) return 'QEMU has no user network';
  const socket = await controlSocket(pid);
  return socket === undefined ? 'QEMU has no control socket' : { netdev, socket };
}

/** Connects to a TCP port of the guest. Rejects with an `Error` that says why it failed. */
export async function connectThroughQemu(access: QemuAccess, guestPort: number): Promise<Socket> {
  return await socketQueue.run(access.socket.path, () => forwardOnce(access, guestPort));
}

async function forwardOnce(access: QemuAccess, guestPort: number): Promise<Socket> {
  const monitor = await Qmp.open(access.socket);
  try {
    for (let attempt = 1; ; attempt++) {
      const port = await freePort();
      const reply = await monitor.runMonitorLine(`hostfwd_add ${access.netdev} tcp:127.0.0.1:${port}-:${guestPort}`);
      if (reply !== '' && attempt < ATTEMPTS) continue;
      if (reply !== '') throw new Error(`QEMU did not forward the port: ${reply}`);
      try {
        const socket = await connectFromNextPort(port);
        // Removing the port resets a connection that QEMU has not accepted yet. Waiting for the answer to any command
        // gives QEMU time to accept it.
        await monitor.runMonitorLine('info usernet').catch(() => socket.destroy());
        return socket;
      } finally {
        await monitor.runMonitorLine(`hostfwd_remove ${access.netdev} tcp:127.0.0.1:${port}`);
      }
    }
  } finally {
    monitor.close();
  }
}

/**
 * Whether the guest has accepted a connection to one of its forwarded ports. QEMU accepts connections itself, even before
 * the guest has booted. `clientPort` is the port at the other end. True if QEMU cannot be asked.
 */
export async function guestAccepted(pid: number, hostPort: number, clientPort: number): Promise<boolean> {
  try {
    const access = await findQemuAccess(pid);
    if (typeof access === 'string') return true;
    const isThisConnection = (one: HostSocket) => one.port === hostPort && one.remotePort === clientPort;
    const descriptor = await descriptorOf(pid, (await hostSockets()).filter(isThisConnection));
    if (descriptor === undefined) return false;
    const monitor = await Qmp.open(access.socket);
    try {
      const connections = await monitor.runMonitorLine('info usernet');
      return new RegExp(`^ *TCP\\[ESTABLISHED\\] +${descriptor} `, 'm').test(connections);
    } finally {
      monitor.close();
    }
  } catch {
    // Another client may hold the control socket for long, and the process may have ended.
    return true;
  }
}

/**
 * Connects from the next source port in rotation. The guest tells connections apart only by their source port, and the
 * kernel would soon reuse one, because each connection goes to a different port of QEMU.
 */
async function connectFromNextPort(port: number): Promise<Socket> {
  for (let attempt = 0; attempt < SOURCE_PORTS.attempts; attempt++) {
    do lastOffset = (lastOffset + 1) % SOURCE_PORTS.count;
    while (openOffsets.has(lastOffset));
    const offset = lastOffset;
    try {
      const socket = await connectFrom(port, SOURCE_PORTS.first + offset);
      openOffsets.add(offset);
      return socket.once('close', () => openOffsets.delete(offset));
    } catch (error) {
      if (!hasCode(error, 'EADDRINUSE', 'EADDRNOTAVAIL')) throw error;
    }
  }
  throw new Error('this host has no free source port');
}

function connectFrom(port: number, localPort: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port, localAddress: '127.0.0.1', localPort });
    socket.once('error', reject);
    socket.once('connect', () => {
      socket.removeListener('error', reject);
      socket.on('error', () => socket.destroy());
      resolve(socket);
    });
  });
}

function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });
}
