/**
 * Stores a received image as a layer: its base (an older snapshot on this host), and the changes since then. A clone of
 * the base would cost in proportion to its extents, and fragment it further. A layer costs only its changes.
 *
 *     lower/volume.img   a hard link to the image of the base
 *     upper/volume.img   the changed blocks
 *     layer.json         the ranges that `upper` has, and the ranges that have become zeros
 *
 * Whoever needs the image flattens it. By then the base is usually deleted, and the changes are written into its file.
 */

import { join } from 'node:path';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { chmod, link, lstat, mkdir, rename, rm, rmdir } from '../../../base/disk.ts';
import { exists, readJsonFile, unlessMissing } from '../../../base/files.ts';
import { requireRoomIn } from '../pools/directory-room.ts';
import { type ByteRange, IMAGE_FILE } from '../pools/pool-driver.ts';
import type { ImageReader, PooledImage } from '../pools/snapshot-images.ts';
import { ImageFile } from './image-file.ts';
import { cutAtMultiples, intersect, span, union, without } from './ranges.ts';

const LAYER_FILE = 'layer.json';
/** `clone` is used only while flattening, for a clone of a base that is still in use. */
const FOLDERS = ['lower', 'upper', 'clone'] as const;
const PIECE_BYTES = 1_048_576;

const rangesSchema = z.array(z.object({ offset: z.int().min(0), length: z.int().min(1) }));
const layerSchema = z.object({ format: z.literal(1), bytes: z.int(), written: rangesSchema, zeros: rangesSchema });
type Layer = z.infer<typeof layerSchema>;

function inFolder({ directory, driver }: PooledImage, folder: (typeof FOLDERS)[number]): PooledImage {
  return { directory: join(directory, folder), driver };
}

function fileOf({ directory }: PooledImage): string {
  return join(directory, IMAGE_FILE);
}

function writeLayer({ directory }: PooledImage, layer: Layer): Promise<void> {
  return writeFileAtomically(join(directory, LAYER_FILE), `${JSON.stringify(layer)}\n`, 0o644);
}

function readLayer({ directory }: PooledImage): Promise<Layer | undefined> {
  return readJsonFile(join(directory, LAYER_FILE), layerSchema);
}

/** Whether a directory has a layer with all its files. */
export async function isLayer(directory: string): Promise<boolean> {
  const files = [LAYER_FILE, join('lower', IMAGE_FILE), join('upper', IMAGE_FILE)];
  for (const file of files) if (!(await exists(join(directory, file)))) return false;
  return true;
}

/** The size of an image that may be a layer. Undefined when it does not exist. */
export async function receivedSize(image: PooledImage) {
  const { driver, directory } = (await isLayer(image.directory)) ? inFolder(image, 'upper') : image;
  return await driver.size(directory);
}

/**
 * Creates a layer without changes in an empty directory. Returns false unless the image of the base is a regular file.
 */
export async function createLayer(base: PooledImage, image: PooledImage, bytes: number): Promise<boolean> {
  if (!(await lstat(fileOf(base))).isFile()) return false;
  const lower = inFolder(image, 'lower');
  const upper = inFolder(image, 'upper');
  for (const { directory } of [lower, upper]) await mkdir(directory);
  await link(fileOf(base), fileOf(lower));
  await syncDirectory(lower.directory);
  await image.driver.create(upper.directory, bytes);
  await writeLayer(image, { format: 1, bytes, written: [], zeros: [] });
  return true;
}

/** Removes whatever a directory has of a layer. */
export async function removeLayer(directory: string): Promise<void> {
  await rm(join(directory, LAYER_FILE), { force: true });
  for (const folder of FOLDERS) {
    await rm(join(directory, folder, IMAGE_FILE), { force: true });
    await unlessMissing(rmdir(join(directory, folder)), 'ENOTEMPTY');
  }
}

/**
 * Turns a complete layer into a plain image, which is sealed like a snapshot. It can be repeated after a crash, and
 * does nothing to any other image.
 */
export async function flatten(image: PooledImage): Promise<void> {
  const layer = await readLayer(image);
  if (layer === undefined) return;
  const { driver } = image;
  const lower = inFolder(image, 'lower');
  if (await exists(fileOf(lower))) {
    // A second link means that the base still exists. It must not change, so write into a clone of it.
    if ((await lstat(fileOf(lower))).nlink > 1) {
      const clone = inFolder(image, 'clone');
      await mkdir(clone.directory, { recursive: true });
      if ((await driver.abilities()).snapshots === 'copy')
        await requireRoomIn(
          clone.directory,
          (await driver.size(lower.directory))?.usedBytes ?? 0,
          'the copy of a snapshot',
        );
      await driver.clone({ from: lower.directory, to: clone.directory });
      await rename(fileOf(clone), fileOf(lower));
    }
    // Sync before writing. After a crash, the link to the base must not come back with the new data in it.
    await syncDirectory(lower.directory);
    await chmod(fileOf(lower), CLOSED_MODE);
    await driver.grow(lower.directory, layer.bytes);
    await applyLayer(layer, inFolder(image, 'upper'), lower);
    await driver.seal(lower.directory);
    await rename(fileOf(lower), fileOf(image));
  }
  await syncDirectory(image.directory);
  await removeLayer(image.directory);
}

async function applyLayer({ written, zeros }: Layer, upper: PooledImage, lower: PooledImage): Promise<void> {
  await using from = await ImageFile.open(upper, 'r');
  await using to = await ImageFile.open(lower, 'r+');
  await to.zero(zeros);
  const buffer = Buffer.allocUnsafe(PIECE_BYTES);
  for (const piece of cutAtMultiples(written, PIECE_BYTES)) {
    await from.read([piece], buffer);
    await to.write([piece], buffer);
  }
  await to.sync();
}

/** A layer that is being received. It has the methods of `ImageFile`. */
export class LayerFile implements ImageReader {
  readonly #image: PooledImage;
  readonly #upper: ImageFile;
  readonly #lower: ImageReader;
  readonly #lowerBytes: number;
  #layer: Layer;
  /** Ranges that were written, and are not yet merged into `#layer`. */
  #unmergedWrites: ByteRange[] = [];

  private constructor(image: PooledImage, layer: Layer, upper: ImageFile, lower: ImageReader, lowerBytes: number) {
    this.#image = image;
    this.#layer = layer;
    this.#upper = upper;
    this.#lower = lower;
    this.#lowerBytes = lowerBytes;
  }

  /** Opens a layer. Returns undefined if the image is not a layer. */
  static async open(image: PooledImage): Promise<LayerFile | undefined> {
    const layer = await readLayer(image);
    if (layer === undefined) return undefined;
    const { size } = await lstat(fileOf(inFolder(image, 'lower')));
    await using stack = new AsyncDisposableStack();
    const upper = stack.use(await ImageFile.open(inFolder(image, 'upper'), 'r+'));
    const lower = await ImageFile.open(inFolder(image, 'lower'), 'r');
    stack.move();
    return new LayerFile(image, layer, upper, lower, size);
  }

  async read(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void> {
    const { written, zeros } = this.#mergeWrites();
    let at = 0;
    for (const range of union(ranges, [])) {
      const into = ({ offset, length }: ByteRange) =>
        bytes.subarray(at + offset - range.offset, at + offset - range.offset + length);
      into(range).fill(0);
      const fromBase = intersect(without(without([range], written), zeros), span(0, this.#lowerBytes));
      for (const part of fromBase) await this.#lower.read([part], into(part));
      for (const part of intersect([range], written)) await this.#upper.read([part], into(part));
      at += range.length;
    }
  }

  async write(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void> {
    await this.#upper.write(ranges, bytes);
    this.#unmergedWrites.push(...ranges);
  }

  async zero(ranges: readonly ByteRange[]): Promise<void> {
    if (ranges.length === 0) return;
    const { written, zeros } = this.#mergeWrites();
    const sorted = union(ranges, []);
    this.#layer = { ...this.#layer, written: without(written, sorted), zeros: union(zeros, sorted) };
  }

  async sync(): Promise<void> {
    const layer = this.#mergeWrites();
    await this.#upper.sync();
    await writeLayer(this.#image, layer);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#upper[Symbol.asyncDispose](), this.#lower[Symbol.asyncDispose]()]);
  }

  /** Merges the recently written ranges into the layer's sorted lists, and returns the layer. */
  #mergeWrites(): Layer {
    if (this.#unmergedWrites.length === 0) return this.#layer;
    const fresh = union(this.#unmergedWrites.splice(0), []);
    const { written, zeros } = this.#layer;
    this.#layer = { ...this.#layer, written: union(written, fresh), zeros: without(zeros, fresh) };
    return this.#layer;
  }
}
