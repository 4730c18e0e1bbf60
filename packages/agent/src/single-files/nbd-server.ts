/**
 * Serves one disk to QEMU, for reading only. It has the "fixed newstyle" handshake and the simple replies of the NBD
 * protocol, and answers one request at a time.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { pipeline } from 'node:stream/promises';
import type { Disk } from './disks.ts';

const GREETING = Buffer.from('NBDMAGICIHAVEOPT\x00\x01');
const OPTION_GO = 7;
const OPTION_REPLY_MAGIC = 0x3e889045565a9n;
const REPLY = { done: 1, info: 3, unsupported: 0x80000001 } as const;
const READ_ONLY_FLAGS = 3;
const REQUEST_MAGIC = 0x25609513;
const REPLY_MAGIC = 0x67446698;
const COMMAND_READ = 0;
/** Limits for a client. QEMU asks for at most 32 MiB. */
const OPTION_BYTES_MAX = 8192;
const READ_BYTES_MAX = 32 * 1_048_576;
const CONNECTIONS_MAX = 4;

type Served = Pick<Disk, 'bytes' | 'read'>;

function optionReply(option: number, type: number, data = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(20);
  head.writeBigUInt64BE(OPTION_REPLY_MAGIC);
  head.writeUInt32BE(option, 8);
  head.writeUInt32BE(type, 12);
  head.writeUInt32BE(data.length, 16);
  return Buffer.concat([head, data]);
}

/** The answers to one client. They end at its first request that is no read within the disk. */
async function* answers(input: AsyncIterator<Buffer>, disk: Served): AsyncGenerator<Buffer> {
  let buffered = Buffer.alloc(0);
  const readBytes = async (bytes: number): Promise<Buffer> => {
    while (buffered.length < bytes) {
      const next = await input.next();
      if (next.done === true) throw new Error('the client has disconnected');
      buffered = Buffer.concat([buffered, next.value]);
    }
    const taken = buffered.subarray(0, bytes);
    buffered = buffered.subarray(bytes);
    return taken;
  };
  yield GREETING;
  // The flags of the client change nothing here.
  await readBytes(4);
  for (;;) {
    const head = await readBytes(16);
    const option = head.readUInt32BE(8);
    const length = head.readUInt32BE(12);
    if (length > OPTION_BYTES_MAX) return;
    await readBytes(length);
    if (option === OPTION_GO) break;
    yield optionReply(option, REPLY.unsupported);
  }
  const info = Buffer.alloc(12);
  info.writeBigUInt64BE(BigInt(disk.bytes), 2);
  info.writeUInt16BE(READ_ONLY_FLAGS, 10);
  yield optionReply(OPTION_GO, REPLY.info, info);
  yield optionReply(OPTION_GO, REPLY.done);
  for (;;) {
    const request = await readBytes(28);
    const offset = Number(request.readBigUInt64BE(16));
    const length = request.readUInt32BE(24);
    const isRead = request.readUInt32BE(0) === REQUEST_MAGIC && request.readUInt16BE(6) === COMMAND_READ;
    if (!isRead || length > READ_BYTES_MAX || offset + length > disk.bytes) return;
    const data = await disk.read(offset, length);
    const reply = Buffer.alloc(16);
    reply.writeUInt32BE(REPLY_MAGIC);
    // Echo the client's handle for the request.
    request.copy(reply, 8, 8, 16);
    yield reply;
    yield data;
  }
}

/** Listens on a Unix socket until the signal fires. A failed read ends its connection. */
export async function serveDisk(path: string, disk: Served, signal: AbortSignal): Promise<void> {
  const server = createServer((socket) => {
    const close = (): void => void socket.destroy();
    pipeline(answers(socket[Symbol.asyncIterator](), disk), socket, { signal }).then(close, close);
  });
  server.maxConnections = CONNECTIONS_MAX;
  signal.throwIfAborted();
  await once(server.listen({ path, signal }), 'listening', { signal });
  server.on('error', () => server.close());
}
