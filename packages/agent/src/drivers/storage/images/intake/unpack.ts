/** Decompresses into sparse files, within a size limit and the free space on the disk. */
import { Writable } from 'node:stream';
import { finished, pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { open } from '../../../../base/disk.ts';
import { hasCode } from '../../../../base/files.ts';
import type { ByteRange } from '../../pools/pool-driver.ts';
import { complaint, INPUT, runConfined } from './confine.ts';
import { chunksOf, withContent } from './file-bytes.ts';
import type { Packing } from './formats.ts';
import { damaged, tooLarge } from './refusals.ts';
import { SparseFile } from './sparse-file.ts';

/** Longest time for one pass over an image, in ms. */
export const PASS_MS = 12 * 3_600_000;
/** The unpacked size is unknown, so the free space is checked in steps of this size. */
const SPACE_STEP_BYTES = 16 * 2 ** 20;
const PROGRAMS = { xz: ['xz'], zst: ['zstd', '--memory=512MB'], bz2: ['bzip2'] } as const;

/** The limits for the work on an image. */
export interface Bounds {
  /** Rejects unless this many more bytes fit on the disk. It is called before they are written. Holes do not count. */
  readonly checkRoom: (bytes: number) => Promise<void>;
  /** Largest size of the result and of every unpacked file, with their holes. */
  readonly limitBytes: number;
  readonly signal: AbortSignal;
}

type Append = (chunk: Buffer) => Promise<void>;

/** Creates a sparse file from the chunks that `fill` appends, within `bounds`. */
async function writeSparse(path: string, bounds: Bounds, fill: (append: Append) => Promise<void>): Promise<void> {
  await using file = await open(path, 'wx', 0o600);
  let roomLeftBytes = 0;
  const admit = async (bytes: number): Promise<void> => {
    if (roomLeftBytes < bytes) {
      await bounds.checkRoom(SPACE_STEP_BYTES);
      roomLeftBytes = SPACE_STEP_BYTES;
    }
    roomLeftBytes -= bytes;
  };
  const sparse = new SparseFile(file, { admit });
  await fill(async (chunk) => {
    bounds.signal.throwIfAborted();
    if (sparse.bytes + chunk.length > bounds.limitBytes) throw tooLarge(bounds.limitBytes);
    await sparse.append(chunk);
  });
  await sparse.sync();
}

/** Copies a file, or a range of it, to a new one. */
export function copySparse(from: string, to: string, bounds: Bounds, range?: ByteRange): Promise<void> {
  return withContent(from, ({ file, size }) =>
    writeSparse(to, bounds, async (append) => {
      for await (const chunk of chunksOf(file, range ?? { offset: 0, length: size }, bounds.signal))
        await append(chunk);
    }),
  );
}

/**
 * Decompresses with Node's zlib, which works in other threads. On NixOS, gzip is a shell script, which the sandbox
 * cannot run.
 */
function gunzip(from: string, append: Append, signal: AbortSignal): Promise<void> {
  return withContent(from, async ({ file, size }) => {
    const unpacked = createGunzip({ chunkSize: 256 * 1024 });
    // Errors of the pipeline are ignored here, because they also end the loop below. zlib also stops early if a
    // signature trails the data, and that is not an error.
    const feeding = pipeline(chunksOf(file, { offset: 0, length: size }, signal), unpacked).catch(() => undefined);
    try {
      for await (const chunk of unpacked) await append(chunk);
    } catch (error) {
      throw hasCode(error, 'Z_BUF_ERROR', 'Z_DATA_ERROR') ? damaged('gzip cannot unpack it') : error;
    } finally {
      await feeding;
    }
  });
}

/** Decompresses the file `reads` with its program in the sandbox. */
async function runUnpacker(packing: keyof typeof PROGRAMS, reads: string, append: Append, callerSignal: AbortSignal) {
  const appendAbort = new AbortController();
  const signal = AbortSignal.any([callerSignal, appendAbort.signal]);
  // After a failure, the remaining output is read and discarded, because a program counts as running until its output
  // is read.
  const output = new Writable({
    write(chunk: Buffer, _encoding, done) {
      if (signal.aborted) return done();
      void append(chunk)
        .catch((error: unknown) => appendAbort.abort(error))
        .then(() => done());
    },
  });
  const running = runConfined([...PROGRAMS[packing], '-dc', INPUT], { reads, output, signal, timeoutMs: PASS_MS });
  const result = await running.finally(() => finished(output.end()));
  signal.throwIfAborted();
  if (result.code !== 0) throw damaged(complaint(result));
}

/**
 * Decompresses `from` to the new file `to`. The directory must be private, because the sandbox needs `from` to be
 * readable by all users.
 */
export function unpack(packing: Packing, from: string, to: string, bounds: Bounds): Promise<void> {
  return writeSparse(to, bounds, (append) =>
    packing === 'gz' ? gunzip(from, append, bounds.signal) : runUnpacker(packing, from, append, bounds.signal),
  );
}
