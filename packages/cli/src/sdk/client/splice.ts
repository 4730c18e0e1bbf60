/** Joins a local connection to a stream from a guest. */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

/** Carries bytes both ways. Each direction ends separately, and a closed side first lets the other finish writing. */
export function splice(socket: Socket, guest: Duplex): void {
  guest.on('error', () => guest.destroy());
  guest.once('close', () => socket.destroySoon());
  // If both directions have ended normally, the guest's stream closes by itself. Otherwise destroy it.
  socket.once('close', () => (socket.readableEnded && guest.readableEnded) || guest.destroy());
  if (socket.destroyed) guest.destroy();
  else socket.pipe(guest).pipe(socket);
}
