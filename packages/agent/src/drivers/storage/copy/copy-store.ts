/**
 * Keeps volume copies that are in progress, and finished copies that the cluster has not accepted as the volume:
 *
 *     <pool>/.<uid>.copy/volume.img   the image in its full length; chunks of zeros are holes
 *     <pool>/.<uid>.copy/copy.json    the source, and how much of the copy is durable
 *
 * `copy.json` is written only after that part of the image is durable. A copy by ranges has a receipt there too
 * (copy-receipt.ts).
 */

import { join } from 'node:path';
import { fileSystemSchema, volumeSizeSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import type { ObservedCopy } from '@n3x/core/ports/volumes';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { mkdir, rm } from '../../../base/disk.ts';
import { exists, readJsonFile } from '../../../base/files.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';
import { CHUNK_BYTES, type CopyHeader, chunkLength, chunksOf } from './copy-frames.ts';
import { removeReceipt } from './copy-receipt.ts';
import { ImageFile } from './image-file.ts';
import { intersect, span } from './ranges.ts';

/** Name of the record in a copy's directory. */
export const COPY_FILE = 'copy.json';

/** Bytes written between two syncs. */
const DURABLE_BYTES = 64 * 1_048_576;
/** Chunks, including holes, between two records of progress. */
const DURABLE_CHUNKS = 4_096;

const copySchema = z.strictObject({
  format: z.literal(1),
  uid: volumeUidSchema,
  name: z.string(),
  sizeMib: volumeSizeSchema,
  fsType: fileSystemSchema,
  /** The epoch in the `stamp.json` of the source's image, which records its last writer. */
  epoch: z.int().min(0),
  /** Raft index at which the move behind this copy began. */
  move: z.int().min(1),
  imageBytes: z.int().min(1),
  /** Number of durable chunks, counted from the first. */
  chunks: z.int().min(0),
  /** Whether all chunks are durable and were compared with the source's. */
  isWhole: z.boolean(),
});
/** The record next to the image of a copy. */
export type CopyRecord = z.infer<typeof copySchema>;

/** Reads the record of a copy. Undefined when it does not exist. Throws when it cannot be read or parsed. */
export async function readCopy(directory: string): Promise<CopyRecord | undefined> {
  return await readJsonFile(join(directory, COPY_FILE), copySchema);
}

/** A copy in the form for reports. */
export function observedCopy(pool: string, copy: CopyRecord): ObservedCopy {
  const { uid, move, epoch, chunks, imageBytes, isWhole } = copy;
  return { uid, pool, move, epoch, copiedBytes: Math.min(chunks * CHUNK_BYTES, imageBytes), isWhole };
}

/** Location and creator of a copy. */
export interface CopyPlace {
  /** Directory of the pool. */
  readonly pool: string;
  /** Directory of the copy within the pool. */
  readonly directory: string;
  readonly driver: PoolDriver;
  readonly uid: string;
  /** The log index at which the volume's move began. */
  readonly move: number;
  /** Marks the directory with its creator. */
  readonly sign: (directory: string) => Promise<void>;
}

/** What the source says about a volume. */
export type CopyFacts = Pick<CopyHeader, 'name' | 'sizeMib' | 'fsType' | 'epoch' | 'imageBytes'>;

/**
 * An unfinished volume copy on this host's disk. A copy by chunks writes its data through this class. A copy by ranges
 * uses it only for the record.
 */
export class CopyImage {
  readonly #place: CopyPlace;
  #record: CopyRecord | undefined;
  #file: ImageFile | undefined;
  #unsyncedBytes = 0;

  private constructor(place: CopyPlace, record: CopyRecord | undefined) {
    this.#place = place;
    this.#record = record;
  }

  /**
   * Opens the existing copy for this move, or an empty one. Removes a copy for another move. Call `close` at the end.
   */
  static async open(place: CopyPlace): Promise<CopyImage> {
    let record: CopyRecord | undefined;
    try {
      record = await readCopy(place.directory);
    } catch (error) {
      // A damaged record is useless, so start the copy again.
      if (!(error instanceof SyntaxError) && !(error instanceof z.ZodError)) throw error;
    }
    if (record?.move !== place.move || record.uid !== place.uid) record = undefined;
    const image = new CopyImage(place, record);
    if (record === undefined || record.chunks > chunksOf(record.imageBytes)) await image.clear();
    return image;
  }

  get directory(): string {
    return this.#place.directory;
  }

  get driver(): PoolDriver {
    return this.#place.driver;
  }

  /** Number of durable chunks, counted from the first. */
  get have(): number {
    return this.#record?.chunks ?? 0;
  }

  get isWhole(): boolean {
    return this.#record?.isWhole === true;
  }

  /** Removes the whole copy. */
  async clear(): Promise<void> {
    await this.close();
    this.#record = undefined;
    if (await exists(this.directory)) await this.driver.remove(this.directory);
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Whether the source's image can continue this copy. An empty copy can always continue. */
  canContinueFrom(header: CopyFacts): boolean {
    const record = this.#record;
    if (record === undefined) return true;
    const { name, sizeMib, fsType, epoch, imageBytes } = header;
    return (
      record.epoch === epoch &&
      record.imageBytes === imageBytes &&
      record.name === name &&
      record.sizeMib === sizeMib &&
      record.fsType === fsType
    );
  }

  /** Creates the directory and the record of a new copy, without an image. */
  async claim(facts: CopyFacts): Promise<void> {
    if (this.#record !== undefined) return;
    const { pool, directory, uid, move, sign } = this.#place;
    const { name, sizeMib, fsType, epoch, imageBytes } = facts;
    await mkdir(pool, { recursive: true });
    await mkdir(directory, { mode: 0o755 });
    await sign(directory);
    await syncDirectory(pool);
    // Write the record first. From here on, the directory has a known owner.
    await this.#write({ format: 1, uid, name, sizeMib, fsType, epoch, move, imageBytes, chunks: 0, isWhole: false });
  }

  /** Begins a new copy by chunks in its full length. */
  async begin(header: CopyHeader): Promise<void> {
    if (this.#record !== undefined) return;
    await this.claim(header);
    await this.driver.create(this.directory, header.imageBytes);
    this.#file = await ImageFile.open(this, 'r+');
  }

  /**
   * Continues a copy by chunks. Everything after the durable chunks becomes zeros, so data that a crash has left half
   * written is never used. An image that does not match its record is removed.
   */
  async resume(): Promise<void> {
    const record = this.#record;
    if (record === undefined) return;
    const { driver, directory } = this;
    if (((await driver.size(directory))?.bytes ?? 0) < record.imageBytes) return await this.clear();
    await removeReceipt(directory);
    this.#file = await ImageFile.open(this, 'r+');
    const rest = intersect(span(record.chunks * CHUNK_BYTES, record.imageBytes), await driver.data(directory));
    await this.#file.zero(rest, undefined, CHUNK_BYTES);
  }

  /** The bytes of an existing chunk. */
  async read(chunk: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(chunkLength(this.#requireRecord().imageBytes, chunk));
    await this.#requireFile().read([{ offset: chunk * CHUNK_BYTES, length: bytes.length }], bytes);
    return bytes;
  }

  /** Writes a chunk. */
  async write(chunk: number, bytes: Uint8Array): Promise<void> {
    await this.#requireFile().write([{ offset: chunk * CHUNK_BYTES, length: bytes.length }], bytes);
    this.#unsyncedBytes += bytes.length;
  }

  /** Whether progress should be made durable when there are `chunks` chunks. */
  isDue(chunks: number): boolean {
    return this.#unsyncedBytes >= DURABLE_BYTES || chunks - this.have >= DURABLE_CHUNKS;
  }

  /** Makes written chunks durable, and records that the first `chunks` exist. */
  async sync(chunks: number): Promise<void> {
    await this.#file?.sync();
    this.#unsyncedBytes = 0;
    await this.#write({ ...this.#requireRecord(), chunks });
  }

  /** Marks the copy as complete and compared. Durable when it resolves. */
  async finish(): Promise<void> {
    await this.#file?.sync();
    const record = this.#requireRecord();
    await this.#write({ ...record, chunks: chunksOf(record.imageBytes), isWhole: true });
    // A VM will write to the image, so the receipt would not stay true.
    await removeReceipt(this.directory);
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.[Symbol.asyncDispose]();
  }

  async #write(record: CopyRecord): Promise<void> {
    await writeFileAtomically(join(this.#place.directory, COPY_FILE), `${JSON.stringify(record)}\n`, 0o644);
    this.#record = record;
  }

  #requireRecord(): CopyRecord {
    if (this.#record === undefined) throw new Error('the copy has not begun');
    return this.#record;
  }

  #requireFile(): ImageFile {
    if (this.#file === undefined) throw new Error('the copy is not open');
    return this.#file;
  }
}
