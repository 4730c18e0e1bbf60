/**
 * Writes and reads a saved VM as a tar stream. `restic dump` makes the same stream from a backup in format 1. The
 * stream has `vm.json` (the manifest), then the pieces (chunks of volume data, named by offset and hash), then
 * `whole.json` (the index of the pieces). A `position` is a volume's place in the manifest's list.
 *
 * Format 2 is a newer layout of the pieces, which `download.ts` reads.
 */

import { createHash } from 'node:crypto';
import { INDEX_FILE, MANIFEST_BYTES_MAX, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { type Manifest, manifestSchema } from '@n3x/core/model/backup/backup-job';
import { readTar, writeTar } from '@n3x/serve/tar';
import { z } from 'zod';
import { type Image, type Index, indexSchema, parsePieceName, piecesOf, sha256, WINDOW_BYTES } from './pieces.ts';

/** Maximum size in bytes of `whole.json` without its list of pieces. */
const INDEX_REST_BYTES = 65_536;
/** Maximum size in bytes of the list of pieces in `whole.json`. */
const LIST_BYTES_MAX = 256 * 1_048_576;
/** The text that precedes the list of pieces in `whole.json`. */
const LIST_START = '"pieces":{';
const MIB = 1_048_576;
const DAMAGES = { truncated: 'it ends too early', invalid: 'one of its files has no valid header' };

/**
 * Recognises a `vm.json` in format 2. The formats differ only in their pieces, so only this module sees the real
 * number, and a parsed manifest always has `format: 1`.
 */
const format2Schema = z.looseObject({ format: z.literal(2) });

/** The content of `vm.json`. */
export function manifestFile(manifest: Manifest, format: 1 | 2): Buffer {
  return Buffer.from(`${JSON.stringify({ ...manifest, format }, null, 2)}\n`);
}

async function* exportedFiles(
  manifest: Manifest,
  images: readonly Image[],
  onRead: (bytes: number) => void,
): AsyncGenerator<[string, Buffer]> {
  const manifestBytes = manifestFile(manifest, 1);
  const index: Index = { manifest: await sha256(manifestBytes), pieces: {} };
  yield [MANIFEST_FILE, manifestBytes];
  for (const [position, image] of images.entries()) {
    for await (const { name, data } of piecesOf(image, position, onRead)) {
      index.pieces[name] = data.length;
      yield [name, data];
    }
  }
  // An image may be a view of a running VM's disk. `confirm` rejects unless all reads have returned data of one moment.
  for (const { pooled } of images) await pooled.view?.confirm();
  yield [INDEX_FILE, Buffer.from(JSON.stringify(index))];
}

/** Yields the tar stream of an export. `onRead` is called with the number of bytes of each read from a volume. */
export function writeArchive(
  manifest: Manifest,
  images: readonly Image[],
  onRead: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  return writeTar(exportedFiles(manifest, images, onRead), manifest.atMs);
}

/** Returns the `N3X_CORRUPT` error for a damaged backup or file. `what` names it. */
export function damagedError(what: string, how: string): N3xError {
  return new N3xError('N3X_CORRUPT', `${what} is damaged: ${how}`);
}

/**
 * A running hash of the list of pieces that `whole.json` must contain. The list in a user's file is compared with it
 * and never parsed, because parsing a long text would block n3xd for longer than its lease.
 */
class ExpectedList {
  readonly #hash = createHash('sha256');
  /** The length of the list's text so far. */
  bytes = 0;

  add(name: string, length: number): void {
    const entry = `${this.bytes === 0 ? '' : ','}"${name}":${length}`;
    this.#hash.update(entry);
    this.bytes += entry.length;
  }

  /** Returns the text of `whole.json` with its list emptied, or undefined if that list is not the expected one. */
  async cutFrom(index: Buffer): Promise<string | undefined> {
    const start = index.indexOf(LIST_START) + LIST_START.length;
    const end = start + this.bytes;
    const isSame =
      index.toString('latin1', end, end + 1) === '}' &&
      (await sha256(index.subarray(start, end))) === this.#hash.digest('hex');
    return isSame ? index.toString('utf8', 0, start) + index.toString('utf8', end) : undefined;
  }
}

/**
 * Yields the regular files of a tar stream. Reaching the end of the stream is an error, because the consumer stops at
 * the last file. Each piece reuses the buffer of the one before, which spares the garbage collector most of its work.
 */
export async function* filesIn(
  stream: AsyncIterable<Uint8Array>,
  what: string,
  bytesMax: (name: string) => number,
): AsyncGenerator<[string, Buffer], never> {
  let reused = Buffer.alloc(0);
  for await (const { name, type, bytes, content } of readTar(stream, (how) => damagedError(what, DAMAGES[how]))) {
    if (bytes > bytesMax(name)) throw damagedError(what, 'one of its files is too large');
    if (type !== 'file') continue;
    const isPiece = name.startsWith('volumes/');
    if (isPiece && reused.length < bytes) reused = Buffer.allocUnsafe(bytes);
    const data = isPiece ? reused.subarray(0, bytes) : Buffer.allocUnsafe(bytes);
    let filled = 0;
    for await (const chunk of content) {
      data.set(chunk, filled);
      filled += chunk.length;
    }
    yield [name, data];
  }
  throw damagedError(what, DAMAGES.truncated);
}

/** The format of the backup with this `vm.json`. */
export function formatOf(text: string): 1 | 2 {
  return format2Schema.safeParse(parseJson(text)).success ? 2 : 1;
}

/** Reads `vm.json`. Throws `N3X_CORRUPT`. `what` names the backup or the file. */
export function parseManifest(text: string, what: string): Manifest {
  const json = parseJson(text);
  const format2 = format2Schema.safeParse(json).data;
  const parsed = manifestSchema.safeParse(format2 === undefined ? json : { ...format2, format: 1 });
  if (parsed.success) return parsed.data;
  throw damagedError(what, `its ${MANIFEST_FILE} is not valid, or is from a newer n3x`);
}

/** Where the content of a saved VM goes. */
export interface Sink {
  /** May throw to refuse the VM. */
  begin?(manifest: Manifest): void;
  /** `data` is valid only until this has resolved. */
  piece(position: number, offset: number, data: Buffer): Promise<void> | void;
}

/**
 * Reads a saved VM into `sink`, and checks every byte. Rejects with `N3X_CORRUPT` unless it is intact. The stream stays
 * open. `readFormat2` reads what follows `vm.json` in format 2, which exports never use.
 */
export async function readArchive(
  stream: AsyncIterable<Uint8Array>,
  what: string,
  sink: Sink,
  readFormat2?: (manifest: Manifest, files: ReturnType<typeof filesIn>) => Promise<void>,
): Promise<void> {
  const list = new ExpectedList();
  const files = filesIn(stream, what, (name) => {
    if (name === INDEX_FILE) return Math.min(list.bytes, LIST_BYTES_MAX) + INDEX_REST_BYTES;
    return name === MANIFEST_FILE ? MANIFEST_BYTES_MAX : WINDOW_BYTES;
  });
  const [firstName, first] = (await files.next()).value;
  if (firstName !== MANIFEST_FILE) throw damagedError(what, `it does not begin with ${MANIFEST_FILE}`);
  const manifest = parseManifest(first.toString(), what);
  sink.begin?.(manifest);
  if (readFormat2 !== undefined && formatOf(first.toString()) === 2) return await readFormat2(manifest, files);
  // Where the previous piece ended. Pieces must come in order, and must not overlap.
  let previousEnd = { position: 0, offset: 0 };
  for await (const [name, data] of files) {
    if (name === INDEX_FILE) {
      const indexText = await list.cutFrom(data);
      if (indexText === undefined) throw damagedError(what, `its pieces do not match ${INDEX_FILE}`);
      const index = indexSchema.safeParse(parseJson(indexText)).data;
      if (index?.manifest !== (await sha256(first)))
        throw damagedError(what, `${MANIFEST_FILE} does not match ${INDEX_FILE}`);
      return;
    }
    const { position = -1, offset = 0, hash } = parsePieceName(name) ?? {};
    const volume = manifest.volumes[position];
    const isInOrder =
      position > previousEnd.position || (position === previousEnd.position && offset >= previousEnd.offset);
    if (
      volume === undefined ||
      !isInOrder ||
      data.length === 0 ||
      (volume.fsType !== 'folder' && offset + data.length > volume.sizeMib * MIB)
    ) {
      throw damagedError(what, 'it contains a file that belongs to none of its volumes');
    }
    if ((await sha256(data)) !== hash)
      throw damagedError(what, `volume ${volume.name} has wrong data after byte ${offset}`);
    await sink.piece(position, offset, data);
    list.add(name, data.length);
    previousEnd = { position, offset: offset + data.length };
  }
}
