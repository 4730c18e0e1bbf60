/** Joins a Unix socket of QEMU to an encrypted link between the hosts. */

import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Session } from './session.ts';

/**
 * Data is written in batches of up to this size. TLS delivers 16 KiB at a time, and a write for each would cost more
 * than the cipher.
 */
const BATCH_BYTES = 256 * 1024;

/** Copies one direction in batches, and calls `end` after the last write. */
function pump(from: Duplex, to: Duplex, end: () => void): void {
  const freeBuffers: Buffer[] = [];
  let batch: Buffer = Buffer.allocUnsafe(BATCH_BYTES);
  let length = 0;
  const flush = (): void => {
    if (length === 0) return;
    const full = batch;
    to.write(full.subarray(0, length), () => {
      // Reuse the buffer only after a socket's write. A stream of libp2p may still have the bytes in its queue.
      if (to instanceof Socket) freeBuffers.push(full);
      if (to.writableLength < BATCH_BYTES) from.resume();
    });
    if (to.writableLength >= 4 * BATCH_BYTES) from.pause();
    batch = freeBuffers.pop() ?? Buffer.allocUnsafe(BATCH_BYTES);
    length = 0;
  };
  // The source reuses its buffer after the event, so copy the bytes.
  from.on('data', (piece: Uint8Array) => {
    for (let at = 0; at < piece.length;) {
      if (length === 0) setImmediate(flush);
      const part = piece.subarray(at, at + BATCH_BYTES - length);
      batch.set(part, length);
      at = at + part.length;
      length = length + part.length;
      if (length === BATCH_BYTES) flush();
    }
  });
  const finish = (): void => {
    flush();
    end();
  };
  from.once('end', finish).once('close', finish).resume();
  if (from.destroyed) finish();
}

/**
 * Rewraps a socket so that all reads use one buffer, because a new buffer for each read would keep V8 collecting the
 * whole heap. The bytes of the result's `data` events are valid only during the event. A server must have accepted the
 * socket with `pauseOnConnect`. Node's servers lack the option `onread`, so this takes over the socket's handle, and
 * changes nothing without one.
 */
export function withOneBuffer(accepted: Socket): Socket {
  if (!('_handle' in accepted)) return accepted;
  const callback = (length: number, bytes: Uint8Array): boolean => {
    socket.emit('data', bytes.subarray(0, length));
    return true;
  };
  const options: object = { handle: accepted._handle, onread: { buffer: Buffer.allocUnsafe(BATCH_BYTES), callback } };
  accepted._handle = null;
  accepted.destroy();
  const socket: Socket = new Socket(options);
  return socket;
}

/**
 * Passes bytes in both directions, until one side or the session ends. QEMU notices the end of its socket, and reports
 * it.
 */
export function relay(link: Duplex, local: Socket, session: Session): void {
  // Each error is followed by `close`.
  for (const side of [link, local]) side.on('error', () => undefined);
  pump(link, local, () => local.destroySoon());
  pump(local, link, () => link.end());
  session.own(() => local.destroy());
}

/** Like {@link relay}, but connects only when the link has delivered its first bytes. */
export async function relayOnceUsed(link: Duplex, connect: () => Promise<Socket>, session: Session): Promise<void> {
  const early: Buffer[] = [];
  const used = Promise.withResolvers<void>();
  // A paused link may still deliver what it has read.
  const hold = (piece: Uint8Array): void => {
    early.push(Buffer.from(piece));
    link.pause();
    used.resolve();
  };
  link.on('data', hold).resume();
  await session.within(used.promise);
  const local = await connect();
  link.off('data', hold);
  local.write(Buffer.concat(early));
  relay(link, local, session);
}
