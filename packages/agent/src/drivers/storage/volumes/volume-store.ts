/**
 * Stores the volumes in the pools of a host:
 *
 *     <pool>/<uid>/volume.img   the image: a sparse file, or a link to a device (../pools/pool-driver.ts)
 *     <pool>/<uid>/tree/files   in place of an image, a folder
 *     <pool>/<uid>/site.json    for data that lies at the guest's own path instead (site.ts)
 *     <pool>/<uid>/stamp.json   the stamp: which volume it is, and its last writer
 *     <pool>/.<uid>.new/        a volume being created. For a restore, it survives a failure (fill-progress.ts)
 *     <pool>/.<uid>.copy/       a copy from another host or pool (../copy/copy-store.ts)
 *     <pool>/.<uid>.removed/    a volume being removed
 *
 * Each directory has a mark, a file that names its creator (../../../base/mark.ts). If another cluster or host already
 * uses the uid, the name continues with `@` and some digits (volume-places.ts).
 *
 * A volume is created under another name. It is renamed when its image, stamp and names are durable, so after a crash
 * it either exists completely or not at all. A runner reaches the image through a link in the VM's state directory.
 */

import { basename, join } from 'node:path';
import { isForgottenVolume } from '@n3x/core/host/marks';
import { mustVacate } from '@n3x/core/host/volumes/own-data';
import type { AttachedVolume, HostVolume } from '@n3x/core/model/volume/volume';
import { holdsFiles } from '@n3x/core/model/volume/volume';
import type { Mark } from '@n3x/core/ports/mark';
import type { FoundVolumes, ObservedVolume } from '@n3x/core/ports/volumes';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { closeToOthers } from '../../../base/close-file.ts';
import { chmod, lstat, mkdir, open, readlink, realpath, rename, rm, rmdir, stat, statfs } from '../../../base/disk.ts';
import type { Exec } from '../../../base/exec.ts';
import { DriverFailure, FileRefused } from '../../../base/failure.ts';
import { exists, isFull, isMissing, unlessCode, unlessMissing } from '../../../base/files.ts';
import { discard, makeReadOnlyFor, replaceLink, trustedEntry } from '../../../base/guarded-files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { HOST_MARK_FILE, type MemberView, readMark } from '../../../base/mark.ts';
import type { Owner } from '../../../base/owner.ts';
import { DEEP_REST_MS, DOZE_MS } from '../../../base/sleepers.ts';
import { ChangeLog } from '../changes/change-log.ts';
import { requirePoolSpace } from '../copy/copy-link.ts';
import { COPY_FILE, CopyImage, readCopy } from '../copy/copy-store.ts';
import { TREE } from '../folders/folder-tree.ts';
import { unmountShare } from '../folders/share-image.ts';
import { removeTree } from '../folders/tools.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { makeFileSystem } from '../pools/file-system.ts';
import { clearInPool } from '../pools/own-files.ts';
import type { Pool } from '../pools/pool.ts';
import { IMAGE_FILE, LENT_FILE, type PoolDriver, usableFreeBytes } from '../pools/pool-driver.ts';
import { PoolEvents } from '../pools/pool-events.ts';
import type { PoolMarks } from '../pools/pool-marks.ts';
import { PoolReads } from '../pools/pool-reads.ts';
import type { PoolLook } from '../pools/pool-watch.ts';
import { FILL_FILE, type FillProgress, isAwaitedFill, readFillProgress, writeFillProgress } from './fill-progress.ts';
import { PoolSurvey, type SurveyContext, surveyPools } from './pool-survey.ts';
import { poolDriver } from './pool-types.ts';
import { isPooled, OWN, pooledPath, readSite } from './site.ts';
import { leaveSite, park, settleSite } from './site-moves.ts';
import { readStamp, STAMP_FILE, type Stamp, writeStamp } from './stamp.ts';
import type { FoundVolume } from './volume-data.ts';
import { createFolder, measureFolder, ownFiles, readVolume, unpack } from './volume-data.ts';
import { type Place, type PlaceKind, VolumePlaces } from './volume-places.ts';

const VOLUME_UID = /^v\d{1,16}-\d{1,4}$/;
const MIB = 1_048_576;

export interface VolumeStoreOptions {
  readonly pools: readonly Pool[];
  readonly exec: Exec;
  /** The user that the runners run as. It owns the images, but no directory of a pool. */
  readonly owner?: Owner | undefined;
  /** Gives an image to the user that the runners run as. */
  readonly own: (path: string) => Promise<void>;
  /** Checks that the disks of the pools are mounted. Without it, any directory is accepted. */
  readonly marks?: PoolMarks;
  /**
   * Gives this host's id and the cluster's state, which tell what this host created from what others left. Without it,
   * everything belongs to this host.
   */
  readonly member?: MemberView;
  /** Limits the time of reads. */
  readonly reads?: PoolReads;
  readonly isUsedByOthers?: (volume: FoundVolume) => Promise<boolean>;
}

/** A volume that another cluster or host left, or that the cluster has forgotten. */
export interface LeftoverVolume {
  /** Its pool and the name of its directory there. */
  readonly what: string;
  readonly pool: string;
  readonly path: string;
  /** Its name in its VM, if recorded. */
  readonly name?: string;
  readonly usedBytes: number;
  readonly mark: Mark | undefined;
  /** Set when this host created it. */
  readonly isOwn?: true;
}

/** An image that is being filled. */
export interface Filling {
  readonly path: string;
  /** What an earlier attempt with the same source has made durable. Without it, the image is empty. */
  readonly durable: FillProgress | undefined;
  /** Records how far the image is synced. Undefined if the fill has no source, and so cannot be resumed. */
  readonly note: ((progress: Omit<FillProgress, 'source'>) => Promise<void>) | undefined;
}

/** The volumes of a host. */
export class VolumeStore {
  /** Limits the time of reads. Code that scans all pools must use it, so that one pool cannot hold up the others. */
  readonly reads: PoolReads;
  /** Tells of changes in the pools. */
  readonly events: PoolEvents;
  readonly #options: VolumeStoreOptions;
  readonly #surveys: readonly PoolSurvey[];
  readonly #places: VolumePlaces;
  readonly #drivers = new Map<string, PoolDriver>();
  readonly #queue = new KeyedQueue();
  /** Pools in which every volume of this host names its creator. */
  readonly #poolsWithMarkedVolumes = new Set<string>();

  constructor(options: VolumeStoreOptions) {
    this.#options = options;
    this.reads = options.reads ?? new PoolReads();
    this.#places = new VolumePlaces(options.member);
    this.events = new PoolEvents(options.pools);
    const context: SurveyContext = {
      reads: this.reads,
      places: this.#places,
      marks: options.marks,
      events: this.events,
      driver: (pool) => this.driver(pool),
      prepare: (pool) => this.#markOldVolumes(pool),
      read: (pool, place) => this.#observe(pool, place),
    };
    this.#surveys = options.pools.map((pool) => new PoolSurvey(context, pool));
  }

  get pools(): readonly Pool[] {
    return this.#options.pools;
  }

  /** Directory of a pool. Throws `PoolMissing` when this host does not have the pool. */
  pool(name: string): string {
    return this.#configured(name).path;
  }

  /** The driver of a pool. Throws `PoolMissing` when this host does not have the pool. */
  driver(name: string): PoolDriver {
    const driver = this.#drivers.get(name) ?? poolDriver(this.#configured(name), this.#options.exec);
    this.#drivers.set(name, driver);
    return driver;
  }

  /** Like {@link driver}, for the snapshots of a pool. */
  snapshotDriver(name: string): PoolDriver {
    return this.driver(name).snapshots ?? this.driver(name);
  }

  #configured(name: string): Pool {
    const pool = this.#options.pools.find((one) => one.name === name);
    if (pool !== undefined) return pool;
    const names = this.#options.pools.map((one) => one.name).join(', ');
    throw new DriverFailure('PoolMissing', `the configuration of this host has no pool ${name}, only ${names}`, true);
  }

  /** Path of this host's directory for a volume. It may not exist yet. */
  async directory({ uid, pool }: Pick<HostVolume, 'uid' | 'pool'>, kind: PlaceKind = 'volume'): Promise<string> {
    if (!VOLUME_UID.test(uid)) throw new DriverFailure('HostError', `${uid} is not a volume uid`, false);
    return await this.reads.run(pool, () => this.#places.ownOrFree(this.pool(pool), uid, kind));
  }

  /**
   * Verifies and prepares a pool for new content, and returns its directory. Rejects with `PoolMissing` when its disk
   * is not mounted.
   */
  async preparePool(name: string): Promise<string> {
    const path = this.pool(name);
    const { marks } = this.#options;
    await this.reads.run(name, async () => await this.driver(name).verify?.());
    // Give the pool its mark file if this host has not used it before.
    if (!(await this.reads.run(name, async () => await marks?.verify({ name, path }))))
      await marks?.check({ name, path });
    await mkdir(path, { recursive: true });
    await makeReadOnlyFor(path, this.#options.owner);
    return path;
  }

  /** A volume of this host. Undefined when it does not exist or is incomplete. May reject with `FileRefused`. */
  async find(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<FoundVolume | undefined> {
    const directory = await this.directory(volume);
    await this.#secureDirectories(volume.pool, directory);
    const { owner } = this.#options;
    // Refuse an image that the runners' user has replaced with a link or a special file. In other types of pool the
    // image is always a link, which the driver checks.
    if (owner !== undefined && this.driver(volume.pool) instanceof DirectoryPool) {
      const image = join(directory, IMAGE_FILE);
      const found = await unlessMissing(lstat(image));
      if (found?.uid === owner.uid && !found.isFile()) {
        throw new FileRefused(
          image,
          'is not a regular file',
          'and put the image back. For a link of yours, run `chown -h root` on it',
        );
      }
    }
    return await this.#read(volume, directory);
  }

  /**
   * Makes sure, before each use, that the runners' user cannot write to the directories of the pool and the volume.
   * Skips a read-only disk, where that user cannot change them either.
   */
  async #secureDirectories(pool: string, directory: string): Promise<void> {
    for (const path of [this.pool(pool), directory])
      await unlessCode(makeReadOnlyFor(path, this.#options.owner), 'EROFS');
  }

  #read({ uid, pool }: Pick<HostVolume, 'uid' | 'pool'>, directory: string): Promise<FoundVolume | undefined> {
    return readVolume({ uid, pool, directory, driver: this.driver(pool), poolPath: this.pool(pool) });
  }

  /** This host's volumes that have a site or hold the files of a share, in the pools that work. `among` limits it to some. */
  async withPaths(among?: readonly Pick<HostVolume, 'uid'>[]): Promise<FoundVolume[]> {
    const all: FoundVolume[] = [];
    for (const { name: pool, ...rest } of among?.length === 0 ? [] : this.pools) {
      for (const { uid, kind, path } of await this.#placesIn({ name: pool, ...rest })) {
        if (among?.some((one) => one.uid === uid) === false) continue;
        const read = async () =>
          kind === 'volume' && (await this.#places.isOwn(path)) ? this.#read({ uid, pool }, path) : undefined;
        const found = await this.reads.run(pool, read).catch(() => undefined);
        if (found !== undefined && (found.site !== undefined || holdsFiles(found.stamp.fsType))) all.push(found);
      }
    }
    return all;
  }

  /** Runs `work` in the volume's turn, once no move of its data is half done. Rejects with `VolumeMissing`. */
  change<T>(volume: Pick<HostVolume, 'uid' | 'pool'>, work: (found: FoundVolume) => Promise<T>): Promise<T> {
    return this.#inTurn(volume.uid, async () => {
      const found = await this.#findSettled(volume);
      if (found === undefined) throw new DriverFailure('VolumeMissing', `volume ${volume.uid} is gone`, true);
      return await work(found);
    });
  }

  /** Like {@link change}, for a volume from a listing. That may have been removed since, and then needs no work. */
  changeIfThere(volume: Pick<HostVolume, 'uid' | 'pool'>, work: (found: FoundVolume) => Promise<void>): Promise<void> {
    return this.#inTurn(volume.uid, async () => {
      const found = await this.#findSettled(volume);
      if (found !== undefined) await work(found);
    });
  }

  async #findSettled(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<FoundVolume | undefined> {
    const found = await this.find(volume);
    return found?.site !== undefined && (await settleSite(found.sited)) ? await this.find(volume) : found;
  }

  /**
   * Finds a volume for reading, in the form that the cluster knows. Until all hosts have folders, it knows the share of an
   * earlier release only as an image.
   */
  async findAs(volume: Pick<HostVolume, 'uid' | 'pool' | 'fsType'>): Promise<FoundVolume | undefined> {
    const found = await this.find(volume);
    if (found === undefined || (found.site === undefined && !holdsFiles(volume.fsType))) return found;
    if (volume.fsType === 'share' && found.fsType === 'folder') {
      const message = `the share ${found.stamp.name} is a folder now, which the cluster does not know yet: upgrade n3x on all hosts, and try again`;
      throw new DriverFailure('Unsupported', message, true);
    }
    await this.change(
      volume,
      async (now) => void (volume.fsType === 'folder' && now.fsType === 'share' && (await unpack(now))),
    );
    return await this.find(volume);
  }

  /** Whether the data of a volume must leave its site; see `mustVacate`. */
  vacates({ uid, stamp }: FoundVolume): boolean {
    const state = this.#options.member?.()?.state;
    return (
      stamp.released === undefined &&
      (this.#options.member === undefined || (state !== undefined && mustVacate(state, uid)))
    );
  }

  /** Whether the configuration of a guest without this volume names its site. */
  async isUsedByOthers(volume: FoundVolume): Promise<boolean> {
    return (await this.#options.isUsedByOthers?.(volume)) ?? false;
  }

  /** Before a volume goes: takes its data from its site, and sets aside what n3x has not made. */
  async #giveUpSite(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    // A volume that cannot be read can still be removed. Its site then stays as it is.
    const found = await this.find(volume).catch(() => undefined);
    if (found?.stamp.fsType === 'share') await unmountShare(found.image);
    if (found?.site === undefined) return;
    if (this.vacates(found) && !(await this.isUsedByOthers(found))) await park(found.sited);
    await leaveSite(found.sited);
  }

  /** Reads everything in the pools. Unreadable volumes go to `onError`. Never rejects. */
  list(onError: (uid: string, error: unknown) => void): Promise<FoundVolumes> {
    this.wake();
    return this.survey(onError);
  }

  /**
   * Like {@link list}, but reads only what has changed. It has the effect of this store's methods at once, and what guests
   * and other programs do within seconds.
   */
  survey(onError: (uid: string, error: unknown) => void): Promise<FoundVolumes> {
    return surveyPools(this.#surveys, onError);
  }

  /** The next survey reads this volume, or without a uid all. */
  wake(uid?: string): void {
    for (const survey of this.#surveys) survey.wake(uid);
  }

  /** Runs a change of a volume after the earlier ones. */
  #inTurn<T>(uid: string, work: () => Promise<T>): Promise<T> {
    return this.#queue.run(uid, () => work().finally(() => this.wake(uid)));
  }

  async #observe(pool: string, { uid, path }: Place): Promise<PoolLook<ObservedVolume> | undefined> {
    const volume = await this.#read({ uid, pool }, path);
    if (volume === undefined) {
      // An image without a valid stamp still has its data, so it must count as unreadable and not as missing.
      const hasData = (await isPooled(path, true)) || (await this.driver(pool).size(path)) !== undefined;
      if (!hasData || (await readStamp(path))?.uid === uid) return undefined;
      throw new DriverFailure('VolumeUnstamped', `${path} has an image without the stamp of volume ${uid}`, true);
    }
    const { epoch, usedBytes, sizeMib, stamp, fsType = stamp.fsType, way, files = volume.image } = volume;
    const found = {
      uid,
      pool,
      epoch,
      usedBytes,
      sizeMib,
      fsType,
      ...(stamp.move && { move: stamp.move }),
      ...(stamp.released && { released: stamp.released }),
      ...(way && { way }),
    };
    // A device fills without a sign, and the image of a share is unmounted without one.
    const givesSigns = volume.driver instanceof DirectoryPool && stamp.fsType !== 'share';
    const paths = [path, join(path, STAMP_FILE), join(path, HOST_MARK_FILE), files];
    return { found, paths, restMs: givesSigns ? DEEP_REST_MS : DOZE_MS };
  }

  /** The directories in a pool. None if it has failed, which {@link list} reports. */
  #placesIn({ name, path }: Pool): Promise<Place[]> {
    return this.reads.run(name, () => this.#places.all(path)).catch(() => []);
  }

  /** The directories of all volumes and copies in the pools that work, whoever made them. */
  async imageDirectories(): Promise<string[]> {
    const places = (await Promise.all(this.pools.map((pool) => this.#placesIn(pool)))).flat();
    return places.flatMap(({ kind, path }) => (kind === 'volume' || kind === 'copy' ? path : []));
  }

  /**
   * Lists the leftovers in the pools: everything of other hosts or clusters, complete or not, and the volumes that the
   * cluster has forgotten.
   */
  async left(): Promise<LeftoverVolume[]> {
    const found: LeftoverVolume[] = [];
    const state = this.#options.member?.()?.state;
    for (const configured of this.pools) {
      const { name: pool } = configured;
      const tryRead = <T>(read: () => Promise<T>) => this.reads.run(pool, read).catch(() => undefined);
      for (const { uid, kind, path } of await this.#placesIn(configured)) {
        const isOwn = await tryRead(() => this.#places.isOwn(path));
        const isForgotten = kind === 'volume' && state !== undefined && isForgottenVolume(state, uid);
        // Skip this host's directories, unless the cluster has forgotten the volume. A directory whose mark cannot be
        // read counts as this host's.
        if (isOwn !== false && !isForgotten) continue;
        const volume = await tryRead(() => this.#read({ uid, pool }, path));
        found.push({
          what: `${pool}/${basename(path)}`,
          pool,
          path,
          usedBytes: volume?.usedBytes ?? 0,
          mark: await tryRead(() => readMark(path)),
          ...(volume && { name: volume.stamp.name }),
          ...(isOwn && { isOwn }),
        });
      }
    }
    return found;
  }

  /** Marks this host as the creator of its older volumes, which record none. Resolves with whether that is done. */
  async #markOldVolumes(pool: Pool): Promise<boolean> {
    const { marks, member } = this.#options;
    if (marks === undefined || member === undefined || this.#poolsWithMarkedVolumes.has(pool.name)) return true;
    if (member() === undefined) return false;
    // This is undefined while the pool's disk is not mounted. The next call tries again.
    const hasOld = await marks.ownsUnnamed(pool);
    if (hasOld === undefined) return false;
    if (hasOld) {
      for (const { path } of await this.#places.all(pool.path)) {
        if ((await readMark(path)) === undefined) await this.#places.sign(path);
      }
      await marks.named(pool.name);
    }
    this.#poolsWithMarkedVolumes.add(pool.name);
    return true;
  }

  /** Creates an empty volume. An existing one stays as it is. Anything else in its place is refused. */
  create(volume: HostVolume): Promise<void> {
    const { fsType } = volume;
    if (holdsFiles(fsType))
      return this.make({ ...volume, fsType: 'folder' }, async (_, directory) =>
        measureFolder(directory, await createFolder(directory, this.#options.owner)),
      );
    return this.make(volume, async (driver, directory) => {
      await driver.create(directory, volume.sizeMib * MIB);
      const image = await driver.open(directory);
      await makeFileSystem(this.#options.exec, image, fsType, volume.name, volume.declared);
      await syncFile(image);
      return volume.sizeMib;
    });
  }

  /**
   * Like {@link create}, with the data of a snapshot in the same pool. `from` finds the directory of the snapshot's
   * image, or rejects.
   */
  restore(volume: HostVolume, from: () => Promise<string>): Promise<void> {
    return this.make(volume, async (driver, to) => {
      await driver.clone({ from: await from(), to });
      // A driver may round the size up.
      return Math.min(volume.sizeMib, Math.ceil(((await driver.size(to))?.bytes ?? MIB) / MIB));
    });
  }

  /**
   * Like {@link create}, with data that `write` puts into the image. `write` gets undefined if the volume exists
   * already. `source` identifies where the data comes from, such as a backup. With it, the progress that `write` has
   * recorded survives a failure or a crash for the next call, until {@link sweep} finds that no job needs it.
   */
  async fill(
    volume: HostVolume,
    source: string | undefined,
    write: (image: Filling | undefined) => Promise<void>,
  ): Promise<void> {
    if ((await this.find(volume)) !== undefined) return await write(undefined);
    const fill = async (driver: PoolDriver, directory: string): Promise<number> => {
      const durable = await readFillProgress(directory);
      if (durable === undefined) await driver.create(directory, volume.sizeMib * MIB);
      const note: Filling['note'] =
        source === undefined ? undefined : (progress) => writeFillProgress(directory, { ...progress, source });
      await write({ path: await driver.open(directory), durable, note });
      return volume.sizeMib;
    };
    await this.make(volume, fill, source);
  }

  /**
   * Like {@link create}, with any data. `fill` creates the image or folder, and returns its size in MiB. `source` is as for
   * {@link fill}.
   */
  make(
    volume: HostVolume & Pick<Stamp, 'isBorrowed'>,
    fill: (driver: PoolDriver, directory: string) => Promise<number>,
    source?: string,
  ): Promise<void> {
    return this.#inTurn(volume.uid, async () => {
      if ((await this.find(volume)) !== undefined) return;
      const directory = await this.directory(volume);
      if (await exists(directory)) {
        const message = `${directory} exists without the stamp of volume ${volume.uid}, so n3x does not touch it: move it away`;
        throw new DriverFailure('VolumeUnstamped', message, true);
      }
      const pool = await this.preparePool(volume.pool);
      const isResumed = await this.#isHalfFilled(volume, source);
      if (!isResumed) await this.#removeLeftovers(volume, ['new']);
      const temporary = await this.directory(volume, 'new');
      if (!isResumed) await mkdir(temporary, { mode: 0o755 });
      try {
        if (!isResumed) await this.#places.sign(temporary);
        const sizeMib = await fill(this.driver(volume.pool), temporary);
        const { uid, name, fsType, isBorrowed } = volume;
        await writeStamp(temporary, { format: 1, uid, name, sizeMib, fsType, epoch: 0, isBorrowed });
      } catch (error) {
        // Erase what cannot be resumed. In a full pool, erase it in any case to free its space.
        if (isFull(error) || !(await this.#isHalfFilled(volume, source))) await this.erase(volume.pool, temporary);
        throw error;
      }
      await this.grantToRunners(temporary, volume.fsType);
      await rename(temporary, directory);
      await syncDirectory(pool);
      if (source !== undefined) await rm(join(directory, FILL_FILE), { force: true });
    });
  }

  /** Whether an earlier attempt has left an image of the right size, with durable data from this source. */
  async #isHalfFilled(volume: HostVolume, source: string | undefined): Promise<boolean> {
    if (source === undefined) return false;
    const directory = await this.directory(volume, 'new');
    if ((await readFillProgress(directory))?.source !== source) return false;
    return ((await this.driver(volume.pool).size(directory))?.bytes ?? 0) >= volume.sizeMib * MIB;
  }

  /** Lets runners write the image in a directory, but not replace it. The files of a share keep their owners. */
  async grantToRunners(directory: string, fsType: HostVolume['fsType']): Promise<void> {
    if (holdsFiles(fsType)) return await chmod(directory, 0o700);
    if ((await readSite(directory)) === undefined || (await isPooled(directory, false)))
      await this.#options.own(join(directory, IMAGE_FILE));
    // The umask of n3xd must not lock them out.
    if (this.#options.owner !== undefined) await chmod(directory, 0o755);
  }

  /** Enlarges a volume to its `sizeMib`. Rejects with `VolumeMissing` when it is not here. */
  grow({ uid, pool, sizeMib }: HostVolume): Promise<FoundVolume> {
    return this.#inTurn(uid, async () => {
      const found = await this.find({ uid, pool });
      if (found === undefined) throw new DriverFailure('VolumeMissing', `volume ${uid} is gone`, true);
      await ownFiles(found);
      await found.driver.grow(found.directory, sizeMib * MIB);
      if (found.stamp.sizeMib < sizeMib)
        await writeStamp(found.directory, { ...found.stamp, sizeMib, isBorrowed: undefined });
      return (await this.find({ uid, pool })) ?? found;
    });
  }

  /** Makes an image ready for a runner. A device has a new owner after each boot, so this precedes every start. */
  async openForRunner({
    driver,
    directory,
    stamp,
  }: Pick<FoundVolume, 'driver' | 'directory'> & { stamp?: Stamp }): Promise<void> {
    if (holdsFiles(stamp?.fsType)) return;
    const path = await driver.open(directory);
    // Only a block pool's link is followed, because its driver has just checked it. Files need no new owner.
    if (driver instanceof DirectoryPool) return;
    const device = await realpath(path);
    if ((await stat(device)).isBlockDevice()) await this.#options.own(device);
  }

  /** The id of this host's cluster. */
  get cluster(): string {
    return this.#options.member?.()?.state.cluster?.id ?? '';
  }

  /** Deletes a directory of a pool with its image, whole or not. */
  async erase(pool: string, directory: string): Promise<void> {
    if (await exists(directory)) await this.driver(pool).remove(directory);
    for (const name of [TREE, `${IMAGE_FILE}.partial`, `${IMAGE_FILE}${OWN}`, `${IMAGE_FILE}${OWN}.partial`])
      await removeTree(join(directory, name));
    await clearInPool(this.pool(pool), directory);
  }

  /** Removes a volume, and everything left of creating or copying it. With `isSuperseded`, another pool has it and its site. */
  remove(volume: Pick<HostVolume, 'uid' | 'pool'>, isSuperseded = false): Promise<void> {
    return this.#inTurn(volume.uid, async () => {
      if (!isSuperseded) await this.#giveUpSite(volume);
      await this.#throwAway(volume, 'volume');
      await this.#throwAway(volume, 'copy');
      await this.#removeLeftovers(volume, ['new']);
    });
  }

  /** Rejects with `DiskFull` unless the directory of a pool can take `bytes` of files beside its reserve. */
  async requireRoomForFiles(pool: string, what: string, bytes: number, promisedMib = 0): Promise<void> {
    const { bavail, bsize } = await this.reads.run(pool, () => statfs(this.pool(pool)));
    requirePoolSpace(
      what,
      pool,
      bavail * bsize,
      Math.max(1, bytes),
      ((this.#configured(pool).reserveMib ?? 0) + promisedMib) * MIB,
    );
  }

  /** Free bytes for the snapshots of a volume. */
  async freeBytes(volume: Pick<HostVolume, 'pool'>): Promise<number> {
    await this.preparePool(volume.pool);
    return await usableFreeBytes(this.snapshotDriver(volume.pool));
  }

  /**
   * Opens the copy of a volume for the move that began at the index `move`, and removes a copy for another move.
   * Undefined when that copy has already become the volume, which may have changed since.
   */
  openCopy(volume: Pick<HostVolume, 'uid' | 'pool'>, move: number): Promise<CopyImage | undefined> {
    return this.#inTurn(volume.uid, async () => {
      if ((await this.find(volume))?.stamp.move === move) return undefined;
      const pool = await this.preparePool(volume.pool);
      const directory = await this.directory(volume, 'copy');
      const sign = (path: string) => this.#places.sign(path);
      return await CopyImage.open({ pool, directory, driver: this.driver(volume.pool), uid: volume.uid, move, sign });
    });
  }

  /**
   * Turns the complete copy of this move into the volume, and removes an older volume. Each step is durable before the
   * next one, so that a repetition after a crash continues from there. Rejects with `VolumeMissing` when there is no
   * such copy.
   */
  accept(volume: Pick<HostVolume, 'uid' | 'pool'>, move: number): Promise<void> {
    return this.#inTurn(volume.uid, async () => {
      const pool = this.pool(volume.pool);
      const directory = await this.directory(volume);
      const copyDirectory = await this.directory(volume, 'copy');
      // Never do this twice: the VM may have written to the volume since.
      if ((await this.find(volume))?.stamp.move !== move) {
        const copy = await readCopy(copyDirectory);
        if (copy === undefined || copy.uid !== volume.uid || copy.move !== move || !copy.isWhole) {
          const message = `this host has no complete copy of volume ${volume.uid} for the move that began at ${move}: it must be copied again`;
          throw new DriverFailure('VolumeMissing', message, true);
        }
        const { uid, name, sizeMib, fsType, epoch } = copy;
        // A folder shares its unchanged files with the snapshot that was sent ahead.
        const isBorrowed = fsType === 'folder' || undefined;
        if (isBorrowed) await measureFolder(copyDirectory, pooledPath(copyDirectory, true));
        await writeStamp(copyDirectory, { format: 1, uid, name, sizeMib, fsType, epoch, move, isBorrowed });
        await this.grantToRunners(copyDirectory, fsType);
        await new ChangeLog(copyDirectory).accept();
        if (await exists(directory)) {
          await this.#giveUpSite(volume);
          await this.#removeLeftovers(volume, ['removed']);
          await rename(directory, await this.directory(volume, 'removed'));
          await syncDirectory(pool);
        }
        await rename(copyDirectory, directory);
        await syncDirectory(pool);
      }
      await rm(join(directory, COPY_FILE), { force: true });
      await this.#removeLeftovers(volume, ['removed', 'copy']);
    });
  }

  /** Removes only the copy of a volume. */
  discard(volume: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    return this.#inTurn(volume.uid, () => this.#throwAway(volume, 'copy'));
  }

  /**
   * Removes anything that a crash has left half created or half removed. Restricts the permissions of images that every
   * user could read.
   */
  async sweep(): Promise<void> {
    await Promise.all(this.pools.map((pool) => this.#sweep(pool)));
  }

  async #sweep(pool: Pool): Promise<void> {
    for (const { uid, kind, path } of await this.#placesIn(pool)) {
      if (kind !== 'removed' && kind !== 'new') {
        await this.#secureDirectories(pool.name, path);
        await closeToOthers(join(path, IMAGE_FILE));
        await discard(join(path, LENT_FILE));
        if (kind === 'volume' && (await this.#places.isOwn(path)))
          await this.#finishMoves({ uid, pool: pool.name }, path);
        continue;
      }
      if (kind === 'new' && isAwaitedFill(this.#options.member?.(), uid)) continue;
      // Wait for its turn: a volume that is being created right now is not a leftover.
      await this.#inTurn(uid, async () => {
        await this.#removeLeftovers({ uid, pool: pool.name }, [kind]);
        // It is empty if the crash came before its mark.
        await rmdir(path).catch(() => undefined);
      });
    }
  }

  /** Finishes what a crash has interrupted: a move between a site and its stash, or the unpacking of a share. */
  async #finishMoves(volume: Pick<HostVolume, 'uid' | 'pool'>, directory: string): Promise<void> {
    const found = await this.find(volume).catch(() => undefined);
    if (found?.site !== undefined) await this.changeIfThere(volume, async () => undefined);
    if (found?.stamp.fsType === 'folder' && (await exists(found.image))) await found.driver.remove(directory);
  }

  /**
   * Removes a directory after durably renaming it, so that after a crash nobody mistakes its remains for a complete
   * volume.
   */
  async #throwAway(volume: Pick<HostVolume, 'uid' | 'pool'>, kind: PlaceKind): Promise<void> {
    await this.#removeLeftovers(volume, ['removed']);
    const pool = this.pool(volume.pool);
    const directory = await this.#places.own(pool, volume.uid, kind);
    if (directory === undefined) return;
    try {
      await rename(directory, await this.directory(volume, 'removed'));
      await syncDirectory(pool);
    } catch (error) {
      // A full ZFS can delete files, but not rename them. Erasing in place is safe: the image is deleted first, and
      // without it the rest does not count as a volume.
      if (isFull(error)) await this.erase(volume.pool, directory);
      else if (!isMissing(error)) throw error;
    }
    await this.#removeLeftovers(volume, ['removed']);
  }

  async #removeLeftovers({ uid, pool }: Pick<HostVolume, 'uid' | 'pool'>, kinds: readonly PlaceKind[]): Promise<void> {
    for (const leftoverKind of kinds) {
      const path = await this.reads.run(pool, () => this.#places.own(this.pool(pool), uid, leftoverKind));
      if (path !== undefined) await this.erase(pool, path);
    }
  }

  /** Writes the epoch of a VM that is about to start next to the image. Durable when it resolves. */
  stamp(volume: AttachedVolume, epoch: number): Promise<void> {
    return this.#inTurn(volume.uid, async () => {
      const found = await this.find(volume);
      if (found === undefined) throw new DriverFailure('VolumeMissing', `volume ${volume.uid} is gone`, true);
      if (found.epoch < epoch || found.stamp.released !== undefined)
        await writeStamp(found.directory, { ...found.stamp, epoch: Math.max(epoch, found.epoch), released: undefined });
    });
  }

  /**
   * Records in the stamp that the volume's data was put back into its VM's directory. `released` is the Raft index of
   * that transfer. Durable when it resolves.
   */
  stampReleased(volume: HostVolume, released: number): Promise<void> {
    return this.#inTurn(volume.uid, async () => {
      const found = await this.find(volume);
      if (found !== undefined) await writeStamp(found.directory, { ...found.stamp, released });
    });
  }

  /** Lets a runner find the image at `link`. Refuses to replace anything that is not a link made by n3x. */
  async link(link: string, image: string): Promise<void> {
    const currentTarget = await currentLink(link);
    if (currentTarget === image && (await trustedEntry(link)) !== undefined) return;
    if (currentTarget === 'other') {
      const message = `${link} is an image that n3x did not create, so n3x does not touch it: move it away, or adopt its VM`;
      throw new DriverFailure('VolumeUnstamped', message, true);
    }
    await replaceLink(link, image);
  }
}

/** Target of a link. `other` when the path is not a link, undefined when it does not exist. */
async function currentLink(path: string): Promise<string | undefined> {
  try {
    return (await lstat(path)).isSymbolicLink() ? await readlink(path) : 'other';
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

/** Makes a file durable that another program wrote. */
async function syncFile(path: string): Promise<void> {
  await using file = await open(path, 'r+');
  await file.sync();
}
