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
const turns = new KeyedQueue();
/** Source ports of connections: Linux's default range, and how many to try. */
const SOURCE = { first: 32_768, count: 28_232, attempts: 64 };
const openSources = new Set<number>();
let lastSource = randomInt(SOURCE.count);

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
export async function connectThroughQemu(ways: QemuAccess, guestPort: number): Promise<Socket> {
  return await turns.run(ways.socket.path, () => forwardOnce(ways, guestPort));
}

async function forwardOnce(ways: QemuAccess, guestPort: number): Promise<Socket> {
  const monitor = await Qmp.open(ways.socket);
  try {
    for (let attempt = 1; ; attempt++) {
      const port = await freePort();
      const reply = await monitor.human(`hostfwd_add ${ways.netdev} tcp:127.0.0.1:${port}-:${guestPort}`);
      if (reply !== '' && attempt < ATTEMPTS) continue;
      if (reply !== '') throw new Error(`QEMU did not forward the port: ${reply}`);
      try {
        const socket = await fromNextSource(port);
        // Removing the port resets a connection that QEMU has not accepted yet. Waiting for the answer to any command
        // gives QEMU time to accept it.
        await monitor.human('info usernet').catch(() => socket.destroy());
        return socket;
      } finally {
        await monitor.human(`hostfwd_remove ${ways.netdev} tcp:127.0.0.1:${port}`);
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
    const ways = await findQemuAccess(pid);
    if (typeof ways === 'string') return true;
    const mine = (one: HostSocket) => one.port === hostPort && one.remotePort === clientPort;
    const descriptor = await descriptorOf(pid, (await hostSockets()).filter(mine));
    if (descriptor === undefined) return false;
    const monitor = await Qmp.open(ways.socket);
    try {
      const connections = await monitor.human('info usernet');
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
async function fromNextSource(port: number): Promise<Socket> {
  for (let attempt = 0; attempt < SOURCE.attempts; attempt++) {
    do lastSource = (lastSource + 1) % SOURCE.count;
    while (openSources.has(lastSource));
    const source = lastSource;
    try {
      const socket = await connected(port, SOURCE.first + source);
      openSources.add(source);
      return socket.once('close', () => openSources.delete(source));
    } catch (error) {
      if (!hasCode(error, 'EADDRINUSE', 'EADDRNOTAVAIL')) throw error;
    }
  }
  throw new Error('this host has no free source port');
}

function connected(port: number, localPort: number): Promise<Socket> {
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
