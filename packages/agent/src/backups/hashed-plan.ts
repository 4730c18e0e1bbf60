/**
 * Plans a backup in format 1, for a cluster with hosts that cannot restore format 2. A piece is a file with one range
 * of a volume's data. Its name has its SHA-256, so each new piece is read twice: once for its name, and once for
 * restic.
 */
import { basename } from 'node:path';
import { INDEX_FILE, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { parseJson } from '@n3x/core/base/json';
import { ImageFile } from '../drivers/storage/copy/image-file.ts';
import { bytesIn } from '../drivers/storage/copy/ranges.ts';
import { manifestFile } from './archive.ts';
import { folderWith, newFile, type TreeFile } from './file-tree.ts';
import {
  folderOf,
  type Image,
  type Index,
  indexSchema,
  PIECE_TIME_MS,
  parsePieceName,
  piecesOf,
  sha256,
  windowsOf,
} from './pieces.ts';
import type { Plan, Run, RunLimits, Source } from './plan.ts';
import { ResticError } from './restic.ts';

/** After this many ms a backup reads all data again, whatever the pool says about changes. */
const FULL_READ_AFTER_MS = 30 * 86_400_000;

/** Reads the index of pieces of the parent backup. Undefined if there is no parent, or its index cannot be read. */
async function parentIndex({ restic, parent }: Source): Promise<Index | undefined> {
  try {
    return parent && indexSchema.safeParse(parseJson(await restic.file(parent.id, INDEX_FILE))).data;
  } catch (error) {
    if (error instanceof ResticError) return undefined;
    throw error;
  }
}

async function readPiece({ pooled }: Image, offset: number, into: Buffer): Promise<Buffer> {
  await using file = await ImageFile.open(pooled, 'r');
  await file.read([{ offset, length: into.length }], into);
  return into;
}

/** Plans a backup in format 1. */
export async function planHashed(source: Source): Promise<Plan> {
  const { manifest, snapshot, parent } = source;
  const { cluster, atMs } = manifest;
  const earlier = await parentIndex(source);
  const earlierSource = earlier?.source;
  // Rely on the pool's list of changes only if the parent was made from the expected snapshot, and the last full read
  // is recent.
  const isTrusted =
    earlierSource?.cluster === cluster &&
    earlierSource.snapshot === parent?.base &&
    Math.abs(atMs - earlierSource.readAtMs) < FULL_READ_AFTER_MS;
  const images = await source.images(isTrusted);
  // The time of the last full read: the parent's if any image is read by its changes, and otherwise this backup's.
  const readAtMs =
    earlierSource !== undefined && images.some(({ changes }) => changes !== undefined) ? earlierSource.readAtMs : atMs;
  const manifestBytes = manifestFile(manifest, 1);
  const index: Index = { manifest: await sha256(manifestBytes), pieces: {} };
  if (snapshot !== undefined) index.source = { cluster, snapshot, readAtMs };
  const known = earlier?.pieces ?? {};
  /** The pieces that the latest run of restic has stored, with their lengths. */
  const stored = new Map(Object.entries(known));
  const readBytes = images
    .flatMap((image, position) => [...windowsOf(image, position, known)])
    .reduce((sum, { ranges }) => sum + bytesIn(ranges), 0);
  let leftBytes = readBytes;
  const count = (bytes: number): void => {
    leftBytes -= bytes;
    source.count(bytes);
  };
  const pieces = (async function* () {
    for (const [position, image] of images.entries()) yield* piecesOf(image, position, known, count);
  })();
  let piece = await pieces.next();

  // Plans one run of restic: takes pieces until the new ones reach the limit, and builds the tree of files for them.
  const next = async ({ newBytes, stagedBytes = newBytes }: RunLimits): Promise<Run> => {
    const newPieces = new Set<string>();
    for (let bytes = 0; piece.done !== true; piece = await pieces.next()) {
      const { name, length } = piece.value;
      if (!stored.has(name)) {
        bytes += length;
        if (newPieces.size > 0 && bytes > Math.min(newBytes, stagedBytes)) break;
        newPieces.add(name);
      }
      index.pieces[name] = length;
      stored.set(name, length);
    }
    const isWhole = piece.done === true;
    const volumes = images.map((): TreeFile[] => []);
    // The last run has exactly this backup's pieces. An earlier run also keeps all that were stored before, so that
    // later runs can reuse them.
    for (const [path, bytes] of isWhole ? Object.entries(index.pieces) : [...stored].sort()) {
      const { position = 0, offset = 0 } = parsePieceName(path) ?? {};
      const image = images[position];
      const read =
        image && newPieces.has(path) && ((buffer: Buffer) => readPiece(image, offset, buffer.subarray(0, bytes)));
      volumes[position]?.push({ name: basename(path), bytes, timeMs: PIECE_TIME_MS, ...(read && { read }) });
    }
    const text = Buffer.from(isWhole ? JSON.stringify(index) : '{}');
    const lastFile = newFile(INDEX_FILE, text.length, () => text);
    const folders = volumes.map((files, position) => folderWith(basename(folderOf(position)), files));
    const root = folderWith('', [
      newFile(MANIFEST_FILE, manifestBytes.length, () => manifestBytes),
      folderWith('volumes', folders),
      lastFile,
    ]);
    return {
      isWhole,
      tree: { root, lastFile, newFiles: newPieces.size + 2, knownFiles: volumes.flat().length - newPieces.size },
    };
  };

  return {
    parentId: earlier && parent?.id,
    readBytes,
    get leftBytes() {
      return leftBytes;
    },
    next,
    [Symbol.asyncDispose]: async () => void (await pieces.return()),
  };
}
