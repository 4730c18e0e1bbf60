/**
 * Keeps volume copies that are in progress, and finished copies that the cluster has not accepted as the volume:
 *
 *     <pool>/.<uid>.copy/volume.img   the image in its full length; zeros are holes
 *     <pool>/.<uid>.copy/copy.json    the source, and how much of the copy is durable
 *
 * `copy.json` is written only after that part of the image is durable. A copy from another host has a receipt there
 * too (copy-receipt.ts).
 */

import { join } from 'node:path';
import { fileSystemSchema, volumeSizeSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import type { ObservedCopy } from '@n3x/core/ports/volumes';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { mkdir, rm } from '../../../base/disk.ts';
import { exists, readJsonFile } from '../../../base/files.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';
import { removeReceipt } from './copy-receipt.ts';

/** Name of the record in a copy's directory. */
export const COPY_FILE = 'copy.json';

/** The record counts progress in chunks of this many bytes. The last chunk of an image may be shorter. */
export const CHUNK_BYTES = 256 * 1024;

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
export type CopyFacts = Pick<CopyRecord, 'name' | 'sizeMib' | 'fsType' | 'epoch' | 'imageBytes'>;

function chunksOf(imageBytes: number): number {
  return Math.ceil(imageBytes / CHUNK_BYTES);
}

/** The directory and the record of an unfinished volume copy on this host's disk. Its user writes the image. */
export class CopyImage {
  readonly #place: CopyPlace;
  #record: CopyRecord | undefined;

  private constructor(place: CopyPlace, record: CopyRecord | undefined) {
    this.#place = place;
    this.#record = record;
  }

  /** Opens the existing copy for this move, or an empty one. Removes a copy for another move. */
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
    this.#record = undefined;
    if (await exists(this.directory)) await this.driver.remove(this.directory);
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Whether the source's image can continue this copy. An empty copy can always continue. */
  canContinueFrom(facts: CopyFacts): boolean {
    const record = this.#record;
    if (record === undefined) return true;
    const { name, sizeMib, fsType, epoch, imageBytes } = facts;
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

  /** Records that the first `chunks` are durable. */
  async recordProgress(chunks: number): Promise<void> {
    await this.#write({ ...this.#requireRecord(), chunks });
  }

  /** Records that the whole image is durable and compared. */
  async finish(): Promise<void> {
    const record = this.#requireRecord();
    await this.#write({ ...record, chunks: chunksOf(record.imageBytes), isWhole: true });
    // A VM will write to the image, so the receipt would not stay true.
    await removeReceipt(this.directory);
  }

  async #write(record: CopyRecord): Promise<void> {
    await writeFileAtomically(join(this.#place.directory, COPY_FILE), `${JSON.stringify(record)}\n`, 0o644);
    this.#record = record;
  }

  #requireRecord(): CopyRecord {
    if (this.#record === undefined) throw new Error('the copy has not begun');
    return this.#record;
  }
}
