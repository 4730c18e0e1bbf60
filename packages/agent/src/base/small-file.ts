/** Reads a file that a user names, without filling the memory if that is a disk or a device by mistake. */
import { decodeLoosely } from '@n3x/core/base/text-file';
import { open } from './disk.ts';

const BYTES_MAX = 1_048_576;
const CHUNK_BYTES = 16_384;

/** Reads a whole file or pipe. Rejects with the system's error, or if it exceeds the size limit. */
export async function readSmallFile(path: string, maxBytes = BYTES_MAX): Promise<Buffer> {
  await using file = await open(path, 'r');
  const chunks: Buffer[] = [];
  for (let length = 0; length <= maxBytes;) {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(CHUNK_BYTES), 0, CHUNK_BYTES, null);
    if (bytesRead === 0) return Buffer.concat(chunks);
    chunks.push(Buffer.from(buffer.subarray(0, bytesRead)));
    length += bytesRead;
  }
  throw new Error(`it has more than ${maxBytes} bytes`);
}

/** Reads a small file as UTF-8 or UTF-16 text. It drops a byte order mark, and converts line ends to LF. */
export async function readSmallText(path: string, maxBytes?: number): Promise<string> {
  return decodeLoosely(await readSmallFile(path, maxBytes));
}
