/**
 * Stores the snapshots in the pools of a host:
 *
 *     <pool>/snapshots/<id>/snapshot.json      the record (snapshot-record.ts)
 *     <pool>/snapshots/<id>/n3x-host.json      the mark that names its creator (../../../base/mark.ts)
 *     <pool>/snapshots/<id>/<uid>/volume.img   the image of one volume
 *
 * Instead of an image, a volume may have a view, which reads from the volume itself (volume-view.ts), or a layer, which
 * is a base image plus changes (../copy/image-layer.ts), or a folder (folder-part.ts). If another cluster or host already uses the id, the name
 * continues with `@` and some digits.
 *
 * A snapshot has such a directory in each pool of its volumes. It is whole (complete) when all their records say so.
 * The records are written after all images are durable, and deleted before any image. So a crash never leaves half a
 * snapshot that counts as whole.
 *
 * A pool that cannot be read is skipped, so its snapshots are not found. Nothing is written without checking the pools
 * that it needs.
 */

import { randomBytes } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import { isForgottenSnapshot, ownMarks } from '@n3x/core/host/marks';
import type { Moment } from '@n3x/core/model/snapshot/snapshot';
import { type HostVolume, snapshotIdSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import type { ObservedSnapshot, PartRef } from '@n3x/core/ports/snapshots';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { mkdir, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, namesIn } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { type MemberView, readMark } from '../../../base/mark.ts';
import { DEEP_REST_MS } from '../../../base/sleepers.ts';
import { TrackedDisk } from '../changes/tracked-disk.ts';
import { flatten, isLayer, removeLayer } from '../copy/image-layer.ts';
import { clearInPool } from '../pools/own-files.ts';
import type { Pool } from '../pools/pool.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import type { PoolReads } from '../pools/pool-reads.ts';
import { type PoolLook, PoolWatch, unsettled } from '../pools/pool-watch.ts';
import type { PooledImage, SnapshotImages } from '../pools/snapshot-images.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import { VolumePlaces } from '../volumes/volume-places.ts';
import type { LeftoverVolume, VolumeStore } from '../volumes/volume-store.ts';
import { FOLDER_FILE, FolderPart } from './folder-part.ts';
import { RECORD_FILE, readRecord, type SnapshotRecord, writeRecord } from './snapshot-record.ts';
import { SpareTrees } from './spare-trees.ts';
import { VolumeView } from './volume-view.ts';

/** The folder of a pool that has its snapshots. */
export const SNAPSHOTS_FOLDER = 'snapshots';
/** Matches the name of a snapshot's directory, and captures the id. */
const DIRECTORY_NAME = /^(s\d{1,16})(?:@[0-9a-f]{8})?$/;
const MIB = 1_048_576;
/** A view ends when its pool has less free space than this, even if the pool has no reserve. */
const VIEW_ROOM_MIB = 16;

/** The directory of a snapshot in one pool. */
interface SnapshotDirectory {
  readonly id: string;
  readonly pool: string;
  readonly path: string;
}

/** The directories of one snapshot. */
interface FoundSnapshot {
  readonly places: readonly SnapshotDirectory[];
  /** Undefined unless every pool of the snapshot has a record of the same attempt. */
  readonly record: SnapshotRecord | undefined;
}

/**
 * The snapshots of a host. A part is one volume of a snapshot. `SnapshotImages` describes the methods without a
 * comment.
 */
export class SnapshotStore implements SnapshotImages {
  readonly #volumes: VolumeStore;
  /** Reads and writes the marks that say which host has created a directory. */
  readonly #marks: VolumePlaces;
  readonly #member: MemberView | undefined;
  readonly #queue = new KeyedQueue();
  /** By the id, followed by what else a look depends on. */
  readonly #watch: PoolWatch<ObservedSnapshot[]>;
  /** The ids in each pool when it could last be read. */
  readonly #lastSeen = new Map<string, readonly string[]>();
  readonly spares = new SpareTrees((pool, uid) => this.#partsOf(pool, uid));
  /** Called when a fetch has made progress. */
  onProgress: () => void = () => undefined;

  /** `member` gives this host's id and the cluster's state. Without it, everything in a pool belongs to this host. */
  constructor(volumes: VolumeStore, member?: MemberView) {
    this.#volumes = volumes;
    this.#marks = new VolumePlaces(member);
    this.#member = member;
    this.#watch = new PoolWatch(volumes.events);
  }

  /** Reads all snapshots, whoever created them. An unreadable one goes to `onError` and is left out. */
  list(onError: (id: string, error: unknown) => void): Promise<ObservedSnapshot[]> {
    this.wake();
    return this.survey(onError);
  }

  /** Like {@link list}, but reads only views and what has changed. It has the effect of this store's methods at once. */
  async survey(onError: (id: string, error: unknown) => void): Promise<ObservedSnapshot[]> {
    const places = await this.#listDirectories((pool, error) => {
      for (const id of this.#lastSeen.get(pool) ?? []) onError(id, error);
    });
    const member = this.#member?.();
    const own = JSON.stringify(member && ownMarks(member.state, member.hostId));
    const looks = Map.groupBy(places, ({ id }) => id)
      .entries()
      .map(([id, ofId]) => [`${id} ${own} ${ofId.map(({ path }) => path)}`, () => this.#look(ofId, onError)] as const);
    return (await this.#watch.pass(new Map(looks))).flat();
  }

  /** The next survey reads the snapshots with this id, or without one all. */
  wake(id?: string): void {
    this.#watch.wake((key) => id === undefined || key.startsWith(`${id} `));
  }

  /** Runs a change of a snapshot after the earlier ones. */
  #inTurn<T>(id: string, work: () => Promise<T>): Promise<T> {
    return this.#queue.run(id, () => work().finally(() => this.wake(id)));
  }

  /** Reads the snapshots in directories with one id. */
  async #look(
    directories: readonly SnapshotDirectory[],
    onError: (id: string, error: unknown) => void,
  ): Promise<PoolLook<ObservedSnapshot[]>> {
    const groups = new Map<string, { observed: Pick<ObservedSnapshot, 'id' | 'mark'>; places: SnapshotDirectory[] }>();
    const paths = directories.flatMap(({ path }) => [path, join(path, RECORD_FILE)]);
    let mayRest = true;
    for (const place of directories) {
      try {
        const mark = await this.#volumes.reads.run(place.pool, () => readMark(place.path));
        const isOwn = await this.#isOwn(place);
        if (mark === undefined && !isOwn) continue;
        // Others may use the same id, so their snapshots are also grouped by creator.
        const key = isOwn ? place.id : `${place.id} ${mark?.cluster} ${mark?.host}`;
        const group = groups.get(key) ?? { observed: { id: place.id, ...(mark && { mark }) }, places: [] };
        group.places.push(place);
        groups.set(key, group);
      } catch (error) {
        mayRest = false;
        onError(place.id, error);
      }
    }
    const snapshots: ObservedSnapshot[] = [];
    for (const { observed, places } of groups.values()) {
      try {
        const { record } = await mergeRecords(this.#volumes.reads, places);
        // A view ends without a sign. So does the absence of an image.
        if (record === undefined || record.state === 'view') mayRest = false;
        for (const part of record?.parts ?? []) paths.push(this.#image(places, part).directory);
        const isOpen = record?.state === 'view' && (await this.#areViewsOpen(places, record));
        const isWhole = isOpen || record?.state === 'whole';
        const { moment, used, comparedPercent } = isWhole ? record : {};
        snapshots.push({
          ...observed,
          isWhole,
          copiedBytes: record?.copiedBytes ?? 0,
          ...(moment && { moment }),
          ...(used && { used }),
          ...(comparedPercent !== undefined && { comparedPercent }),
          ...(record?.state === 'view' && { isView: true }),
          ...(record?.isUsedUp && { isUsedUp: true }),
        });
      } catch (error) {
        mayRest = false;
        onError(observed.id, error);
      }
    }
    return mayRest ? { found: snapshots, paths, restMs: DEEP_REST_MS } : unsettled(snapshots);
  }

  /** Whether this host has the whole snapshot. */
  async has(id: string): Promise<boolean> {
    return (await this.#find(id)).record?.state === 'whole';
  }

  async part({
    snapshot,
    uid,
  }: PartRef): Promise<
    (Omit<PooledImage, 'folder'> & { readonly pool: string; readonly folder?: FolderPart }) | undefined
  > {
    const { places, record } = await this.#find(snapshot);
    const part = record?.state === 'whole' ? record.parts.find((one) => one.uid === uid) : undefined;
    if (part === undefined) return undefined;
    const image = this.#image(places, part);
    // If the part is a layer, turn it into a plain image first.
    await this.#inTurn(snapshot, () => flatten(image));
    const folder = await FolderPart.in(image.directory);
    return { ...image, pool: part.pool, ...(folder && { folder }) };
  }

  async partOrView(ref: PartRef): Promise<PooledImage | undefined> {
    const { places, record } = await this.#find(ref.snapshot);
    const part = record?.parts.find(({ uid }) => uid === ref.uid);
    const image = hasViews(record) ? part && this.#image(places, part) : await this.part(ref);
    if (image === undefined) return undefined;
    const history = await TrackedDisk.historyIn(image.directory);
    if (!hasViews(record)) return { ...image, history };
    const view = await VolumeView.in(image.directory, image.driver);
    const folder = await FolderPart.in(image.directory);
    return { ...image, history, ...(view && { view }), ...(folder && { folder }) };
  }

  async viewedVolume(ref: PartRef): Promise<PooledImage | undefined> {
    const { view } = (await this.partOrView(ref)) ?? {};
    return view instanceof VolumeView ? await view.volume() : undefined;
  }

  /**
   * Call this before a volume is removed. Each view of the volume gets a hard link to its image, which lasts until the
   * cluster drops the snapshot.
   */
  async keepViewed({ uid, pool }: Pick<HostVolume, 'uid' | 'pool'>): Promise<void> {
    for (const place of await this.#listDirectories()) {
      if (place.pool !== pool || !(await this.#isOwn(place))) continue;
      const find = () => VolumeView.in(join(place.path, uid), this.#volumes.driver(pool));
      // Look once before queueing, because snapshots without a view of this volume may be busy for hours.
      if (await find()) await this.#inTurn(place.id, async () => (await find())?.keepVolume());
    }
  }

  /** Ends the views of a snapshot. What is left serves as the base of a later one. */
  release(id: string): Promise<void> {
    return this.#inTurn(id, async () => {
      const { places, record } = await this.#find(id);
      if (record?.state !== 'view') return;
      for (const { view, pool, directory } of await this.#views(places, record)) {
        await view.end();
        if (view instanceof FolderPart) await this.spares.keep(pool, directory);
      }
      await writeRecords(places, { ...record, state: 'released' });
    });
  }

  /** Ends a whole snapshot, and deletes its names for the files of one part, which `volume` has too. */
  useUp({ snapshot, uid }: PartRef, volume: FoundVolume): Promise<void> {
    return this.#inTurn(snapshot, async () => {
      const { places, record } = await this.#find(snapshot);
      const part = record?.parts.find((one) => one.uid === uid && one.pool === volume.pool);
      if (part === undefined || (record?.state !== 'whole' && record?.isUsedUp !== true)) return;
      const image = this.#image(places, part);
      await writeRecords(places, { ...record, state: 'released', isUsedUp: true });
      const folder = await FolderPart.in(image.directory);
      await folder?.end();
      await this.spares.clear(image.directory);
      if (folder !== undefined) return;
      // As a view that has ended, it still tells other hosts that their copy of it is similar to the volume.
      const { directory, bytes, usedBytes } = volume;
      await VolumeView.record(image, { format: 1, volume: directory, bytes, usedBytes, file: '' });
      await removeLayer(image.directory);
      await image.driver.remove(image.directory);
    });
  }

  /** The directories that this host's snapshots in a pool have for a volume, the newest first. */
  async #partsOf(pool: string, uid: string): Promise<string[]> {
    const parts: string[] = [];
    const places = (await this.#listDirectories()).filter((place) => place.pool === pool);
    for (const place of places.sort((a, b) => Number(b.id.slice(1)) - Number(a.id.slice(1)))) {
      const isUsable = (await exists(join(place.path, uid))) && (await exists(join(place.path, RECORD_FILE)));
      if (isUsable && (await this.#isOwn(place))) parts.push(join(place.path, uid));
    }
    return parts;
  }

  async #views(places: readonly SnapshotDirectory[], { parts }: SnapshotRecord) {
    const views = [];
    for (const part of parts) {
      const { directory, driver } = this.#image(places, part);
      const view = await this.#volumes.reads.run(part.pool, async () => {
        const folder = await FolderPart.in(directory);
        return folder?.record.isView === true ? folder : await VolumeView.in(directory, driver);
      });
      if (view !== undefined) views.push({ view, pool: part.pool, directory });
    }
    return views;
  }

  /**
   * Whether all views of a snapshot are still readable. A view takes space as its guest writes, so it counts as ended
   * once its pool's free space falls below the reserve.
   */
  async #areViewsOpen(places: readonly SnapshotDirectory[], record: SnapshotRecord): Promise<boolean> {
    for (const { view, pool } of await this.#views(places, record)) {
      const { reserveMib = 0 } = this.#volumes.pools.find(({ name }) => name === pool) ?? {};
      const hasRoom = async () =>
        !view.grows ||
        (await this.#volumes.snapshotDriver(pool).room()).freeBytes >= Math.max(VIEW_ROOM_MIB, reserveMib) * MIB;
      if (!(await this.#volumes.reads.run(pool, async () => (await view.isOpen()) && (await hasRoom())))) return false;
    }
    return true;
  }

  /**
   * Makes a snapshot, unless it is whole already. `fill` puts an image or a view into the directory of each volume. If
   * it rejects, the snapshot is removed.
   */
  make(
    id: string,
    volumes: readonly HostVolume[],
    fill: (to: readonly PooledImage[]) => Promise<Moment>,
  ): Promise<void> {
    return this.#inTurn(id, async () => {
      await this.#checkPools(volumes);
      if ((await this.#find(id, volumes)).record?.state === 'whole') return;
      try {
        const { places, record } = await this.#begin(id, volumes);
        const moment = await fill(volumes.map((volume) => this.#image(places, volume)));
        const state = (await this.#views(places, record)).length > 0 ? 'view' : 'whole';
        await writeRecords(places, { ...record, state, moment, used: await this.#measureUsage(places, volumes) });
      } catch (error) {
        await this.#drop(id);
        throw error;
      }
    });
  }

  receive(id: string, volumes: readonly HostVolume[]): Promise<readonly PooledImage[] | undefined> {
    return this.#inTurn(id, async () => {
      await this.#checkPools(volumes);
      let found = await this.#find(id, volumes);
      if (found.record?.state === 'received' || found.record?.state === 'whole') {
        await this.#seal(found.places, found.record);
        return undefined;
      }
      const parts = found.record?.state === 'partial' ? found.record.parts : [];
      if (!volumes.every(({ uid, pool }) => parts.some((part) => part.uid === uid && part.pool === pool))) {
        for (const pool of poolsOf(volumes)) await this.checkRoom(pool, 0);
        found = await this.#begin(id, volumes);
      }
      return volumes.map((volume) => this.#image(found.places, volume));
    });
  }

  progress(id: string, copiedBytes: number): Promise<void> {
    return this.#inTurn(id, async () => {
      const { places, record } = await this.#find(id);
      if (record?.state !== 'partial') return;
      await writeRecords(places, { ...record, copiedBytes });
      this.wake(id);
      this.onProgress();
    });
  }

  finish(id: string, comparedPercent?: number): Promise<void> {
    return this.#inTurn(id, async () => {
      const { places, record } = await this.#find(id);
      if (record === undefined) throw new DriverFailure('VolumeMissing', `the copy of snapshot ${id} is gone`, true);
      await this.#seal(places, { ...record, comparedPercent });
    });
  }

  /** Deletes a snapshot, whole or not. It writes nothing, so it also works in a full pool. */
  drop(id: string): Promise<void> {
    return this.#inTurn(id, () => this.#drop(id));
  }

  /** Names the place where a pool keeps its snapshots, for messages. */
  placeText(pool: string): string {
    const hasSeparateSnapshots = this.#volumes.driver(pool).snapshots !== undefined;
    return `${hasSeparateSnapshots ? `the directory ${this.#volumes.pool(pool)} of ` : ''}the pool ${pool}`;
  }

  /**
   * Rejects with `DiskFull` unless a pool can take `bytes` more, and still has its reserve and `promisedMib` free. The
   * latter is space that its volumes may still fill.
   */
  async checkRoom(pool: string, bytes: number, promisedMib = 0): Promise<void> {
    const reserveMib = this.#volumes.pools.find(({ name }) => name === pool)?.reserveMib ?? 0;
    const freeMib = Math.floor((await this.#volumes.freeBytes({ pool })) / MIB);
    const neededMib = Math.ceil(bytes / MIB);
    if (freeMib - neededMib >= reserveMib + promisedMib) return;
    const promised = promisedMib === 0 ? '' : ` and ${promisedMib} MiB for its volumes`;
    const needs = neededMib === 0 ? '' : `, and the snapshot needs ${neededMib} MiB`;
    const message = `${this.placeText(pool)} has ${freeMib} MiB free and keeps ${reserveMib} MiB in reserve${promised}${needs}: delete snapshots or volumes`;
    throw new DriverFailure('DiskFull', message, true);
  }

  /**
   * Lists the leftover snapshots in the pools, whole or not: those of other hosts or clusters, and those that the
   * cluster has forgotten.
   */
  async left(): Promise<LeftoverVolume[]> {
    const found: LeftoverVolume[] = [];
    const state = this.#member?.()?.state;
    for (const place of await this.#listDirectories()) {
      const { id, pool, path } = place;
      const mark = await this.#volumes.reads.run(pool, () => readMark(path)).catch(() => undefined);
      if (mark === undefined) continue;
      const isOwn = await this.#isOwn(place);
      if (isOwn && (state === undefined || !isForgottenSnapshot(state, id))) continue;
      let usedBytes = 0;
      for (const part of await partsIn(path))
        usedBytes +=
          (
            await this.#volumes
              .driver(pool)
              .size(part)
              .catch(() => undefined)
          )?.usedBytes ?? 0;
      const name = (await readRecord(path).catch(() => undefined))?.parts.find((part) => part.pool === pool)?.name;
      const what = `${pool}/${SNAPSHOTS_FOLDER}/${basename(path)}`;
      found.push({ what, pool, path, usedBytes, mark, ...(name && { name }), ...(isOwn && { isOwn }) });
    }
    return found;
  }

  /**
   * Deletes the directory of a snapshot in one pool. The mark is deleted last, so that any remains still have an owner.
   */
  async erase(pool: string, path: string): Promise<void> {
    await rm(join(path, RECORD_FILE), { force: true });
    await syncDirectory(path);
    for (const part of await partsIn(path)) {
      await (await VolumeView.in(part, this.#volumes.driver(pool)))?.remove();
      await TrackedDisk.forgetIn(part);
      await removeLayer(part);
      const folder = await FolderPart.in(part);
      await folder?.free();
      // Its readers learn from this that the tree may change.
      await rm(join(part, FOLDER_FILE), { force: true });
      await this.spares.remove(pool, part, folder?.record.form !== 'tree' || folder.record.isReusable === true);
      await this.#volumes.erase(pool, part);
    }
    await clearInPool(this.#volumes.pool(pool), path);
    await syncDirectory(dirname(path));
  }

  /** Removes the empty directories that a crash left before their mark was written. */
  async sweep(): Promise<void> {
    const places = await this.#listDirectories();
    const sweepPool = async (poolName: string): Promise<void> => {
      for (const { id, pool, path } of places.filter((place) => place.pool === poolName)) {
        await this.#inTurn(id, async () => {
          const names = await this.#volumes.reads.run(pool, () => namesIn(path));
          if (names.every((name) => name.endsWith('.tmp'))) await clearInPool(this.#volumes.pool(pool), path);
        });
      }
    };
    await Promise.all([...poolsOf(places)].map(sweepPool));
  }

  /**
   * Measures the data in each volume. It prefers the volume to its snapshot, because some pools cannot measure a
   * snapshot. Only a mirror, which no pool can measure, is measured by its snapshot.
   */
  async #measureUsage(
    places: readonly SnapshotDirectory[],
    volumes: readonly HostVolume[],
  ): Promise<NonNullable<SnapshotRecord['used']>> {
    const used = [];
    for (const volume of volumes) {
      const { driver, directory } = this.#image(places, volume);
      const found = (await this.#volumes.find(volume)) ?? (await driver.size(directory));
      if (found !== undefined) used.push({ uid: volume.uid, mib: Math.ceil(found.usedBytes / MIB) });
    }
    return used;
  }

  /**
   * Rejects unless all pools of the volumes are available. An unmounted pool would make a whole snapshot look like the
   * remains of a failed attempt.
   */
  async #checkPools(volumes: readonly HostVolume[]): Promise<void> {
    for (const pool of poolsOf(volumes)) await this.#volumes.preparePool(pool);
  }

  /** Replaces what exists of a snapshot with empty directories. */
  async #begin(
    id: string,
    volumes: readonly HostVolume[],
  ): Promise<FoundSnapshot & { readonly record: SnapshotRecord }> {
    await this.#drop(id);
    const places: SnapshotDirectory[] = [];
    for (const pool of poolsOf(volumes)) {
      const folder = join(this.#volumes.pool(pool), SNAPSHOTS_FOLDER);
      await mkdir(folder, { recursive: true });
      const plainPath = join(folder, snapshotIdSchema.parse(id));
      const path = (await exists(plainPath)) ? `${plainPath}@${randomBytes(4).toString('hex')}` : plainPath;
      await mkdir(path, { mode: 0o750 });
      try {
        await this.#marks.sign(path);
      } catch (error) {
        await clearInPool(this.#volumes.pool(pool), path);
        throw error;
      }
      for (const volume of volumes)
        if (volume.pool === pool) await mkdir(join(path, volumeUidSchema.parse(volume.uid)));
      for (const directory of [folder, dirname(folder)]) await syncDirectory(directory);
      places.push({ id, pool, path });
    }
    const parts = volumes.map(({ uid, name, pool }) => ({ uid, name, pool }));
    const attempt = randomBytes(8).toString('hex');
    const record: SnapshotRecord = { format: 1, id, attempt, parts, state: 'partial', copiedBytes: 0 };
    await writeRecords(places, record);
    return { places, record };
  }

  /** Makes the received images read-only, and records the snapshot as whole. */
  async #seal(places: readonly SnapshotDirectory[], record: SnapshotRecord): Promise<void> {
    if (record.state === 'whole') return;
    // Record first that all data has arrived. A receiver cannot write to a sealed image, so after a crash the sealing
    // must continue without the receiver.
    await writeRecords(places, { ...record, state: 'received' });
    for (const part of record.parts) {
      const { driver, directory } = this.#image(places, part);
      if (!(await isLayer(directory)) && !(await exists(join(directory, FOLDER_FILE)))) await driver.seal(directory);
    }
    await writeRecords(places, { ...record, state: 'whole' });
  }

  async #drop(id: string): Promise<void> {
    for (const { pool, path } of await this.#ownDirectories(id)) await this.erase(pool, path);
  }

  #image(
    places: readonly SnapshotDirectory[],
    { uid, pool }: Pick<HostVolume, 'uid' | 'pool'>,
  ): Omit<PooledImage, 'folder'> {
    const place = places.find((one) => one.pool === pool);
    if (place === undefined) throw new DriverFailure('VolumeMissing', `the snapshot of ${uid} is gone`, true);
    return { directory: join(place.path, uid), driver: this.#volumes.snapshotDriver(pool) };
  }

  /** Finds this host's directories and record of a snapshot. Rejects if a pool of `volumes` cannot be read. */
  async #find(id: string, volumes: readonly HostVolume[] = []): Promise<FoundSnapshot> {
    return await mergeRecords(this.#volumes.reads, await this.#ownDirectories(id, volumes));
  }

  async #ownDirectories(id: string, volumes: readonly HostVolume[] = []): Promise<SnapshotDirectory[]> {
    const places = await this.#listDirectories((pool, error) => {
      if (poolsOf(volumes).has(pool)) throw error;
    });
    const own: SnapshotDirectory[] = [];
    for (const place of places) if (place.id === id && (await this.#isOwn(place))) own.push(place);
    return own;
  }

  #isOwn({ pool, path }: SnapshotDirectory): Promise<boolean> {
    return this.#volumes.reads.run(pool, () => this.#marks.isOwn(path));
  }

  /**
   * Lists the snapshot directories in all readable pools. Other pools go to `onFailed`, and the volume driver reports
   * them.
   */
  async #listDirectories(onFailed?: (pool: string, error: unknown) => void): Promise<SnapshotDirectory[]> {
    const placesIn = async ({ name: pool, path }: Pool): Promise<SnapshotDirectory[]> => {
      try {
        const names = await this.#volumes.reads.run(pool, () => namesIn(join(path, SNAPSHOTS_FOLDER)));
        const places = names.flatMap((name) => {
          const id = DIRECTORY_NAME.exec(name)?.[1];
          return id === undefined ? [] : [{ id, pool, path: join(path, SNAPSHOTS_FOLDER, name) }];
        });
        this.#lastSeen.set(
          pool,
          places.map(({ id }) => id),
        );
        return places;
      } catch (error) {
        onFailed?.(pool, error);
        return [];
      }
    };
    return (await Promise.all(this.#volumes.pools.map(placesIn))).flat();
  }
}

function poolsOf(volumes: readonly Pick<HostVolume, 'pool'>[]): Set<string> {
  return new Set(volumes.map(({ pool }) => pool));
}

function hasViews(record: SnapshotRecord | undefined): boolean {
  return record?.state === 'view' || record?.state === 'released';
}

/**
 * Whether a directory has a layer, an image or a folder. The layer is checked first, because it may turn into the image
 * meanwhile.
 */
async function hasImage(directory: string): Promise<boolean> {
  return (
    (await isLayer(directory)) ||
    (await exists(join(directory, IMAGE_FILE))) ||
    (await exists(join(directory, FOLDER_FILE)))
  );
}

/** Returns the directories of the volumes in a snapshot's directory. */
async function partsIn(path: string): Promise<string[]> {
  return (await namesIn(path)).filter((name) => volumeUidSchema.safeParse(name).success).map((uid) => join(path, uid));
}

async function writeRecords(places: readonly SnapshotDirectory[], record: SnapshotRecord): Promise<void> {
  for (const { path } of places) await writeRecord(path, record);
}

/** Merges the records of one snapshot from all its pools. Its state is that of the pool that is furthest behind. */
async function mergeRecords(reads: PoolReads, places: readonly SnapshotDirectory[]): Promise<FoundSnapshot> {
  const records = new Map<string, { record: SnapshotRecord; path: string }>();
  for (const { pool, path } of places) {
    const record = await reads.run(pool, () => readRecord(path));
    if (record !== undefined) records.set(pool, { record, path });
  }
  // Start with the first pool's record, if there is one.
  let [{ record } = { record: undefined }] = records.values();
  for (const { uid, pool } of record?.parts ?? []) {
    const other = records.get(pool);
    if (other === undefined || other.record.attempt !== record?.attempt) return { places, record: undefined };
    const { state } = other.record;
    // Take this pool's record if it is unfinished or released, or if the result so far is `whole`, the most advanced
    // state.
    if (state === 'partial' || state === 'released' || record.state === 'whole') record = other.record;
    // The record says that the image is there. If it is not, somebody has deleted it by hand.
    if (
      (state === 'received' || state === 'whole') &&
      !(await reads.run(pool, () => hasImage(join(other.path, uid))))
    ) {
      return { places, record: undefined };
    }
  }
  return { places, record };
}
