/**
 * Receives an uploaded image. It comes in length-prefixed pieces and ends with an empty one, because a connection that
 * ends looks the same as one that breaks.
 */
import { createHash } from 'node:crypto';
import type { Readable } from 'node:stream';
import { open } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { tooLarge } from './intake/refusals.ts';
import { SparseFile } from './intake/sparse-file.ts';

/** Time limit in ms for a client that sends nothing. It is long, because the client may be unpacking an archive. */
const IDLE_MS = 600_000;

/** What to receive. */
export interface Receiving {
  readonly input: Readable;
  /** The file, in an existing directory. Zeros become holes. */
  readonly to: string;
  /** The expected checksum, if there is one. */
  readonly sha256: string | undefined;
  readonly limitBytes: number;
  readonly onProgress: (bytes: number) => void;
}

/** Yields the bytes of the file, without the length prefixes. Rejects unless the final empty piece arrives. */
async function* unframed(input: Readable): AsyncGenerator<Buffer> {
  const idle = setTimeout(() => input.destroy(), IDLE_MS);
  const lengthPrefix = Buffer.alloc(4);
  let prefixBytesRead = 0;
  let pieceBytesLeft = 0;
  let cause: unknown;
  try {
    for await (const chunk of input satisfies AsyncIterable<Buffer>) {
      idle.refresh();
      for (let at = 0; at < chunk.length;) {
        const part: Buffer = chunk.subarray(
          at,
          at + (pieceBytesLeft > 0 ? pieceBytesLeft : lengthPrefix.length - prefixBytesRead),
        );
        at += part.length;
        if (pieceBytesLeft > 0) {
          pieceBytesLeft -= part.length;
          yield part;
          continue;
        }
        // This part belongs to a length prefix, which may be split across chunks. The count wraps to 0 when the prefix
        // is complete.
        prefixBytesRead = (prefixBytesRead + part.copy(lengthPrefix, prefixBytesRead)) % lengthPrefix.length;
        pieceBytesLeft = prefixBytesRead === 0 ? lengthPrefix.readUInt32BE() : 0;
        if (prefixBytesRead === 0 && pieceBytesLeft === 0) return;
      }
    }
  } catch (error) {
    cause = error;
  } finally {
    clearTimeout(idle);
  }
  throw new DriverFailure('ImageRefused', 'the upload broke off', false, cause);
}

/**
 * Writes the upload to its file, and resolves with its SHA-256. Rejects if that is not the expected one. The caller
 * removes the file after a failure.
 */
export async function receiveUpload({ input, to, sha256, limitBytes, onProgress }: Receiving): Promise<string> {
  await using file = await open(to, 'w', 0o600);
  const hash = createHash('sha256');
  const sparse = new SparseFile(file);
  for await (const part of unframed(input)) {
    if (sparse.bytes + part.length > limitBytes) throw tooLarge(limitBytes);
    hash.update(part);
    await sparse.append(part);
    onProgress(sparse.bytes);
  }
  await sparse.sync();
  const found = hash.digest('hex');
  if (found === (sha256 ?? found)) return found;
  const message = `the upload has the sha256 ${found}, not ${sha256}: check the file and the checksum`;
  throw new DriverFailure('ChecksumMismatch', message, false);
}
