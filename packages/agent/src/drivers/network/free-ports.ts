/** Finds this host's external addresses, and checks whether a port is free. */
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Forward } from '@n3x/core/model/vm/vm';
import { LINK_PREFIX } from './links.ts';

/** A port at one address of this host. */
export interface HostPort {
  readonly protocol: Forward['protocol'];
  readonly address: string;
  readonly port: number;
}

/** The IPv4 addresses at which other machines reach the ports of this host. */
export function externalAddresses(): string[] {
  return Object.entries(networkInterfaces())
    .flatMap(([name, all = []]) => (name.startsWith(LINK_PREFIX) ? [] : all))
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .map(({ address }) => address);
}

/**
 * Whether the port is free: false only if binding it fails because it is in use. QEMU reports any other problem itself.
 */
export async function isPortFree({ protocol, address, port }: HostPort): Promise<boolean> {
  return await new Promise((resolve) => {
    const failed = (error: NodeJS.ErrnoException): void => resolve(error.code !== 'EADDRINUSE');
    if (protocol === 'tcp') {
      const server = createServer((socket) => socket.destroy());
      server.once('error', failed);
      server.listen({ host: address, port, exclusive: true }, () => server.close(() => resolve(true)));
    } else {
      const socket = createSocket('udp4');
      socket.once('error', (error) => socket.close(() => failed(error)));
      socket.bind({ address, port, exclusive: true }, () => socket.close(() => resolve(true)));
    }
  });
}
