/** Sends the magic packet of Wake-on-LAN. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { N3xError } from '@n3x/core/base/errors';
import type { WakeOnLan } from '@n3x/core/model/host/power-method';

/** How often the packet is sent. Nothing acknowledges it, so it goes out several times. */
const COPIES = 3;

/** Resolves when the kernel has the packets. Rejects with `N3X_DRIVER`. `from` is the name of this host. */
export async function wake({ mac, broadcast, port }: WakeOnLan, from: string): Promise<void> {
  const packet = Buffer.from('ff'.repeat(6) + mac.replaceAll(':', '').repeat(16), 'hex');
  const socket = createSocket('udp4');
  try {
    await once(socket.bind(), 'listening');
    socket.setBroadcast(true);
    for (let sent = 0; sent < COPIES; sent++) {
      await new Promise<void>((resolve, reject) =>
        socket.send(packet, port, broadcast, (error) => (error ? reject(error) : resolve())),
      );
    }
  } catch (cause) {
    const why = String(cause instanceof Error && 'code' in cause ? cause.code : cause);
    const message = `host ${from} cannot send to ${broadcast} (${why}): set the subnet's --broadcast address, and run this on a host in that subnet`;
    throw new N3xError('N3X_DRIVER', message, { cause });
  } finally {
    socket.close();
  }
}
