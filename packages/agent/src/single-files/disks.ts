/**
 * Presents the volumes of a backup or a snapshot as disks that can be read at any offset. A backup stores each volume
 * in pieces, which are fetched on demand. A volume that is a folder has files instead (folder.ts).
 */

import { Writable } from 'node:stream';
import { INDEX_FILE, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { volumeSpecs } from '@n3x/core/machine/volume/volumes';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { sharesOf } from '@n3x/core/model/device/device-uses';
import type { Snapshot } from '@n3x/core/model/snapshot/snapshot';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import { formatOf, parseManifest } from '../backups/archive.ts';
import { isPieceOf, loadList } from '../backups/download.ts';
import { PIECE_BYTES, piecePath, windowAt } from '../backups/piece-list.ts';
import { indexSchema, parsePieceName, sha256, WINDOW_BYTES } from '../backups/pieces.ts';
import type { Restic } from '../backups/restic.ts';
import { open } from '../base/disk.ts';
import { Slots } from '../base/slots.ts';
import type { SnapshotImages } from '../drivers/storage/pools/snapshot-images.ts';
import { FolderPart } from '../drivers/storage/snapshots/folder-part.ts';
import { BackupFolder } from './backup-folder.ts';
import type { Folder } from './folder.ts';
import { snapshotFolder } from './snapshot-folder.ts';

const MIB = 1_048_576;
/** Maximum size in bytes of one backup's pieces in memory. */
const CACHE_BYTES = 128 * MIB;

/** One volume. */
export interface Disk {
  readonly name: string;
  readonly bytes: number;
  /** Where n3x mounts it in the guest. */
  readonly mountPoint: string | undefined;
  /** Exactly these bytes, which must lie on the disk. */
  read(offset: number, length: number): Promise<Buffer>;
}

/** The content of a backup or a snapshot. */
export interface SavedDisks {
  readonly disks: readonly Disk[];
  readonly folders: readonly Folder[];
  /** Where the VM mounts shared folders, and volumes that are not among these. */
  readonly unsaved: readonly string[];
  /** The names of the volumes that were excluded from a backup. */
  readonly excluded?: readonly string[];
}

interface StoredPiece {
  readonly name: string;
  readonly offset: number;
  readonly length: number;
  /** Pieces with the same key have the same content. */
  readonly key: string;
  /** Whether the data matches the piece's recorded hash. */
  isRight(data: Buffer): Promise<boolean> | boolean;
}

/** The pieces of the volume at `position` that may have bytes between two offsets. */
type PieceLookup = (position: number, from: number, to: number) => StoredPiece[];

/** Volumes that the guest's own configuration declares, with their mount points. */
type DeclaredVolumes = readonly Pick<VmVolume, 'name' | 'declared'>[];

function mountPointOf(spec: VmSpec | undefined, volume: string, others: DeclaredVolumes = []): string | undefined {
  const declared = others.find(({ name }) => name === volume)?.declared;
  if (declared !== undefined) return declared.mountPoint;
  return spec && volumeSpecs(spec).find(({ name }) => name === volume)?.mountPoint;
}

function savedOf(disks: readonly Disk[], folders: readonly Folder[], spec: VmSpec | undefined): SavedDisks {
  if (spec === undefined) return { disks, folders, unsaved: [] };
  const absent = volumeSpecs(spec).filter(({ name }) => ![...disks, ...folders].some((one) => one.name === name));
  return { disks, folders, unsaved: [...absent, ...sharesOf(spec)].flatMap(({ mountPoint }) => mountPoint ?? []) };
}

function damagedError(id: string, how: string): N3xError {
  return new N3xError('N3X_CORRUPT', `backup ${shortId(id)} is damaged: ${how}. Use another backup`);
}

/** Fetches and verifies the pieces of one backup, and caches the most recently used ones. */
class PieceCache {
  readonly #restic: Restic;
  readonly #id: string;
  /** In the order of their last use. */
  readonly #cached = new Map<string, Buffer>();
  /** Allows one fetch at a time, because each run of restic needs memory for its key and its index. */
  readonly #fetchQueue = new Slots(1);
  #bytes = 0;

  constructor(restic: Restic, id: string) {
    this.#restic = restic;
    this.#id = id;
  }

  get(piece: StoredPiece): Promise<Buffer> {
    return this.#fetchQueue.run(async () => {
      const data = this.#cached.get(piece.key) ?? (await this.#fetch(piece));
      // Delete and set again, to make it the most recently used. Then evict the oldest pieces.
      if (!this.#cached.delete(piece.key)) this.#bytes += data.length;
      this.#cached.set(piece.key, data);
      for (const [key, { length }] of this.#cached) {
        if (this.#bytes <= CACHE_BYTES) break;
        this.#cached.delete(key);
        this.#bytes -= length;
      }
      return data;
    });
  }

  async #fetch({ name, offset, length, isRight }: StoredPiece): Promise<Buffer> {
    const data = Buffer.alloc(length);
    let filled = 0;
    const output = new Writable({
      write: (chunk: Buffer, _, done) => {
        filled += chunk.copy(data, filled);
        done();
      },
    });
    await this.#restic.run(['dump', '--no-lock', this.#id, `/${name}`], { output, isImpatient: true });
    if (!(await isRight(data))) throw damagedError(this.#id, `a volume has wrong data after byte ${offset}`);
    return data;
  }
}

/** The offsets of all aligned windows of `bytes` bytes that overlap the range between two offsets. */
function windowStarts(from: number, to: number, bytes: number): number[] {
  const first = Math.floor(from / bytes);
  return Array.from({ length: Math.ceil(to / bytes) - first }, (_, at) => (first + at) * bytes);
}

/** Returns the lookup of pieces for a backup in format 1. `manifest` is the text of its `vm.json`. */
async function hashedPieces(restic: Restic, id: string, manifest: string): Promise<PieceLookup> {
  const index = indexSchema.safeParse(parseJson(await restic.file(id, INDEX_FILE))).data;
  if (index?.manifest !== (await sha256(Buffer.from(manifest))))
    throw damagedError(id, `${MANIFEST_FILE} does not match ${INDEX_FILE}`);
  const pieces = Object.entries(index.pieces).flatMap(([name, length]) => {
    const place = parsePieceName(name);
    if (place === undefined) return [];
    const isRight = async (data: Buffer) => (await sha256(data)) === place.hash;
    return { ...place, name, length, key: place.hash, isRight };
  });
  const windows = Map.groupBy(pieces, ({ position, offset }) => `${position}/${offset - (offset % WINDOW_BYTES)}`);
  return (position, from, to) =>
    windowStarts(from, to, WINDOW_BYTES).flatMap((start) => windows.get(`${position}/${start}`) ?? []);
}

/** Returns the lookup of pieces for a backup in format 2. */
async function listedPieces(restic: Restic, id: string): Promise<PieceLookup> {
  const { list } = await loadList(restic, id, true);
  return (position, from, to) =>
    windowStarts(from, to, PIECE_BYTES).map((offset) => {
      const window = windowAt(position, offset);
      const name = piecePath(window);
      const isRight = (data: Buffer) => isPieceOf(list, window, data);
      return { name, offset, length: list.get(window).length, key: name, isRight };
    });
}

/** The disks and folders of a backup. They fetch only what is read. */
export async function backupDisks(restic: Restic, id: string): Promise<SavedDisks> {
  const text = await restic.file(id, MANIFEST_FILE);
  const { spec, volumes, declared, excluded = [] } = parseManifest(text, `backup ${shortId(id)}`);
  const piecesIn = await (formatOf(text) === 1 ? hashedPieces(restic, id, text) : listedPieces(restic, id));
  const cache = new PieceCache(restic, id);
  const disks: Disk[] = [];
  const folders: Folder[] = [];
  for (const [position, { name, sizeMib, fsType }] of volumes.entries()) {
    const mountPoint = mountPointOf(spec, name, declared);
    if (fsType === 'folder') {
      folders.push({ name, mountPoint, files: new BackupFolder(restic, id, position) });
      continue;
    }
    disks.push({
      name,
      bytes: sizeMib * MIB,
      mountPoint,
      read: async (offset, length) => {
        const data = Buffer.alloc(length);
        for (const piece of piecesIn(position, offset, offset + length)) {
          const from = Math.max(offset, piece.offset);
          const to = Math.min(offset + length, piece.offset + piece.length);
          if (from < to) (await cache.get(piece)).copy(data, from - offset, from - piece.offset, to - piece.offset);
        }
        return data;
      },
    });
  }
  const { unsaved } = savedOf(disks, folders, spec);
  const excludedMountPoints = excluded.flatMap(({ name }) => mountPointOf(undefined, name, declared) ?? []);
  return { disks, folders, unsaved: [...unsaved, ...excludedMountPoints], excluded: excluded.map(({ name }) => name) };
}

/**
 * Reads a range of an image, with zeros beyond its end. It opens the image for each read, because an open image would
 * keep LVM and ZFS from deleting its snapshot.
 */
async function readImage(path: string, offset: number, length: number): Promise<Buffer> {
  await using file = await open(path, 'r');
  const data = Buffer.alloc(length);
  for (let done = 0; done < length;) {
    const { bytesRead } = await file.read(data, done, length - done, offset + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return data;
}

/** The disks and folders of a snapshot on this host. `spec` is the current spec of its VM. */
export async function snapshotDisks(
  images: Pick<SnapshotImages, 'part' | 'partOrView'>,
  { id, parts }: Snapshot,
  spec: VmSpec | undefined,
  declared: DeclaredVolumes | undefined,
  signal: AbortSignal,
): Promise<SavedDisks> {
  const disks: Disk[] = [];
  const folders: Folder[] = [];
  const leftOut: string[] = [];
  for (const { uid, name, sizeMib, fsType } of parts) {
    const ref = { snapshot: id, uid };
    const part = await (fsType === 'folder' ? images.partOrView(ref) : images.part(ref));
    if (part === undefined) throw new N3xError('N3X_DRIVER', `the snapshot of volume ${name} is gone from its pool`);
    const mountPoint = mountPointOf(spec, name, declared);
    if (part.folder !== undefined) {
      // A shared folder only looks empty.
      if ((await FolderPart.in(part.directory))?.record.isLeftOut === true) leftOut.push(mountPoint ?? name);
      else folders.push({ name, mountPoint, files: snapshotFolder(part.folder, signal) });
      continue;
    }
    const path = await part.driver.open(part.directory);
    disks.push({
      name,
      bytes: sizeMib * MIB,
      mountPoint,
      read: (offset, length) => readImage(path, offset, length),
    });
  }
  const saved = savedOf(disks, folders, spec);
  return { ...saved, unsaved: [...new Set([...saved.unsaved, ...leftOut])] };
}
