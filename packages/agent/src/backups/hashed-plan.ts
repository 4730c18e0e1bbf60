/**
 * Writes a backup in format 1, for a cluster with hosts that cannot restore format 2. The name of a piece has its SHA-256,
 * so each new piece is read twice: for its name, and for restic.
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
  piecesOf,
  placeOf,
  sha256,
  windowsOf,
} from './pieces.ts';
import type { Plan, Run, RunLimits, Source } from './plan.ts';
import { ResticError } from './restic.ts';

/** After this many ms a backup reads all data again, whatever the pool says about changes. */
const TRUST_MS = 30 * 86_400_000;

async function indexOf({ restic, parent }: Source): Promise<Index | undefined> {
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
  const earlier = await indexOf(source);
  const last = earlier?.source;
  const isTrusted =
    last?.cluster === cluster && last.snapshot === parent?.base && Math.abs(atMs - last.readAtMs) < TRUST_MS;
  const images = await source.images(isTrusted);
  const readAtMs = last !== undefined && images.some(({ changes }) => changes !== undefined) ? last.readAtMs : atMs;
  const first = manifestFile(manifest, 1);
  const index: Index = { manifest: await sha256(first), pieces: {} };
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

  const next = async ({ newBytes, stagedBytes = newBytes }: RunLimits): Promise<Run> => {
    const fresh = new Set<string>();
    for (let bytes = 0; piece.done !== true; piece = await pieces.next()) {
      const { name, length } = piece.value;
      if (!stored.has(name)) {
        bytes += length;
        if (fresh.size > 0 && bytes > Math.min(newBytes, stagedBytes)) break;
        fresh.add(name);
      }
      index.pieces[name] = length;
      stored.set(name, length);
    }
    const isWhole = piece.done === true;
    const volumes = images.map((): TreeFile[] => []);
    for (const [path, bytes] of isWhole ? Object.entries(index.pieces) : [...stored].sort()) {
      const { position = 0, offset = 0 } = placeOf(path) ?? {};
      const image = images[position];
      const read =
        image && fresh.has(path) && ((buffer: Buffer) => readPiece(image, offset, buffer.subarray(0, bytes)));
      volumes[position]?.push({ name: basename(path), bytes, timeMs: PIECE_TIME_MS, ...(read && { read }) });
    }
    const text = Buffer.from(isWhole ? JSON.stringify(index) : '{}');
    const lastFile = newFile(INDEX_FILE, text.length, () => text);
    const folders = volumes.map((files, position) => folderWith(basename(folderOf(position)), files));
    const root = folderWith('', [
      newFile(MANIFEST_FILE, first.length, () => first),
      folderWith('volumes', folders),
      lastFile,
    ]);
    return {
      isWhole,
      tree: { root, lastFile, newFiles: fresh.size + 2, knownFiles: volumes.flat().length - fresh.size },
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
