/**
 * Reads backups from a restic repository. A backup stores a volume's data in files called pieces. Format 1 is read by
 * `archive.ts`. In format 2, each piece holds one window (4 MiB of a volume), each folder holds a GiB of windows, and a
 * list has the length and CRC of every piece: see `piece-list.ts`.
 */
import { PassThrough } from 'node:stream';
import { crc32 } from 'node:zlib';
import { MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { damagedError, filesIn, formatOf, parseManifest, readArchive, type Sink } from './archive.ts';
import {
  FACTS_FILE,
  type Facts,
  factsSchema,
  folderAt,
  folderNames,
  LIST_FILE,
  LIST_FOLDER,
  PIECE_BYTES,
  PieceList,
  piecePath,
  startOf,
  windowAt,
} from './piece-list.ts';
import { type Restic, ResticError } from './restic.ts';

const MIB = 1_048_576;
/** Maximum size in bytes of a list of pieces. It is enough for 160 TiB of data. */
const LIST_BYTES_MAX = 512 * MIB;
/** restic may get this many bytes ahead of the writes. */
const AHEAD_BYTES = 16 * MIB;
/**
 * A command prefix that enlarges the buffer of a program's output socket, which Node cannot do. With the usual 128 KiB,
 * restic and n3xd take turns instead of working in parallel. The numbers 32 and 7 are `SO_SNDBUFFORCE` and `SO_SNDBUF`
 * of socket(7).
 */
const WITH_BUFFER = [
  '/bin/sh',
  '-c',
  'command -v perl >/dev/null || exec "$@"; PERL_BADLANG=0 exec perl -e "$0" "$@"',
  `setsockopt(STDOUT, 1, $_, ${AHEAD_BYTES}) and last for 32, 7; exec @ARGV; exit 127`,
];

/** The address of a byte in a backup: the position of its volume in the manifest, and the offset in that volume. */
export interface ByteAddress {
  readonly position: number;
  readonly offset: number;
}

/**
 * The content of the folder `whole` of a backup in format 2: the facts that the next backup builds on, and the list of
 * pieces.
 */
export interface BackupListing {
  readonly facts: Facts;
  readonly list: PieceList;
}

const backupLabel = (id: string): string => `backup ${shortId(id)}`;

/**
 * Runs `restic dump` on a folder, and passes the tar stream to `read`. If both fail, this rejects with restic's error,
 * which explains more.
 */
async function dump<T>(
  restic: Restic,
  id: string,
  { path, isImpatient = false }: { readonly path: string; readonly isImpatient?: boolean },
  read: (stream: PassThrough) => Promise<T>,
): Promise<T> {
  const output = new PassThrough({ writableHighWaterMark: AHEAD_BYTES });
  let failure: unknown;
  const dumping = restic
    .run(['dump', '--no-lock', '--archive', 'tar', id, path], {
      output,
      prefix: WITH_BUFFER,
      ...(isImpatient && { isImpatient }),
    })
    .catch((error: unknown) => {
      failure = error;
    })
    .finally(() => output.end());
  try {
    return await read(output);
  } catch (error) {
    throw failure ?? error;
  } finally {
    output.destroy();
    await dumping;
  }
}

/**
 * Loads the facts and the list of pieces of a backup in format 2. With `isImpatient`, restic gives up soon when a
 * request fails. Rejects with a `ResticError` for a backup in format 1.
 */
export function loadList(restic: Restic, id: string, isImpatient: boolean): Promise<BackupListing> {
  return dump(restic, id, { path: `/${LIST_FOLDER}`, isImpatient }, async (stream) => {
    const files = filesIn(stream, backupLabel(id), (name) => (name.endsWith(FACTS_FILE) ? MIB : LIST_BYTES_MAX));
    const [, text] = (await files.next()).value;
    const [name, bytes] = (await files.next()).value;
    const facts = factsSchema.safeParse(parseJson(text.toString())).data;
    const list = name.endsWith(LIST_FILE) ? PieceList.decode(bytes) : undefined;
    if (facts === undefined || list === undefined)
      throw damagedError(backupLabel(id), 'its list of pieces is not valid');
    return { facts, list };
  });
}

/** Whether this is the piece that the list has for a window. */
export function isPieceOf(list: PieceList, window: number, data: Buffer): boolean {
  const { length, crc } = list.get(window);
  return data.length === length && crc32(data) === crc;
}

/** The context for reading one backup in format 2. */
interface Reading {
  /** The backup's name in error messages. */
  readonly what: string;
  readonly manifest: Manifest;
  readonly list: PieceList;
  readonly sink: Sink;
}

/**
 * Reads the pieces of these folders into the sink, and checks each against the list. Only the list reveals a missing
 * piece, because restic ends a dump silently at a damaged folder.
 */
async function readPieces(
  files: ReturnType<typeof filesIn>,
  folders: readonly number[],
  { what, manifest, list, sink }: Reading,
): Promise<void> {
  for (const window of list.pieces(folders)) {
    let [name, data] = (await files.next()).value;
    // A window of zeros leaves an empty file.
    while (data.length === 0) [name, data] = (await files.next()).value;
    const { position, offset } = startOf(window);
    const volume = manifest.volumes[position];
    if (volume === undefined || name !== piecePath(window) || offset + data.length > volume.sizeMib * MIB)
      throw damagedError(what, 'its pieces do not match its list of pieces');
    if (!isPieceOf(list, window, data))
      throw damagedError(what, `volume ${volume.name} has wrong data after byte ${offset}`);
    await sink.piece(position, offset, data);
  }
}

/**
 * Returns the fewest paths to dump that cover the folder with `from` and all later folders, but no earlier one. Each
 * path maps to its folders.
 */
function pathsFrom(list: PieceList, from: ByteAddress): Map<string, number[]> {
  const first = folderAt(windowAt(from.position, from.offset));
  const all = list.folders();
  const lastSkipped = all.findLast((folder) => folder < first);
  const skippedNames = lastSkipped === undefined ? [] : folderNames(lastSkipped);
  return Map.groupBy(
    all.filter((folder) => folder >= first),
    (folder) => {
      const names = folderNames(folder);
      // Use the shortest path to this folder that does not also contain the last skipped one.
      return ['/volumes', ...names.slice(0, names.findIndex((name, at) => name !== skippedNames[at]) + 1)].join('/');
    },
  );
}

/** Reads a backup from the folder that contains `from` onwards. A backup in format 1 is read from its start. */
async function readFrom(
  restic: Restic,
  id: string,
  sink: Sink,
  from: ByteAddress,
  listed: Promise<BackupListing>,
): Promise<void> {
  const what = backupLabel(id);
  const text = await restic.file(id, MANIFEST_FILE);
  if (formatOf(text) === 1) return await dump(restic, id, { path: '/' }, (stream) => readArchive(stream, what, sink));
  const reading = { what, sink, manifest: parseManifest(text, what), list: (await listed).list };
  sink.begin?.(reading.manifest);
  for (const [path, folders] of pathsFrom(reading.list, from)) {
    await dump(restic, id, { path }, (stream) =>
      readPieces(
        filesIn(stream, what, () => PIECE_BYTES),
        folders,
        reading,
      ),
    );
  }
}

function readAll(restic: Restic, id: string, sink: Sink, listed: Promise<BackupListing>): Promise<void> {
  const what = backupLabel(id);
  return dump(restic, id, { path: '/' }, (stream) =>
    readArchive(stream, what, sink, async (manifest, files) => {
      const { list } = await listed;
      await readPieces(files, list.folders(), { what, manifest, list, sink });
    }),
  );
}

/**
 * Checks the pieces of a backup, and gives them to `sink` in order. With `from`, it skips the pieces that end before
 * that byte, and in format 2 it downloads at most a GiB of those. Rejects with `N3X_CORRUPT` if the repository opens,
 * but the backup cannot be read.
 */
export async function readBackup(restic: Restic, id: string, sink: Sink, from?: ByteAddress): Promise<void> {
  const finished = new AbortController();
  // The format is not known yet, and only format 2 has a list. Load it in parallel anyway, because each run of restic
  // takes a while to start.
  const listed = loadList(restic.until(finished.signal), id, false);
  const settled = Promise.allSettled([listed]);
  try {
    if (from === undefined) return await readAll(restic, id, sink, listed);
    const piece: Sink['piece'] = (position, offset, data) => {
      const isAfterStart = position === from.position ? offset + data.length > from.offset : position > from.position;
      return isAfterStart ? sink.piece(position, offset, data) : undefined;
    };
    await readFrom(restic, id, { begin: (manifest) => sink.begin?.(manifest), piece }, from, listed);
  } catch (error) {
    const isBadContent = error instanceof N3xError && !(error instanceof ResticError) && error.code === 'N3X_CORRUPT';
    // Only bad content, or a failure of restic without a known cause, may mean that the backup is damaged.
    if (!isBadContent && (!(error instanceof ResticError) || error.problem !== 'other')) throw error;
    // Check that the repository still opens, because a refused login or certificate is not damage. Nor is an outage, in
    // which restic before 0.19 may end its dump silently.
    await restic.open();
    if (!(error instanceof ResticError)) throw error;
    throw new N3xError('N3X_CORRUPT', `${backupLabel(id)} cannot be read from ${restic.target.name}: ${error.said}`);
  } finally {
    finished.abort();
    await settled;
  }
}
