/** Joins a Unix socket of QEMU to an encrypted link between the hosts. */

import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Session } from './session.ts';

/** TLS delivers 16 KiB at a time, and a write for each would cost more than the cipher. */
const BATCH_BYTES = 256 * 1024;

/** Passes bytes in both directions, until one side or the session ends. QEMU notices that, and reports it. */
export function relay(link: Duplex, local: Socket, session: Session): void {
  const spare: Buffer[] = [];
  let batch: Buffer = Buffer.allocUnsafe(BATCH_BYTES);
  let length = 0;
  const flush = (): void => {
    if (length === 0) return;
    const full = batch;
    local.write(full.subarray(0, length), () => {
      spare.push(full);
      if (local.writableLength < BATCH_BYTES) link.resume();
    });
    if (local.writableLength >= 4 * BATCH_BYTES) link.pause();
    [batch, length] = [spare.pop() ?? Buffer.allocUnsafe(BATCH_BYTES), 0];
  };
  // The link uses the bytes of a piece again.
  link.on('data', (piece: Uint8Array) => {
    for (let at = 0; at < piece.length; ) {
      if (length === 0) setImmediate(flush);
      const part = piece.subarray(at, at + BATCH_BYTES - length);
      batch.set(part, length);
      [at, length] = [at + part.length, length + part.length];
      if (length === BATCH_BYTES) flush();
    }
  });
  const finish = (): void => {
    flush();
    local.destroySoon();
  };
  link.once('end', finish).once('close', finish).resume();
  local.on('error', () => link.end()).pipe(link);
  if (link.destroyed) finish();
  session.own(() => local.destroy());
}
