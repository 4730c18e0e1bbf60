/**
 * Verifies the Nix export of a source from an untrusted host. `nix-store --import` accepts any content under any path,
 * so Nix gets no byte until the hash has been verified.
 *
 * The export of one path is: 1, its archive, a magic number, the path, its references, its deriver, 0, 0. Numbers have
 * 64 bits. A string is its length and its bytes, padded to 64 bits.
 */

import { createHash, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { mkdir, open, rm, statfs } from '../base/disk.ts';

const MAGIC = 0x4558494e;
const NUMBER_BYTES = 8;
const CHUNK_BYTES = 1_048_576;
/** Maximum size in bytes of everything that follows the archive. */
const TAIL_BYTES_MAX = 1024;
/** The maximum size of a source: in bytes, and as a share of the free disk space. */
const SOURCE_BYTES_MAX = 4 * 2 ** 30;
const FREE_SHARE = 1 / 3;

function encodeNumbers(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(NUMBER_BYTES * values.length);
  for (const [at, value] of values.entries()) bytes.writeUInt32LE(value, NUMBER_BYTES * at);
  return bytes;
}

/** An export's content does not have the expected hash. */
export class WrongHash extends Error {}

/**
 * Buffers an export in an unlinked file in `directory`, and rejects unless its archive matches `narHash`. Then passes
 * `consume` a rebuilt export with only that archive: no references and no deriver.
 */
export async function withCheckedExport(
  sent: Readable,
  { path, narHash }: { readonly path: string; readonly narHash: string },
  directory: string,
  consume: (checked: Readable) => Promise<void>,
): Promise<void> {
  await mkdir(directory, { recursive: true });
  const { bsize, bavail } = await statfs(directory);
  const limit = Math.min(SOURCE_BYTES_MAX, bsize * bavail * FREE_SHARE);
  const name = join(directory, `.export-${randomUUID()}`);
  await using file = await open(name, 'wx+', 0o600);
  await rm(name);
  let size = 0;
  let tail = Buffer.alloc(0);
  for await (const chunk of sent) {
    size += chunk.length;
    if (size > limit) throw new Error(`there is not enough free space for ${path}`);
    await file.writeFile(chunk);
    tail = Buffer.concat([tail, chunk.subarray(-TAIL_BYTES_MAX)]).subarray(-TAIL_BYTES_MAX);
  }
  // The magic number and the padded path follow the archive, so their position marks its end.
  const magicAndPath = Buffer.concat([
    encodeNumbers(MAGIC, path.length),
    Buffer.from(path),
    Buffer.alloc(-path.length & 7),
  ]);
  const archiveEnd = size - tail.length + tail.lastIndexOf(magicAndPath);
  async function* archive(): AsyncGenerator<Buffer> {
    for (let at = NUMBER_BYTES; at < archiveEnd; at += CHUNK_BYTES) {
      const { buffer } = await file.read(Buffer.alloc(Math.min(CHUNK_BYTES, archiveEnd - at)), { position: at });
      yield buffer;
    }
  }
  const hash = createHash('sha256');
  for await (const chunk of archive()) hash.update(chunk);
  if (`sha256-${hash.digest('base64')}` !== narHash) throw new WrongHash(`it sent the wrong content for ${path}`);
  async function* checked(): AsyncGenerator<Buffer> {
    yield encodeNumbers(1);
    yield* archive();
    yield Buffer.concat([magicAndPath, encodeNumbers(0, 0, 0, 0)]);
  }
  await consume(Readable.from(checked(), { objectMode: false }));
}
