/**
 * The images in the pools of a host:
 *
 *     <pool>/images/<id>/n3x-host.json   its creator (../../../base/mark.ts)
 *     <pool>/images/<id>/volume.img      the raw image, sealed like a snapshot
 *     <pool>/images/<id>/image.json      its content
 *     <pool>/images/<id>/intake/         the source, until it is converted
 *
 * If another cluster or host already uses the id, the name continues with `@` and some digits. An image is whole while it
 * has its `image.json`, which is written last and deleted first.
 */

import { randomBytes } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import { isLostIndex } from '@n3x/core/model/cluster/cluster';
import { type ImageContent, imageContentSchema, imageIdSchema, imageIndex } from '@n3x/core/model/image/image';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { ObservedImage } from '@n3x/core/ports/images';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { chmod, chown, mkdir, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, namesIn, readIfThere } from '../../../base/files.ts';
import { type MemberView, readMark } from '../../../base/mark.ts';
import { findOwner } from '../../../base/owner.ts';
import { DEEP_REST_MS } from '../../../base/sleepers.ts';
import { requirePoolSpace } from '../copy/copy-link.ts';
import { removeReceipt } from '../copy/copy-receipt.ts';
import { clearInPool } from '../pools/own-files.ts';
import { IMAGE_FILE, usableFreeBytes } from '../pools/pool-driver.ts';
import { PoolWatch, unsettled } from '../pools/pool-watch.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import { VolumePlaces } from '../volumes/volume-places.ts';
import type { LeftoverVolume, VolumeStore } from '../volumes/volume-store.ts';

/** The folder of a pool that has its images. */
export const IMAGES_FOLDER = 'images';
/** The folder for downloads and conversions, in the directory of an image. */
export const INTAKE = 'intake';
const RECORD_FILE = 'image.json';
/** The name of an image's directory. It captures the id. */
const ENTRY = /^(i\d{1,16}-\d{1,6})(?:@[0-9a-f]{8})?$/;
const MIB = 1_048_576;

/** The directory of an image. */
export interface ImagePlace extends ObservedImage, PooledImage {
  /** Whether this host has created it, in its present cluster. */
  readonly isOwn: boolean;
}

/** An image that reads as zeros, and waits for its data. */
export interface ImageSink {
  readonly path: string;
  readonly bytes: number;
  readonly signal: AbortSignal;
  onWritten(offset: number): void;
}

/**
 * Reads the record of a whole image. Returns undefined if the image is incomplete or its record is damaged, so that it
 * is fetched again.
 */
async function contentIn(directory: string): Promise<ImageContent | undefined> {
  const text = await readIfThere(join(directory, RECORD_FILE));
  if (text === undefined || !(await exists(join(directory, IMAGE_FILE)))) return undefined;
  try {
    return imageContentSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

/**
 * Returns the stored size of an image. Rejects if it is shorter than its content, because a volume would get zeros in
 * place of the rest.
 */
async function storedSize({ driver, directory, content }: PooledImage & { readonly content: ImageContent }) {
  const stored = await driver.size(directory);
  if (stored !== undefined && stored.bytes >= content.bytes) return stored;
  const message = `the image in ${directory} is cut off or gone: delete ${RECORD_FILE} there, and the host fetches it again`;
  throw new DriverFailure('ImageMissing', message, true);
}

/** The images of a host. The caller makes one change of an image at a time. */
export class ImageStore {
  readonly #volumes: VolumeStore;
  readonly #marks: VolumePlaces;
  readonly #member: MemberView | undefined;
  /** The images of each pool, by their directories. */
  readonly #watches = new Map<string, PoolWatch<ObservedImage[]>>();
  /** The running copies into volumes. They are tracked so that no two count on the same free space. */
  readonly #copies = new Set<{ readonly pool: string; readonly bytes: number }>();

  /** Without `member`, everything in a pool belongs to this host. */
  constructor(volumes: VolumeStore, member?: MemberView) {
    this.#volumes = volumes;
    this.#marks = new VolumePlaces(member);
    this.#member = member;
  }

  /**
   * Lists all readable images, whoever created them, or `only` those with that id. It skips a pool that has failed,
   * which the volume driver reports.
   */
  async list(only?: string): Promise<ImagePlace[]> {
    const found = this.#volumes.pools.map(({ name }) => this.#placesIn(name, only).catch(() => []));
    return (await Promise.all(found)).flat();
  }

  /** Like {@link list}, but reads only what has changed, and what {@link wake} names. */
  async survey(): Promise<ObservedImage[]> {
    const surveyPool = async (pool: string): Promise<ObservedImage[]> => {
      const look = async (id: string, directory: string) => {
        const found = await this.#read(pool, id, directory);
        if (found === undefined) return unsettled([]);
        return { found: [found], restMs: DEEP_REST_MS, paths: [directory, join(directory, RECORD_FILE)] };
      };
      const entries = await this.#directoriesIn(pool);
      const watch = this.#watches.getOrInsertComputed(pool, () => new PoolWatch(this.#volumes.events));
      const looks = entries.map(({ id, directory }) => [`${id} ${directory}`, () => look(id, directory)] as const);
      return (await watch.pass(new Map(looks))).flat();
    };
    return (await Promise.all(this.#volumes.pools.map(({ name }) => surveyPool(name).catch(() => [])))).flat();
  }

  /** The next survey reads the images with this id, or without one all. */
  wake(id?: string): void {
    for (const watch of this.#watches.values()) watch.wake((key) => id === undefined || key.startsWith(`${id} `));
  }

  /** A whole image of this host. Rejects with `ImageMissing`. */
  async whole(id: string): Promise<ImagePlace & { readonly content: ImageContent }> {
    for (const { content, ...place } of await this.list(id)) if (place.isOwn && content) return { ...place, content };
    throw new DriverFailure('ImageMissing', `the image ${id} is not on the disks of this host`, true);
  }

  /**
   * Returns the directory for an image, and creates it if needed. It keeps its content between attempts, and may be
   * whole already.
   */
  async begin(id: string, pool: string): Promise<ImagePlace> {
    const folder = join(await this.#volumes.preparePool(pool), IMAGES_FOLDER);
    const earlier = (await this.#placesIn(pool, id)).find(({ isOwn }) => isOwn);
    if (earlier !== undefined) {
      if (earlier.content === undefined) await this.#removeRecord(earlier.directory);
      return earlier;
    }
    await mkdir(folder, { recursive: true });
    const plain = join(folder, imageIdSchema.parse(id));
    // A directory without files is free. It remains if a crash came before its `n3x-host.json` was written.
    const isTaken = (await namesIn(plain)).some((name) => !name.endsWith('.tmp'));
    const directory = isTaken ? `${plain}@${randomBytes(4).toString('hex')}` : plain;
    await mkdir(directory, { recursive: true });
    try {
      await this.#marks.sign(directory);
    } catch (error) {
      await rm(directory, { recursive: true, force: true });
      throw error;
    }
    for (const path of [directory, folder]) await chmod(path, 0o755);
    for (const path of [folder, dirname(folder)]) await syncDirectory(path);
    return { id, pool, directory, driver: this.#volumes.driver(pool), isOwn: true };
  }

  /**
   * Seals an image and marks it as whole. Its data must be durable. Other directories of this host for the same image
   * are deleted.
   */
  async finish({ id, driver, directory }: ImagePlace, content: ImageContent): Promise<void> {
    // Remove the receipt (the progress of a copy from another host) first, because a fetch could not continue in a
    // sealed image.
    await removeReceipt(directory);
    await driver.seal(directory);
    await writeFileAtomically(join(directory, RECORD_FILE), `${JSON.stringify(content)}\n`, 0o644);
    await this.drop(id, directory);
  }

  /** Deletes an image from all pools, whole or not, except for the directory `kept`. It works in a full pool. */
  async drop(id: string, kept?: string): Promise<void> {
    for (const { isOwn, pool, directory } of await this.list(id)) {
      if (isOwn && directory !== kept) await this.erase(pool, directory);
    }
  }

  /** Deletes one directory. Its `n3x-host.json` is removed last, so that the remains always have an owner. */
  async erase(pool: string, directory: string): Promise<void> {
    await this.#removeRecord(directory);
    await this.#volumes.driver(pool).remove(directory);
    await clearInPool(this.#volumes.pool(pool), directory, [INTAKE]);
    await syncDirectory(dirname(directory));
  }

  /**
   * Lists the images that another cluster or host left in the pools, and those that the cluster has forgotten in a
   * recovery.
   */
  async left(): Promise<LeftoverVolume[]> {
    const cluster = this.#member?.()?.state.cluster;
    return (await this.list())
      .filter(({ id, isOwn, mark }) => (isOwn ? isLostIndex(cluster, imageIndex(id)) : mark !== undefined))
      .map(({ pool, directory: path, mark, content, isOwn }) => ({
        what: `${pool}/${IMAGES_FOLDER}/${basename(path)}`,
        pool,
        path,
        mark,
        ...(isOwn && { isOwn }),
        usedBytes: (content?.usedMib ?? 0) * MIB,
      }));
  }

  /**
   * Returns the file or device of an image, after making it read-only for runners. A device loses those permissions at
   * each boot.
   */
  async pathForRunner(id: string): Promise<string> {
    const { driver, directory } = await this.whole(id);
    const path = await driver.open(directory);
    const owner = await findOwner();
    await chmod(path, 0o440);
    if (owner !== undefined) await chown(path, 0, owner.gid);
    return path;
  }

  /** The file or device of a whole image, and the size of its content. */
  async raw(id: string): Promise<{ readonly path: string; readonly bytes: number }> {
    const image = await this.whole(id);
    const path = await image.driver.open(image.directory);
    await storedSize(image);
    return { path, bytes: image.content.bytes };
  }

  /** Creates a volume that begins with the data of an image, and does not depend on it afterwards. */
  createVolume(volume: HostVolume, id: string): Promise<void> {
    return this.#volumes.make(volume, async (driver, directory) => {
      const image = await this.whole(id);
      const bytes = volume.sizeMib * MIB;
      if (image.content.bytes > bytes) {
        throw new DriverFailure('Unsupported', `volume ${volume.name} is smaller than its image`, false);
      }
      const stored = await storedSize(image);
      const isClone = image.driver === driver && stored.bytes <= bytes;
      const fill = async (): Promise<void> => {
        if (isClone) {
          await driver.clone({ from: image.directory, to: directory });
          return await driver.grow(directory, bytes);
        }
        await driver.create(directory, bytes);
        await (await import('./image-data.ts')).copyData(image, { driver, directory }, image.content.bytes);
      };
      if (isClone && (await driver.abilities()).snapshots === 'instant') await fill();
      else await this.#withFreeSpace(volume, image.content.usedMib * MIB, fill);
      return volume.sizeMib;
    });
  }

  /**
   * Runs `copy` if the pool has enough free space, and otherwise rejects with `DiskFull`. Without this check, each
   * attempt would fill the pool under its running guests.
   */
  async #withFreeSpace({ name, pool }: HostVolume, bytes: number, copy: () => Promise<void>): Promise<void> {
    const freeBytes = await usableFreeBytes(this.#volumes.driver(pool));
    const reserveBytes = (this.#volumes.pools.find((one) => one.name === pool)?.reserveMib ?? 0) * MIB;
    const keptBytes = [...this.#copies].reduce((sum, one) => sum + (one.pool === pool ? one.bytes : 0), reserveBytes);
    requirePoolSpace(`the image in volume ${name}`, pool, freeBytes, bytes, keptBytes);
    const running = { pool, bytes };
    this.#copies.add(running);
    await copy().finally(() => this.#copies.delete(running));
  }

  async #removeRecord(directory: string): Promise<void> {
    await rm(join(directory, RECORD_FILE), { force: true });
    await syncDirectory(directory);
  }

  async #placesIn(pool: string, only: string | undefined): Promise<ImagePlace[]> {
    const places: ImagePlace[] = [];
    for (const { id, directory } of await this.#directoriesIn(pool)) {
      const found = id === (only ?? id) ? await this.#read(pool, id, directory) : undefined;
      if (found === undefined) continue;
      const isOwn = await this.#volumes.reads.run(pool, () => this.#marks.isOwn(directory));
      places.push({ ...found, directory, driver: this.#volumes.driver(pool), isOwn });
    }
    return places;
  }

  async #directoriesIn(pool: string): Promise<Pick<ImagePlace, 'id' | 'directory'>[]> {
    const folder = join(this.#volumes.pool(pool), IMAGES_FOLDER);
    return (await this.#volumes.reads.run(pool, () => namesIn(folder))).flatMap((name) => {
      const id = ENTRY.exec(name)?.[1];
      return id === undefined ? [] : { id, directory: join(folder, name) };
    });
  }

  /**
   * Undefined for an unreadable image, so that it does not hide the others. The cluster then learns that this host no
   * longer finds it.
   */
  #read(pool: string, id: string, directory: string): Promise<ObservedImage | undefined> {
    const read = async (): Promise<ObservedImage> => {
      const mark = await readMark(directory);
      const content = await contentIn(directory);
      return { id, pool, ...(mark && { mark }), ...(content && { content }) };
    };
    return this.#volumes.reads.run(pool, () => read().catch(() => undefined));
  }
}
