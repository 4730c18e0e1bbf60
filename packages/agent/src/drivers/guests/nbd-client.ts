/**
 * Reads data and dirty bitmaps from QEMU's NBD server, as doc/proto.md of the NBD project describes it. A guest may have
 * taken over its QEMU, so no answer is trusted to have the right size.
 */
import type { Duplex } from 'node:stream';
import { connectOwned, type ProcessSocket } from '../../base/owned-socket.ts';

/** Time in ms without an answer after which a connection ends. A frozen guest gives none. */
const SILENCE_TIMEOUT_MS = 120_000;
const REPLY_BYTES_MAX = 4 * 1_048_576;
/**
 * No read crosses a multiple of this, which is the unit in which a view (disk-views.ts) saves old data. QEMU 7.2
 * answers with the guest's new data if a read begins in a saved unit and ends in another (`hbitmap_status` in
 * util/hbitmap.c).
 */
const UNIT_BYTES = 65_536;
/** The largest range of one request without data. */
const REQUEST_BYTES_MAX = 2 ** 30;
/** Maximum number of ranges in one list. */
const RANGES_MAX = 1_000_000;

/** The constants from here on are those of the NBD protocol. */
const MAGIC = { option: 'IHAVEOPT', request: 0x25609513, simpleReply: 0x67446698, chunk: 0x668e33ef } as const;
const FIXED_NEWSTYLE_WITHOUT_ZEROES = 3;
const OPTION = { go: 7, structuredReplies: 8, setContext: 10 } as const;
const OPTION_REPLY = { ack: 1, context: 4, firstError: 2 ** 31 } as const;
const COMMAND = { read: 0, trim: 4, blockStatus: 7 } as const;
const CHUNK = { isLast: 1, blockStatus: 5 } as const;

/** QEMU has answered a read with an error. */
export class ReadRefused extends Error {}

/** A byte range of a disk. */
interface Range {
  readonly offset: number;
  readonly length: number;
}

function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function lengthPrefixed(text: string): Buffer {
  return Buffer.concat([u32(Buffer.byteLength(text)), Buffer.from(text)]);
}

/** Encodes a request. The server repeats `cookie` in its reply, which pairs the two. */
function encodeRequest(command: number, cookie: number, { offset, length }: Range): Buffer {
  const bytes = Buffer.alloc(28);
  bytes.writeUInt32BE(MAGIC.request);
  bytes.writeUInt16BE(command, 6);
  bytes.writeUInt32BE(cookie, 12);
  bytes.writeUIntBE(offset, 18, 6);
  bytes.writeUInt32BE(length, 24);
  return bytes;
}

/** Joins ranges that are less than `gap` bytes apart. */
export function joinRanges(ranges: readonly Range[], gap: number): Range[] {
  const found: Range[] = [];
  for (const range of ranges) append(found, range, gap);
  return found;
}

/** Appends a range, or extends the last one if that ends less than `gap` bytes before it. */
function append(ranges: Range[], { offset, length }: Range, gap: number): void {
  const last = ranges.at(-1);
  if (last === undefined || offset - last.offset - last.length >= gap) ranges.push({ offset, length });
  else ranges[ranges.length - 1] = { offset: last.offset, length: offset + length - last.offset };
}

/** One connection to one export. After a rejection, it is closed. */
export class NbdClient implements AsyncDisposable {
  readonly #socket: Duplex;
  readonly #chunks: AsyncIterator<Buffer>;
  #unreadBytes: Buffer = Buffer.alloc(0);
  #queueTail: Promise<unknown> = Promise.resolve();
  /** Runs while a call waits for answers. */
  #silence: NodeJS.Timeout | undefined;

  private constructor(socket: Duplex) {
    this.#socket = socket;
    this.#chunks = socket[Symbol.asyncIterator]();
    // The next read reports an error.
    socket.on('error', () => undefined);
  }

  /** Connects to an export. With `bitmap`, the connection answers only {@link dirtyRanges}, and otherwise only {@link read}. */
  static async open(socket: ProcessSocket, name: string, bitmap?: string): Promise<NbdClient> {
    return await NbdClient.over(await connectOwned(socket), name, bitmap);
  }

  /** Like {@link open}, on a stream that leads to the server. */
  static async over(stream: Duplex, name: string, bitmap?: string): Promise<NbdClient> {
    const client = new NbdClient(stream);
    await client.#runSerially(async () => {
      // Skip the server's greeting, and answer with the client's flags.
      await client.#readBytes(18);
      client.#socket.write(u32(FIXED_NEWSTYLE_WITHOUT_ZEROES));
      if (bitmap !== undefined) {
        await client.#sendOption(OPTION.structuredReplies);
        const context = lengthPrefixed(`qemu:dirty-bitmap:${bitmap}`);
        const replies = await client.#sendOption(OPTION.setContext, lengthPrefixed(name), u32(1), context);
        if (!replies.includes(OPTION_REPLY.context)) throw new Error(`QEMU does not export the bitmap ${bitmap}`);
      }
      await client.#sendOption(OPTION.go, lengthPrefixed(name), Buffer.alloc(2));
    });
    return client;
  }

  /** Reads the ranges into `bytes`, back to back. */
  read(ranges: readonly Range[], bytes: Uint8Array): Promise<void> {
    return this.#runSerially(async () => {
      const pendingBuffers = new Map<number, Uint8Array>();
      const requests: Buffer[] = [];
      let at = 0;
      for (const range of joinRanges(ranges, 1)) {
        for (let done = 0; done < range.length;) {
          const length = Math.min(UNIT_BYTES - ((range.offset + done) % UNIT_BYTES), range.length - done);
          pendingBuffers.set(requests.length, bytes.subarray(at, at + length));
          requests.push(encodeRequest(COMMAND.read, requests.length, { offset: range.offset + done, length }));
          at += length;
          done += length;
        }
      }
      if (at > bytes.length) throw new Error('the buffer is smaller than its ranges');
      this.#socket.write(Buffer.concat(requests));
      while (pendingBuffers.size > 0) {
        // A reply's header has the magic number at offset 0, the error at 4, and the low half of the cookie at 12.
        const header = await this.#readBytes(16);
        const destination = pendingBuffers.get(header.readUInt32BE(12));
        if (header.readUInt32BE(0) !== MAGIC.simpleReply || destination === undefined)
          throw new Error('QEMU sent an unexpected answer');
        if (header.readUInt32BE(4) !== 0)
          throw new ReadRefused(`QEMU cannot read it (error ${header.readUInt32BE(4)})`);
        pendingBuffers.delete(header.readUInt32BE(12));
        await this.#readInto(destination);
      }
    });
  }

  /** Tells a view that the whole units in the ranges will not be read. Before 9.1, QEMU aborts on a part of one. */
  trim(ranges: readonly Range[]): Promise<void> {
    return this.#runSerially(async () => {
      for (const range of ranges) {
        const end = Math.floor((range.offset + range.length) / UNIT_BYTES) * UNIT_BYTES;
        for (
          let offset = Math.ceil(range.offset / UNIT_BYTES) * UNIT_BYTES;
          offset < end;
          offset += REQUEST_BYTES_MAX
        ) {
          const length = Math.min(REQUEST_BYTES_MAX, end - offset);
          this.#socket.write(encodeRequest(COMMAND.trim, 0, { offset, length }));
          await this.#readBytes(16);
        }
      }
    });
  }

  /**
   * Returns the dirty ranges among the first `bytes`. Above `RANGES_MAX`, nearby ranges are merged, and then include
   * clean bytes.
   */
  dirtyRanges(bytes: number): Promise<Range[]> {
    return this.#runSerially(async () => {
      let ranges: Range[] = [];
      let gap = 1;
      for (let offset = 0; offset < bytes;) {
        const extents = await this.#readExtents({ offset, length: Math.min(REQUEST_BYTES_MAX, bytes - offset) });
        for (let at = 0; at < extents.length && offset < bytes; at += 8) {
          const length = Math.min(extents.readUInt32BE(at), bytes - offset);
          if (length === 0) throw new Error('QEMU has sent an empty extent');
          // The lowest bit of an extent's flags means dirty.
          if ((extents.readUInt32BE(at + 4) & 1) === 1) append(ranges, { offset, length }, gap);
          offset += length;
        }
        while (ranges.length > RANGES_MAX) {
          gap = Math.max(16_384, 2 * gap);
          ranges = joinRanges(ranges, gap);
        }
      }
      return ranges;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#socket.destroy();
  }

  /** The extents at the start of a range: four bytes of length and four of flags each. There is at least one. */
  async #readExtents(range: Range): Promise<Buffer> {
    this.#socket.write(encodeRequest(COMMAND.blockStatus, 0, range));
    const header = await this.#readBytes(20);
    const isStatus =
      header.readUInt32BE(0) === MAGIC.chunk &&
      header.readUInt16BE(4) === CHUNK.isLast &&
      header.readUInt16BE(6) === CHUNK.blockStatus;
    const extents = isStatus ? (await this.#readBytes(header.readUInt32BE(16))).subarray(4) : Buffer.alloc(0);
    if (extents.length === 0 || extents.length % 8 !== 0) throw new Error('QEMU cannot read its bitmap');
    return extents;
  }

  /** Sends an option, and returns the types of the replies before its end. */
  async #sendOption(option: number, ...parts: readonly Buffer[]): Promise<number[]> {
    const data = Buffer.concat(parts);
    this.#socket.write(Buffer.concat([Buffer.from(MAGIC.option), u32(option), u32(data.length), data]));
    const types: number[] = [];
    while (types.length < 16) {
      const header = await this.#readBytes(20);
      const type = header.readUInt32BE(12);
      await this.#readBytes(header.readUInt32BE(16));
      if (type === OPTION_REPLY.ack) return types;
      if (type >= OPTION_REPLY.firstError) break;
      types.push(type);
    }
    throw new Error('QEMU does not export it');
  }

  async #readBytes(length: number): Promise<Buffer> {
    if (length > REPLY_BYTES_MAX) throw new Error('QEMU sent an answer that is too long');
    const bytes = Buffer.allocUnsafe(length);
    await this.#readInto(bytes);
    return bytes;
  }

  async #readInto(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      if (this.#unreadBytes.length === 0) {
        const next = await this.#chunks.next();
        if (next.done === true) throw new Error('QEMU has closed the connection');
        this.#unreadBytes = next.value;
        this.#silence?.refresh();
      }
      const copied = this.#unreadBytes.copy(bytes, at);
      this.#unreadBytes = this.#unreadBytes.subarray(copied);
      at += copied;
    }
  }

  /** Runs `work` after all earlier calls have ended, with a timeout for silence. A failure closes the connection. */
  #runSerially<T>(work: () => Promise<T>): Promise<T> {
    const run = async (): Promise<T> => {
      if (this.#socket.destroyed) throw new Error('the connection to QEMU has ended');
      const giveUp = () => this.#socket.destroy(new Error(`QEMU has not answered for ${SILENCE_TIMEOUT_MS / 1000} s`));
      this.#silence = setTimeout(giveUp, SILENCE_TIMEOUT_MS).unref();
      try {
        return await work();
      } catch (error) {
        this.#socket.destroy();
        throw error;
      } finally {
        clearTimeout(this.#silence);
      }
    };
    const result = this.#queueTail.then(run, run);
    this.#queueTail = result;
    return result;
  }
}
