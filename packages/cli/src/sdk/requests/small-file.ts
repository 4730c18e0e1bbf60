/** Reads a file that a flag names. The size is limited, because the user may name a disk image by mistake. */
import { closeSync, openSync, readSync } from 'node:fs';
import { describeError } from '@n3x/core/base/errors';
import { decodeText } from '@n3x/core/base/text-file';
import { UsageError } from '../errors/usage-error.ts';

const BYTES_MAX = 1_048_576;

/**
 * Reads up to the given number of bytes from the start of a file or a pipe. File 0 is standard input. Throws the
 * system's error.
 */
export function readStart(file: string | 0, maxBytes: number): Buffer {
  const bytes = Buffer.alloc(maxBytes);
  const fd = file === 0 ? file : openSync(file, 'r');
  try {
    let length = 0;
    for (let bytesRead = 1; bytesRead > 0 && length < maxBytes; length += bytesRead)
      bytesRead = readSync(fd, bytes, { offset: length });
    return bytes.subarray(0, length);
  } finally {
    if (file !== 0) closeSync(fd);
  }
}

/** A whole file. Throws if it cannot be read, or is larger than 1 MiB. */
export function readSmallFile(path: string): Buffer {
  const bytes = readStart(path, BYTES_MAX + 1);
  if (bytes.length > BYTES_MAX) throw new Error('it is larger than 1 MiB');
  return bytes;
}

/** Like {@link decodeText}, but throws a `UsageError` that begins with `where`. */
export function decodeInput(where: string, bytes: Uint8Array, parse?: (text: string) => unknown): string {
  try {
    return decodeText(bytes, parse);
  } catch (error) {
    throw new UsageError(`${where}: ${describeError(error)}`);
  }
}
