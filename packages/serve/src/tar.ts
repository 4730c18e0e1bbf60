/** Reads and writes tar archives with tar-stream, which loads at the first use. */
import { Readable } from 'node:stream';
import { assert } from '@n3x/core/base/assert';
import type { Header } from 'tar-stream';

/** Size of a tar header in bytes. Contents are padded to a multiple of it. */
export const TAR_BLOCK = 512;
/** How many bytes {@link firstTarEntry} should get. That is room for the extended headers of any real entry. */
export const TAR_HEAD_BYTES = 32_768;

/** What can be wrong with an archive. */
export type TarDamage = 'truncated' | 'invalid';

/** One entry of an archive. Its strings are raw bytes, one character per byte, because names need not be UTF-8. */
export interface TarEntry {
  /** The path as the archive has it. */
  readonly path: string;
  /** The path without a leading `./` or `/`. */
  readonly name: string;
  /** `link` is a hard link. `other` is a sparse file, or a type that POSIX does not know. */
  readonly type: Header['type'] | 'other';
  /** The target of a link. */
  readonly target: string;
  readonly mode: number;
  readonly modifiedAtMs: number;
  readonly bytes: number;
  /** Where the content begins in the archive. */
  readonly offset: number;
  /** Read all of it before the next entry, or none. */
  readonly content: AsyncIterable<Uint8Array>;
}

/** The number of bytes that content of this size takes in an archive. */
export function paddedBytes(bytes: number): number {
  return Math.ceil(bytes / TAR_BLOCK) * TAR_BLOCK;
}

async function* bytesOf(stream: AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
  for await (const chunk of stream) {
    assert(chunk instanceof Uint8Array, 'tar-stream gives bytes');
    yield chunk;
  }
}

function describe(header: Header): Omit<TarEntry, 'content'> {
  assert('byteOffset' in header, 'tar-stream gives the place of an entry');
  const paxKeys = Object.keys(header.pax ?? {});
  // tar-stream decodes the records of pax as UTF-8.
  const raw = (text: string, key: string) => (paxKeys.includes(key) ? Buffer.from(text).toString('latin1') : text);
  const path = raw(header.name, 'path');
  return {
    path,
    name: path.replace(/^\.?\//, ''),
    type: paxKeys.some((key) => key.startsWith('GNU.sparse.')) ? 'other' : (header.type ?? 'other'),
    target: raw(header.linkname ?? '', 'linkpath'),
    mode: header.mode,
    modifiedAtMs: header.mtime.getTime() || 0,
    bytes: header.type === 'directory' ? 0 : header.size,
    offset: Number(header.byteOffset),
  };
}

/**
 * Yields the entries of an archive. Throws the errors of `chunks`, and that of `damaged` for a damaged archive. It reads
 * ahead only up to the next header, and leaves `chunks` open.
 */
export async function* readTar(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  damaged: (how: TarDamage) => unknown,
): AsyncGenerator<TarEntry, void> {
  const options = { filenameEncoding: 'latin1', allowUnknownFormat: true, highWaterMark: 1 };
  const archive = (await import('tar-stream')).default.extract(options);
  const source = Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]();
  let failure = () => damaged('invalid');
  let fedBytes = 0;
  let lastBlock = Buffer.alloc(0);
  const feed = async (): Promise<void> => {
    for (let next = await source.next(); next.done !== true; next = await source.next()) {
      fedBytes += next.value.length;
      lastBlock = Buffer.concat([lastBlock, next.value.subarray(-TAR_BLOCK)]).subarray(-TAR_BLOCK);
      if (!archive.write(next.value)) await new Promise<void>((resolve) => archive.once('drain', resolve));
    }
    failure = () => damaged('truncated');
    archive.end(undefined);
  };
  feed().catch((error: unknown) => {
    failure = () => error;
    archive.destroy(new Error('the source has failed'));
  });
  async function* explained<T>(items: AsyncIterable<T>): AsyncGenerator<T> {
    try {
      yield* items;
    } catch {
      throw failure();
    }
  }
  let end = 0;
  for await (const stream of explained(archive)) {
    const entry = describe(stream.header);
    if (!Number.isSafeInteger(entry.bytes)) throw damaged('invalid');
    yield { ...entry, content: explained(bytesOf(entry.bytes > 0 ? stream : Readable.from([]))) };
    stream.resume();
    end = entry.offset + paddedBytes(entry.bytes);
  }
  // tar-stream also accepts an archive that breaks off between two entries. A whole one ends with a block of zeros.
  if (fedBytes === end || lastBlock.some((byte) => byte !== 0)) throw damaged('truncated');
}

/** The entry with which `head` begins, without its content. `end` if the archive ends there. */
export async function firstTarEntry(head: Uint8Array): Promise<Omit<TarEntry, 'content'> | TarDamage | 'end'> {
  try {
    for await (const entry of readTar([head], (how) => how)) return entry;
    return 'end';
  } catch (error) {
    if (error === 'truncated' || error === 'invalid') return error;
    throw error;
  }
}

type TarFile = readonly [path: string, content: Uint8Array];

/** Yields an archive of regular files that root owns. It reads one file ahead, so `files` must reuse no buffer. */
export async function* writeTar(
  files: AsyncIterable<TarFile> | Iterable<TarFile>,
  modifiedAtMs: number,
  mode = 0o600,
): AsyncGenerator<Uint8Array> {
  const archive = (await import('tar-stream')).default.pack();
  const fill = async (): Promise<void> => {
    for await (const [name, content] of files) {
      await new Promise((resolve) => archive.entry({ name, mode, mtime: new Date(modifiedAtMs) }, content, resolve));
    }
    archive.finalize();
  };
  const filled = fill().catch((error: Error) => archive.destroy(error));
  try {
    yield* bytesOf(archive);
  } finally {
    await filled;
  }
}
