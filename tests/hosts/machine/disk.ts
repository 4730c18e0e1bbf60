/**
 * A disk that loses what it was not told to keep: `disk.ts SOCKET IMAGE`. It serves IMAGE to one QEMU over the NBD protocol, and ends
 * with it.
 *
 * Real disks have a write cache, which a power cut empties. This one holds each written block in memory until a flush, except for a
 * quarter of them, drawn at random, which reach the image early and in no order. Without the cache, writes that a guest has not
 * flushed would survive in this machine's page cache. When QEMU ends without saying goodbye, that was a power cut, and the
 * disk says what it lost.
 */
import { closeSync, fstatSync, openSync, readSync, writeSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';

/** Bytes that a disk writes as a whole or not at all. */
const BLOCK = 4096;
/** One written block in so many does not wait for a flush. */
const EARLY = 4;

/** An image file behind a write cache. Offsets and lengths are in bytes. */
export class Disk {
  readonly #file: number;
  readonly #random: () => number;
  readonly #cache = new Map<number, Buffer>();
  readonly size: number;

  /** `random` gives numbers in [0, 1). */
  constructor(image: string, random: () => number = Math.random) {
    this.#file = openSync(image, 'r+');
    this.#random = random;
    this.size = fstatSync(this.#file).size;
  }

  /** Blocks that a power cut would lose. */
  get unflushed(): number {
    return this.#cache.size;
  }

  read(offset: number, length: number): Buffer {
    const data = Buffer.alloc(length);
    readSync(this.#file, data, 0, length, offset);
    for (let at = offset - (offset % BLOCK); at < offset + length; at += BLOCK) {
      const from = Math.max(at, offset);
      this.#cache.get(at)?.copy(data, from - offset, from - at);
    }
    return data;
  }

  write(offset: number, data: Buffer, isDurable: boolean): void {
    for (let at = offset - (offset % BLOCK); at < offset + data.length; at += BLOCK) {
      const from = Math.max(at, offset);
      const part = data.subarray(from - offset, at + BLOCK - offset);
      const block = part.length === BLOCK ? Buffer.from(part) : this.read(at, BLOCK);
      part.copy(block, from - at);
      if (isDurable || Math.floor(this.#random() * EARLY) === 0) {
        this.#cache.delete(at);
        writeSync(this.#file, block, 0, BLOCK, at);
      } else {
        this.#cache.set(at, block);
      }
    }
  }

  flush(): void {
    for (const [at, block] of this.#cache) writeSync(this.#file, block, 0, BLOCK, at);
    this.#cache.clear();
  }

  /** Ends it as a power cut does. Data that is not flushed is lost. */
  cut(): void {
    this.#cache.clear();
    closeSync(this.#file);
  }
}

/** Numbers of the protocol, as https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md names them. */
const OPTION_MAGIC = Buffer.from('IHAVEOPT');
const REPLY_MAGIC = 0x0003e889045565a9n;
const FIXED_NEWSTYLE = 1;
const GO = 7;
const ACK = 1;
const INFO = 3;
const UNSUPPORTED = 0x80000001;
const REQUEST_MAGIC = 0x25609513;
const SIMPLE_REPLY_MAGIC = 0x67446698;
const HAS_FLAGS_FLUSH_FUA = 1 | 4 | 8;
const FUA = 1;
const READ = 0;
const WRITE = 1;
const DISCONNECT = 2;
const FLUSH = 3;
const INVALID = 22;

/** Reads exact numbers of bytes from a socket, whatever pieces they come in. */
async function* exactly(socket: Socket): AsyncGenerator<Buffer, void, number> {
  let have: Buffer = Buffer.alloc(0);
  let want = yield have;
  for await (const piece of socket) {
    have = have.length === 0 ? (piece as Buffer) : Buffer.concat([have, piece as Buffer]);
    while (have.length >= want) {
      const taken = have.subarray(0, want);
      have = have.subarray(want);
      want = yield taken;
    }
  }
}

/** Serves a disk to one client until it disconnects. True when it said goodbye first. */
export async function serve(disk: Disk, socket: Socket): Promise<boolean> {
  const bytes = exactly(socket);
  await bytes.next(0);
  const take = async (length: number): Promise<Buffer | undefined> => {
    if (length === 0) return Buffer.alloc(0);
    const { value, done } = await bytes.next(length);
    return done === true || value === undefined ? undefined : value;
  };
  socket.write(Buffer.concat([Buffer.from('NBDMAGIC'), OPTION_MAGIC, Buffer.from([0, FIXED_NEWSTYLE])]));
  if ((await take(4)) === undefined) return false;

  for (let isChosen = false; !isChosen;) {
    const head = await take(16);
    const option = head?.readUInt32BE(8) ?? 0;
    if (head === undefined || (await take(head.readUInt32BE(12))) === undefined) return false;
    const answer = (type: number, data = Buffer.alloc(0)): void => {
      const reply = Buffer.alloc(20);
      reply.writeBigUInt64BE(REPLY_MAGIC);
      reply.writeUInt32BE(option, 8);
      reply.writeUInt32BE(type, 12);
      reply.writeUInt32BE(data.length, 16);
      socket.write(Buffer.concat([reply, data]));
    };
    isChosen = option === GO;
    if (!isChosen) {
      answer(UNSUPPORTED);
      continue;
    }
    const size = Buffer.alloc(12);
    size.writeBigUInt64BE(BigInt(disk.size), 2);
    size.writeUInt16BE(HAS_FLAGS_FLUSH_FUA, 10);
    answer(INFO, size);
    answer(ACK);
  }

  for (;;) {
    const request = await take(28);
    if (request === undefined || request.readUInt32BE(0) !== REQUEST_MAGIC) return false;
    const flags = request.readUInt16BE(4);
    const type = request.readUInt16BE(6);
    const offset = Number(request.readBigUInt64BE(16));
    const length = request.readUInt32BE(24);
    const reply = Buffer.alloc(16);
    reply.writeUInt32BE(SIMPLE_REPLY_MAGIC);
    request.copy(reply, 8, 8, 16);
    let data: Buffer = Buffer.alloc(0);
    if (type === DISCONNECT) return true;
    if (type === READ) data = disk.read(offset, length);
    else if (type === FLUSH) disk.flush();
    else if (type === WRITE) {
      const written = await take(length);
      if (written === undefined) return false;
      disk.write(offset, written, (flags & FUA) !== 0);
    } else reply.writeUInt32BE(INVALID, 4);
    socket.write(Buffer.concat([reply, data]));
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [socketPath, image] = process.argv.slice(2);
  if (socketPath === undefined || image === undefined) throw new Error('to be started as disk.ts SOCKET IMAGE');
  const disk = new Disk(image);
  const server = createServer((socket) => {
    server.close();
    socket.on('error', () => undefined);
    void serve(disk, socket).then((isInOrder) => {
      if (!isInOrder)
        console.log(`power cut: the disk lost ${(disk.unflushed * BLOCK) / 1024} KiB that were not flushed`);
      disk.cut();
      socket.destroy();
    });
  });
  server.listen(socketPath);
}
