/**
 * A pool whose images are block devices in a store (LVM or ZFS). The directory of an image has a record, which is a
 * file that names its device, and a link to the device. `PoolDriver` describes the public methods.
 */

import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PoolAbilities, PoolHealth } from '@n3x/core/model/volume/pool';
import { syncDirectory } from '../../../../base/atomic-file.ts';
import { lstat, open, readlink, registerDisk, rename, rm, symlink } from '../../../../base/disk.ts';
import { DriverFailure, failedOutcome } from '../../../../base/failure.ts';
import { exists, unlessMissing } from '../../../../base/files.ts';
import { joinRanges } from '../extents.ts';
import { type ByteRange, IMAGE_FILE, type ImagePair, type PoolDriver, type PoolRoom } from '../pool-driver.ts';
import { MARK_FILE } from '../pool-marks.ts';
import { MAP_FILE, readMap, writeMap } from './data-map.ts';
import { newDeviceName, RECORD_FILE, readRecord, writeRecord } from './device-record.ts';
import type { DeviceSize, DeviceStore, StoreState } from './device-store.ts';
import { intersect, subtract, unite } from './range-list.ts';
import { unrecordedDevices } from './unrecorded-devices.ts';

const MIB = 1_048_576;
/** The share of a pool that is left to running guests. Their writes fail when the pool is full. */
const RESERVED_FRACTION = 0.05;
/** How long, in ms, the cached list of all device sizes is valid. The host asks for each volume in turn. */
const SIZES_CACHE_MS = 5_000;
/**
 * How long, in ms, polls use the cached state of the store. While the pool has volumes, the poll of its free space
 * refreshes it sooner.
 */
const STATE_CACHE_MS = 15_000;
/** How long udev may take to make the link of a device, and how often n3xd looks, in ms. */
const APPEAR_MS = 120_000;
const POLL_MS = 20;
/** Time in ms until the next search for devices without a record, after a search has found none. */
const SEARCH_INTERVAL_MS = 600_000;

/** A pool whose images are block devices. */
export class DevicePool implements PoolDriver {
  readonly #store: DeviceStore;
  readonly #path: string;
  #cachedSizes: { readonly all: Promise<ReadonlyMap<string, DeviceSize>>; until: number } | undefined;
  #nextSearchMs = 0;
  #cachedState: { readonly state: Promise<StoreState>; readonly until: number } | undefined;

  /** `path` is the directory of the pool. */
  constructor(store: DeviceStore, path: string) {
    this.#store = store;
    this.#path = path;
    // The directory of the devices is registered as a disk that may hang, because a flush never returns while the pool
    // is suspended.
    registerDisk(dirname(store.path(newDeviceName())));
  }

  async verify(): Promise<void> {
    const recent = await this.#recentState().catch(() => undefined);
    // A cached failure is not trusted, so that a repair shows at the next poll.
    const { refusal } =
      recent === undefined || recent.refusal?.reason === 'PoolFailed' ? await this.#readState() : recent;
    if (refusal?.reason === 'PoolFailed') throw refusal;
    if (await exists(this.#path)) return;
    throw new DriverFailure(
      'PoolMissing',
      `the directory ${this.#path} is missing: mount its disk, or create it`,
      true,
    );
  }

  async abilities(): Promise<PoolAbilities> {
    const { backend } = this.#store;
    try {
      const { refusal } = await this.#readState();
      // A full pool keeps its abilities.
      if (refusal !== undefined && refusal.reason !== 'DiskFull') throw refusal;
      return { backend, snapshots: 'instant', changes: true };
    } catch (error) {
      const note = (error instanceof Error ? error.message : String(error)).slice(0, 256);
      return { backend, snapshots: 'none', changes: false, note };
    }
  }

  async room(): Promise<PoolRoom> {
    const { sizeBytes, freeBytes, refusal } = await this.#readState();
    const usable = Math.max(0, Math.floor(freeBytes - sizeBytes * RESERVED_FRACTION));
    return { sizeBytes, freeBytes: usable, keptBytes: freeBytes - usable, ...(refusal && { refusal }) };
  }

  async health(): Promise<PoolHealth> {
    const { refusal } = await this.#recentState();
    const health = { ...(await this.#store.health()), ...(refusal && { refusal: refusal.message }) };
    // `keptSpace` describes space that no volume or snapshot accounts for. If the store reports none, search for
    // devices without a record.
    if (health.keptSpace !== undefined || performance.now() < this.#nextSearchMs) return health;
    const keptSpace = await unrecordedDevices(this.#store, this.#path).catch((error: unknown) => {
      // A damaged record is ignored here, because its volume reports the failure.
      if (!(error instanceof DriverFailure)) throw error;
    });
    if (keptSpace !== undefined) return { ...health, keptSpace };
    this.#nextSearchMs = performance.now() + SEARCH_INTERVAL_MS;
    return health;
  }

  create(directory: string, bytes: number): Promise<void> {
    return this.#changing(async () => {
      await this.#remove(directory);
      await this.#assertRoom(bytes);
      const name = await this.#reserveName(directory);
      await this.#store.create(name, bytes);
      await this.#waitAndLink(directory, name);
    });
  }

  snapshot(pairs: readonly ImagePair[]): Promise<void> {
    return this.#changing(async () => {
      // Images left by an earlier attempt are from a different point in time.
      for (const { to } of pairs) await this.#remove(to);
      await this.#assertRoom();
      const devices = [];
      for (const { from, to } of pairs) {
        devices.push({ from: await this.#flushDevice(from), to: await this.#reserveName(to), directory: to });
      }
      await this.#store.snapshot(devices);
      for (const { directory, to } of devices) await this.#link(directory, to);
    });
  }

  snapshotMs(): Promise<number> {
    return Promise.resolve(this.#store.snapshotMs);
  }

  clone({ from, to }: ImagePair): Promise<void> {
    return this.#changing(async () => {
      await this.#remove(to);
      await this.#assertRoom();
      const pair = { from: await this.#flushDevice(from), to: await this.#reserveName(to) };
      await this.#store.clone(pair);
      await this.#waitAndLink(to, pair.to);
    });
  }

  seal(directory: string): Promise<void> {
    return this.#changing(async () => this.#store.seal(await this.#flushDevice(directory)));
  }

  open(directory: string): Promise<string> {
    return this.#changing(async () => {
      const name = await this.#requireName(directory);
      if (!(await this.#isActive(name))) {
        // Rejects if the store's encryption key is not loaded. The device would never appear then.
        await this.#readState();
        await this.#store.activate(name);
      }
      await this.#waitAndLink(directory, name);
      return join(directory, IMAGE_FILE);
    });
  }

  async size(directory: string): Promise<DeviceSize | undefined> {
    const name = await this.#nameIn(directory);
    if (name === undefined) return undefined;
    // Rejects if the encryption key is not loaded. ZFS would list the volumes even then.
    await this.#recentState();
    const cached =
      this.#cachedSizes !== undefined && performance.now() < this.#cachedSizes.until
        ? this.#cachedSizes.all
        : undefined;
    // Only a new list proves that a device does not exist.
    return (await cached)?.get(name) ?? (await this.#listSizes(name)).get(name);
  }

  grow(directory: string, bytes: number): Promise<void> {
    return this.#changing(async () => {
      const name = await this.#requireName(directory);
      if ((await this.#measure(name)).bytes >= bytes) return;
      await this.#assertRoom(bytes);
      await this.#store.grow(name, bytes);
    });
  }

  remove(directory: string): Promise<void> {
    return this.#changing(() => this.#remove(directory));
  }

  async data(directory: string, signal?: AbortSignal): Promise<readonly ByteRange[]> {
    const name = await this.#flushDevice(directory);
    const { bytes } = await this.#measure(name);
    const fromMap = await readMap(directory, name);
    if (fromMap !== undefined) return fromMap;
    const isSealed = await this.#store.isSealed(name);
    const found = await this.#store.data(name, signal).catch((error: unknown) => {
      // ZFS needs a snapshot to list the data. If the pool is too full for one, the whole device counts as data, so
      // that the volume can still move away.
      if (!(error instanceof DriverFailure && error.reason === 'DiskFull')) throw error;
    });
    if (found === undefined) return [{ offset: 0, length: bytes }];
    const ranges = joinRanges(found, bytes);
    if (isSealed) await writeMap(directory, name, ranges);
    return ranges;
  }

  async changes(base: string, directory: string, signal?: AbortSignal): Promise<readonly ByteRange[] | undefined> {
    const baseRecord = await readRecord(base);
    if (baseRecord?.backend !== this.#store.backend || baseRecord.place !== this.#store.place) return undefined;
    const name = await this.#flushDevice(directory);
    const { bytes, usedBytes } = await this.#measure(name);
    const isSealed = await this.#store.isSealed(name);
    const found = await this.#store.changes(baseRecord.name, name, signal);
    if (found === undefined) return undefined;
    const written = joinRanges(found.written, bytes);
    const holes = joinRanges(found.holes, bytes);
    const baseHoles = joinRanges(found.baseHoles, bytes);
    // The store also reports holes that may be unchanged. A data map (data-map.ts) rules those out, which matters
    // because callers check every byte of the result. A missing map is built only if those holes are larger than the
    // device's data.
    const mapOf = (image: string, device: string, reportedHoles: readonly ByteRange[]) =>
      reportedHoles.reduce((sum, { length }) => sum + length, 0) > usedBytes
        ? this.data(image, signal)
        : readMap(image, device);
    const baseData = await mapOf(base, baseRecord.name, holes);
    const currentData = await mapOf(directory, name, baseHoles);
    // Derive this snapshot's map from that of the base, which saves a scan later.
    if (isSealed && currentData === undefined && baseData !== undefined && baseHoles.length === 0) {
      await writeMap(directory, name, joinRanges(unite(subtract(baseData, holes), written), bytes));
    }
    // A hole is a change only where the other device has data. Without a map, the whole hole counts.
    return unite(written, intersect(holes, baseData ?? holes), intersect(baseHoles, currentData ?? baseHoles));
  }

  /**
   * Reads and caches the state of the store. Rejects if the pool's directory lies below the store's mount point while
   * that is not mounted.
   */
  #readState(): Promise<StoreState> {
    const state = this.#store.state().then(async (found) => {
      const { unmounted } = found;
      const isBelow = unmounted !== undefined && join(this.#path, '/').startsWith(join(unmounted.path, '/'));
      // If the pool's mark file is there, the pool has always been on the underlying file system, and a mount would
      // hide it.
      if (isBelow && !(await exists(join(this.#path, MARK_FILE)))) throw unmounted.failure;
      return found;
    });
    this.#cachedState = { state, until: performance.now() + STATE_CACHE_MS };
    return state;
  }

  #recentState(): Promise<StoreState> {
    return this.#cachedState !== undefined && performance.now() < this.#cachedState.until
      ? this.#cachedState.state
      : this.#readState();
  }

  /** Rejects unless the pool can take a new device, or a device of `bytes`. */
  async #assertRoom(bytes?: number): Promise<void> {
    const { backend, place } = this.#store;
    const { sizeBytes, freeBytes, unit, refusal } = await this.#readState();
    if (refusal !== undefined) throw refusal;
    if (freeBytes <= sizeBytes * RESERVED_FRACTION) {
      const full = `the ${backend} pool ${place} is ${Math.floor(100 - (100 * freeBytes) / sizeBytes)} % full`;
      const message = `${full}, and running guests need the rest: enlarge it, or delete snapshots or volumes`;
      throw new DriverFailure('DiskFull', message, true);
    }
    // The store would round the size up. A guest would use the added bytes, and no copy of its volume would have them.
    if (bytes !== undefined && unit !== undefined && bytes % unit.bytes !== 0) {
      const rule = `the sizes of volumes in ${place} must be multiples of ${unit.bytes / MIB} MiB`;
      const next = (Math.ceil(bytes / unit.bytes) * unit.bytes) / MIB;
      const advice = `set ${next}M with n3xctl volume grow, or ${unit.wayOut}`;
      throw new DriverFailure('Unsupported', `${rule}, and ${bytes / MIB} MiB is not: ${advice}`, true);
    }
  }

  /** Picks a new device name, and records it in the directory before the device is created. */
  async #reserveName(directory: string): Promise<string> {
    const { backend, place } = this.#store;
    const name = newDeviceName();
    await writeRecord(directory, { backend, place, name });
    return name;
  }

  async #remove(directory: string): Promise<void> {
    const name = (await readRecord(directory)) && (await this.#nameIn(directory));
    if (name !== undefined) await this.#store.remove(name);
    for (const file of [IMAGE_FILE, MAP_FILE, RECORD_FILE]) await rm(join(directory, file), { force: true });
    if (name !== undefined) await syncDirectory(directory);
  }

  /**
   * Returns the name of a directory's device, or undefined if it has no image. Rejects when the image was made under
   * another configuration of the pool.
   */
  async #nameIn(directory: string): Promise<string | undefined> {
    const { backend, place } = this.#store;
    const record = await readRecord(directory);
    if (record?.backend === backend && record.place === place) return record.name;
    if (record === undefined && (await unlessMissing(lstat(join(directory, IMAGE_FILE))))?.isFile() !== true) {
      return undefined;
    }
    const was = record === undefined ? 'a file' : `in the ${record.backend} pool ${record.place}`;
    const message = `the image in ${directory} is ${was}, but its pool is now ${backend} in ${place}: configure the pool as before`;
    throw new DriverFailure('PoolMissing', message, true);
  }

  async #requireName(directory: string): Promise<string> {
    const name = await this.#nameIn(directory);
    if (name === undefined) throw new DriverFailure('VolumeMissing', `${directory} has no image`, true);
    return name;
  }

  /** Flushes the kernel's cached writes to the directory's device, and returns the device's name. */
  async #flushDevice(directory: string): Promise<string> {
    const name = await this.#requireName(directory);
    await using device = await unlessMissing(open(this.#store.path(name), 'r'));
    await device?.sync().catch(async (error: unknown) => {
      // ZFS refuses to flush a read-only device, which has no writes anyway.
      if (!(await this.#store.isSealed(name))) throw error;
    });
    return name;
  }

  async #measure(name: string): Promise<DeviceSize> {
    const size = (await this.#listSizes(name)).get(name);
    if (size === undefined) throw new DriverFailure('VolumeMissing', `${this.#store.path(name)} is gone`, true);
    return size;
  }

  async #listSizes(wanted: string): Promise<ReadonlyMap<string, DeviceSize>> {
    const sizes = { all: this.#store.sizes(wanted), until: Number.POSITIVE_INFINITY };
    this.#cachedSizes = sizes;
    try {
      return await sizes.all;
    } finally {
      sizes.until = performance.now() + SIZES_CACHE_MS;
    }
  }

  async #isActive(name: string): Promise<boolean> {
    // The node of a device can be there a moment before the device, and a moment after it.
    await using device = await unlessMissing(open(this.#store.path(name), 'r'), 'ENXIO');
    return device !== undefined;
  }

  /** Waits for a device, and links it into its directory. */
  async #waitAndLink(directory: string, name: string): Promise<void> {
    const until = performance.now() + APPEAR_MS;
    while (!(await this.#isActive(name))) {
      if (performance.now() > until) {
        throw new DriverFailure('HostError', `${this.#store.path(name)} does not appear: check that udev runs`, true);
      }
      await sleep(POLL_MS);
    }
    await this.#link(directory, name);
  }

  async #link(directory: string, name: string): Promise<void> {
    const link = join(directory, IMAGE_FILE);
    const path = this.#store.path(name);
    if ((await unlessMissing(lstat(link)))?.isSymbolicLink() === true && (await readlink(link)) === path) return;
    const temporary = join(directory, `.${newDeviceName()}`);
    await symlink(path, temporary);
    await rename(temporary, link);
    await syncDirectory(directory);
  }

  /**
   * Runs work that may change device sizes, and then drops the cached sizes. Converts system errors to
   * `DriverFailure`s.
   */
  async #changing<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const outcome = failedOutcome(error);
      if (error instanceof DriverFailure || outcome.ok) throw error;
      throw new DriverFailure(outcome.reason === 'DiskFull' ? 'DiskFull' : 'HostError', outcome.message, true, error);
    } finally {
      this.#cachedSizes = undefined;
    }
  }
}
