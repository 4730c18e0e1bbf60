/** Reads a file that a user names, without filling the memory if that is a disk or a device by mistake. */
import { decodeLoosely } from '@n3x/core/base/text-file';
import { open } from './disk.ts';

const BYTES_MAX = 1_048_576;
const CHUNK_BYTES = 16_384;

/** A whole file or pipe. Rejects with the system's error, or if it has more than `most` bytes. */
export async function readSmallFile(path: string, most = BYTES_MAX): Promise<Buffer> {
  await using file = await open(path, 'r');
  const chunks: Buffer[] = [];
  for (let length = 0; length <= most; ) {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(CHUNK_BYTES), 0, CHUNK_BYTES, null);
    if (bytesRead === 0) return Buffer.concat(chunks);
    chunks.push(Buffer.from(buffer.subarray(0, bytesRead)));
    length += bytesRead;
  }
  throw new Error(`it has more than ${most} bytes`);
}

/** Its text, from UTF-8 or UTF-16, without a byte order mark and with `\n` as line ends. */
export async function readSmallText(path: string, most?: number): Promise<string> {
  return decodeLoosely(await readSmallFile(path, most));
}
