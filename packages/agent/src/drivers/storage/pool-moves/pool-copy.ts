/**
 * The copy of a volume in another pool of its host, from its creation to the rename that makes it the volume. A
 * volume's stamp is the file `stamp.json` that describes it. `move` is the index in the log that identifies this move.
 */

import { dirname, join } from 'node:path';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { mkdir, readlink, rename, rm, symlink } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists } from '../../../base/files.ts';
import { pause } from '../../../base/waiting.ts';
import { requirePoolSpace } from '../copy/copy-link.ts';
import { CHUNK_BYTES, COPY_FILE, type CopyImage } from '../copy/copy-store.ts';
import { copyData } from '../images/image-data.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { IMAGE_FILE, usableFreeBytes } from '../pools/pool-driver.ts';
import { isPooled, pooledPath, readUsage, writeSite, writeUsage } from '../volumes/site.ts';
import { copyDurably, toPool } from '../volumes/site-moves.ts';
import { writeStamp } from '../volumes/stamp.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';

const MIB = 1_048_576;
/** Time in ms between two checks of the free space, and between two records of the progress. */
const CHECK_MS = 1_000;

/** The order for such a copy. */
export type CopyOrder = Extract<VolumeAction, { type: 'copyToPool' }>;

async function findSource(store: VolumeStore, { volume }: CopyOrder): Promise<FoundVolume> {
  const source = await store.findAs(volume);
  if (source !== undefined) return source;
  throw new DriverFailure('VolumeMissing', `volume ${volume.name} is not in the pool ${volume.pool}`, true);
}

/** Returns the bytes that must stay free in a pool. */
function reserveBytesOf(store: VolumeStore, pool: string): number {
  return (store.pools.find(({ name }) => name === pool)?.reserveMib ?? 0) * MIB;
}

/** One copy. Its caller discards it after a failure. */
export class PoolCopy {
  readonly source: FoundVolume;
  readonly target: CopyImage;
  /** The path that the copy's directory gets when it becomes the volume. */
  readonly destination: string;
  readonly #store: VolumeStore;
  readonly #order: CopyOrder;
  /** Whether the data stays at its site, or is copied as plain files. */
  readonly #keepsSite: boolean;
  #checkedMs = performance.now();

  private constructor(
    store: VolumeStore,
    order: CopyOrder,
    source: FoundVolume,
    target: CopyImage,
    to: string,
    keepsSite = false,
  ) {
    this.#keepsSite = keepsSite;
    this.#store = store;
    this.#order = order;
    this.source = source;
    this.target = target;
    this.destination = to;
  }

  /** Creates an image of zeros that runners can write. The pool must have no copy of the volume. */
  static async create(store: VolumeStore, order: CopyOrder): Promise<PoolCopy> {
    const { volume, pool, move } = order;
    const source = await findSource(store, order);
    const inTargetPool = { uid: volume.uid, pool };
    const destination = await store.directory(inTargetPool);
    const target = (await exists(destination)) ? undefined : await store.openCopy(inTargetPool, move);
    if (target === undefined)
      throw new DriverFailure('VolumeUnstamped', `${destination} has another image of the volume: move it away`, true);
    const { driver, directory } = target;
    if (source.fsType === 'folder' && !source.sited.isFolder)
      throw new DriverFailure(
        'Unsupported',
        `the share ${volume.name} is mounted: restart its VM once, and stop it`,
        false,
      );
    if (
      order.guest === undefined &&
      (source.sited.isFolder || (source.site !== undefined && driver instanceof DirectoryPool))
    ) {
      await target.claim({ ...source.stamp, imageBytes: source.bytes });
      return new PoolCopy(store, order, source, target, destination, true);
    }
    // The new pool knows nothing of a stash.
    if (source.site?.state === 'parked')
      await store.change(source, ({ sited, site }) => (site ? toPool(sited, site) : Promise.resolve()));
    requirePoolSpace(
      `volume ${volume.name}`,
      pool,
      await usableFreeBytes(driver),
      source.usedBytes,
      reserveBytesOf(store, pool),
    );
    // The image may be smaller than its volume, because swtpm truncates its file to what it uses.
    const imageBytes = Math.max(source.bytes, source.stamp.sizeMib * MIB);
    await target.claim({ ...source.stamp, imageBytes });
    await driver.create(directory, imageBytes);
    if ((await driver.size(directory))?.bytes !== imageBytes)
      throw new DriverFailure(
        'Unsupported',
        `pool ${pool} cannot create volume ${volume.name} with its exact size`,
        false,
      );
    await store.openForRunner({ driver, directory, stamp: source.stamp });
    await store.grantToRunners(directory, volume.fsType);
    return new PoolCopy(store, order, source, target, destination);
  }

  get image(): string {
    return join(this.target.directory, IMAGE_FILE);
  }

  /** Rejects unless the target pool has `extraBytes` free beyond its reserve. */
  async requireFreeSpace(extraBytes = 0): Promise<void> {
    const { pool } = this.#order;
    const minBytes = reserveBytesOf(this.#store, pool) + extraBytes;
    if ((await usableFreeBytes(this.target.driver)) < minBytes) throw becameFull(pool);
  }

  /** Call this often. It records the progress, and rejects once the pool is down to its reserve, which other guests need. */
  async check(doneBytes: number): Promise<void> {
    if (performance.now() - this.#checkedMs < CHECK_MS) return;
    await this.requireFreeSpace();
    const chunks = Math.floor(Math.min(doneBytes, this.source.bytes) / CHUNK_BYTES);
    if (chunks > this.target.have) await this.target.recordProgress(chunks);
    this.#checkedMs = performance.now();
  }

  /** Copies the data of the source, without its holes. `watch` runs now and then, and may end the copy by a rejection. */
  async fill(signal: AbortSignal, watch?: () => Promise<void>): Promise<void> {
    if (this.#keepsSite) return;
    const finished = new AbortController();
    const stopSignal = AbortSignal.any([signal, finished.signal]);
    let doneBytes = 0;
    const watchAll = async (): Promise<void> => {
      for (await pause(CHECK_MS, stopSignal); !stopSignal.aborted; await pause(CHECK_MS, stopSignal)) {
        await this.check(doneBytes);
        await watch?.();
      }
    };
    const copying = copyData(this.source, this.target, this.source.bytes, stopSignal, (offset) => {
      doneBytes = offset;
    });
    const results = await Promise.allSettled([watchAll(), copying].map((work) => work.finally(() => finished.abort())));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  /**
   * Gives the copy the volume's `stamp.json`, with the index of this move. The stamp only takes effect once the
   * directory is renamed to {@link destination}.
   */
  async stamp(): Promise<void> {
    if (this.#keepsSite) await this.#store.change(this.source, (source) => this.#copyFiles(source));
    const { stamp } = await findSource(this.#store, this.#order);
    await writeStamp(this.target.directory, { ...stamp, move: this.#order.move });
  }

  /** Copies the record of the site, and whatever the old pool has of the data. */
  async #copyFiles({ directory: from, sited: { isFolder }, site, stamp, usedBytes }: FoundVolume): Promise<void> {
    const { directory } = this.target;
    if (await isPooled(from, isFolder)) {
      await this.#store.requireRoomForFiles(this.#order.pool, `volume ${stamp.name}`, usedBytes);
      await mkdir(dirname(pooledPath(directory, isFolder)), { recursive: true, mode: 0o700 });
      await copyDurably(pooledPath(from, isFolder), pooledPath(directory, isFolder));
    } else if (!isFolder) await symlink(await readlink(join(from, IMAGE_FILE)), this.image);
    const usage = await readUsage(from);
    if (usage !== undefined) await writeUsage(directory, usage);
    if (site !== undefined) await writeSite(directory, site);
    await this.#store.grantToRunners(directory, stamp.fsType);
  }

  /** Turns the stamped copy into the volume, by renaming it. Only for a volume that nobody writes to. */
  async rename(): Promise<void> {
    await rename(this.target.directory, this.destination);
    await syncDirectory(dirname(this.destination));
    await rm(join(this.destination, COPY_FILE), { force: true });
  }
}

/**
 * The failure of a copy that has filled its pool. It is not retriable, because another attempt would fill the pool
 * again.
 */
export function becameFull(pool: string): DriverFailure {
  return new DriverFailure('DiskFull', `the pool ${pool} became full during the copy: free some space there`, false);
}
