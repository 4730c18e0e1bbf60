/** Reads bytes from untrusted files, for the code that parses images. */
import { type FileHandle, open } from '../../../../base/disk.ts';
import { countTransferred } from '../../copy/chunk-memory.ts';
import type { ByteRange } from '../../pools/pool-driver.ts';

const CHUNK_BYTES = 256 * 1024;
/** Bytes in a sector of a disk, and in a block of tar. */
export const SECTOR = 512;

/** A file that is open for reading. */
export interface Content {
  readonly file: FileHandle;
  readonly size: number;
  /** Always gives `length` bytes, with zeros for those outside of the file. So any offset is safe. */
  read(offset: number, length: number): Promise<Buffer>;
}

/** Keeps a file open during `work`. */
export async function withContent<T>(path: string, work: (content: Content) => Promise<T>): Promise<T> {
  const file = await open(path, 'r');
  try {
    const { size } = await file.stat();
    const read = async (offset: number, length: number) => {
      const bytes = Buffer.alloc(length);
      if (offset >= 0 && offset < size) await file.read(bytes, 0, length, offset);
      return bytes;
    };
    return await work({ file, size, read });
  } finally {
    await file.close();
  }
}

/** Yields a range of a file. Each chunk is a new buffer, so the caller may keep it. */
export async function* chunksOf(file: FileHandle, { offset, length }: ByteRange, signal: AbortSignal) {
  for (let done = 0; done < length;) {
    signal.throwIfAborted();
    countTransferred(CHUNK_BYTES);
    const bytes = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, length - done));
    const { bytesRead } = await file.read(bytes, 0, bytes.length, offset + done);
    if (bytesRead === 0) throw new Error('the file of the image has become shorter');
    done += bytesRead;
    yield bytes.subarray(0, bytesRead);
  }
}

/** Whether the signature `magic` is at `offset`. Each of its characters means one byte. */
export function hasMagic(bytes: Buffer, magic: string, offset = 0): boolean {
  return bytes.toString('latin1', offset, offset + magic.length) === magic;
}

/** Splits a table into records of `length` bytes. An incomplete last one is dropped. */
export function recordsOf(table: Buffer, length: number): Buffer[] {
  return Array.from({ length: Math.floor(table.length / length) }, (_, n) =>
    table.subarray(n * length, (n + 1) * length),
  );
}
