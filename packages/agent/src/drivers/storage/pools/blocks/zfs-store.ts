/** Devices as sparse volumes of ZFS, below one dataset. zfs-datasets.ts describes their names and their removal. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { PoolHealth } from '@n3x/core/model/volume/pool';
import type { Exec } from '../../../../base/exec.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import { KeyedQueue } from '../../../../base/keyed-queue.ts';
import type { ByteRange } from '../pool-driver.ts';
import { runTool } from '../tool.ts';
import { zpoolDegradation } from '../zpool-health.ts';
import { newDeviceName } from './device-record.ts';
import type { DeviceChanges, DevicePair, DeviceSize, DeviceStore, StoreState } from './device-store.ts';
import {
  COLUMNS,
  type Dataset,
  findDevice,
  keptSnapshots,
  lineage,
  nextStep,
  parseDatasets,
  REMOVED_PROPERTY,
  type Step,
  sizesOf,
} from './zfs-datasets.ts';
import { changesOf, dataOf } from './zfs-ranges.ts';

/**
 * The properties of each new volume. With them, the kernel makes no devices for a guest's partitions or for snapshots,
 * and zfs-auto-snapshot leaves the volume alone.
 */
const PROPERTIES = ['volmode=dev', 'snapdev=hidden', 'com.sun:auto-snapshot=false'].flatMap((one) => ['-o', one]);
const STATE_COLUMNS = 'type,used,available,volmode,keystatus,encryptionroot,readonly,canmount,mounted,mountpoint';
/** Makes udev create the missing links of all volumes. n3x finds a volume's device only by its link. */
const RELINK = ['udevadm', 'trigger', '--action=change', '--subsystem-match=block', '--sysname-match=zd*'] as const;
/** Suffix of a temporary snapshot, which exists only while n3x reads or clones it. */
const TEMPORARY_SUFFIX = '_now';
/**
 * udev opens a device for a moment after each change, which makes it busy. So n3x tries this many times to destroy it,
 * with a pause of this many ms.
 */
const DESTROY_TRIES = 10;
const DESTROY_WAIT_MS = 500;
/**
 * The list of datasets is cached for this many ms, or until n3x changes something. Making one replica needs the list a
 * dozen times.
 */
const LIST_CACHE_MS = 2_000;

/** Serialises the changes below each dataset, because a promotion renames snapshots. */
const changeQueue = new KeyedQueue();

/** Devices as volumes of ZFS. */
export class ZfsStore implements DeviceStore {
  readonly backend = 'zfs';
  readonly snapshotMs = 300;
  readonly place: string;
  readonly #exec: Exec;
  /** The snapshots that each running read needs under their present names. */
  readonly #reads = new Set<readonly Dataset[]>();
  #cachedList: { readonly all: readonly Dataset[]; readonly untilMs: number } | undefined;
  /** Counts completed changes. A list is not cached if a change completed while it was being read. */
  #changeCount = 0;

  /** `place` is the dataset that holds the volumes. */
  constructor(place: string, exec: Exec) {
    this.place = place;
    this.#exec = exec;
  }

  async state(): Promise<StoreState> {
    const { place } = this;
    const values = (await this.#list('-o', STATE_COLUMNS)).trim().split('\t');
    const [type, used, free, volMode, keyStatus, keyRoot, readOnly, canMount, mounted, mountPoint = ''] = values;
    if (type !== 'filesystem') {
      throw new DriverFailure('PoolMissing', `${place} is a ${type}: set dataset to a ZFS file system`, true);
    }
    if (keyStatus === 'unavailable') {
      const message = `the key of the dataset ${place} is not loaded: run zfs load-key ${keyRoot}, and then zfs mount -a`;
      throw new DriverFailure('PoolMissing', message, true);
    }
    const isUnmounted = mounted === 'no' && canMount !== 'off' && mountPoint.startsWith('/');
    const notMounted = `the dataset ${place} is not mounted at ${mountPoint}: run zfs mount ${place}`;
    const room = {
      sizeBytes: Number(used) + Number(free),
      freeBytes: Number(free),
      ...(isUnmounted && {
        unmounted: { path: mountPoint, failure: new DriverFailure('PoolMissing', notMounted, true) },
      }),
    };
    if (readOnly === 'on') {
      const message = `the dataset ${place} is read-only: run zfs set readonly=off ${place}, or import its pool for writing`;
      return { ...room, refusal: new DriverFailure('PoolFailed', message, true) };
    }
    if (volMode === 'dev') return room;
    // The dataset itself needs `volmode=dev`: ZFS first makes a device in the inherited mode, and replaces it only a
    // moment after `zfs create` or `zfs clone` has ended. n3x does not set the dataset's mode, because that would also
    // change the other volumes in it.
    const message = `the dataset ${place} has volmode=${volMode}, and n3x needs dev to hide the partitions of guests: run zfs set volmode=dev ${place}`;
    return { ...room, refusal: new DriverFailure('Unsupported', message, true) };
  }

  async health(): Promise<PoolHealth> {
    const degraded = await zpoolDegradation(this.#exec, this.place);
    const keptSpace = await this.#keptSpace();
    return { ...(degraded && { degraded }), ...(keptSpace && { keptSpace }) };
  }

  /**
   * Destroys what it can of the removed datasets. Returns a message if a ZFS hold or a foreign clone still keeps
   * deleted data.
   */
  async #keptSpace(): Promise<string | undefined> {
    if (!(await this.#datasets()).some(({ isRemoved }) => isRemoved)) return undefined;
    // Releasing a hold destroys its removed snapshot, but not the removed volume. Nothing else would clean that up.
    await changeQueue.run(this.place, () => this.#collectGarbage());
    const [oldest] = keptSnapshots(await this.#datasets());
    if (oldest === undefined) return undefined;
    const [, tag] = (await runTool(this.#exec, ['zfs', 'holds', '-H', oldest.path])).split('\t');
    const cause = tag === undefined ? 'a clone' : `the hold ${tag}`;
    const advice = tag === undefined ? 'destroy or promote the clone' : 'run zfs release';
    return `${cause} on ${oldest.path} keeps deleted data: ${advice}, and keep other tools off ${this.place}`;
  }

  path(name: string): string {
    return `/dev/zvol/${this.place}/${name}`;
  }

  async sizes(wanted?: string): Promise<ReadonlyMap<string, DeviceSize>> {
    // Try without the queue first. Each change waits for the disks, so a queued poll would make a busy pool count as
    // failed.
    const sizes = sizesOf(await this.#datasets());
    if (wanted === undefined || sizes.has(wanted)) return sizes;
    // A list misses a snapshot that a promotion renames meanwhile.
    this.#forgetList();
    return await this.#inQueue(async (all) => sizesOf(all));
  }

  create(name: string, bytes: number): Promise<void> {
    return this.#zfs('create', '-s', '-b', '16k', '-V', String(bytes), ...PROPERTIES, `${this.place}/${name}`);
  }

  snapshot(pairs: readonly DevicePair[]): Promise<void> {
    return this.#inQueue(async (all) => {
      const paths = [];
      for (const { from, to } of pairs) paths.push(`${await this.#ensureVolume(all, from)}@${to}`);
      // One call takes them at one moment.
      if (paths.length > 0) await this.#zfs('snapshot', ...paths);
    });
  }

  clone({ from, to }: DevicePair): Promise<void> {
    return this.#inQueue(async (all) => {
      const source = this.#requireDevice(all, from);
      const origin = source.isSnapshot ? source.path : await this.#temporarySnapshot(source);
      await this.#zfs('clone', ...PROPERTIES, origin, `${this.place}/${to}`);
      if (!source.isSnapshot) await this.#zfs('destroy', '-d', origin);
    });
  }

  seal(name: string): Promise<void> {
    return this.#inQueue(async (all) => {
      if (!this.#requireDevice(all, name).isSnapshot) await this.#zfs('snapshot', `${this.place}/${name}@${name}`);
      const volume = all.find((one) => one.name === name && one.isWritable);
      if (volume !== undefined) await this.#zfs('set', 'readonly=on', volume.path);
    });
  }

  isSealed(name: string): Promise<boolean> {
    return this.#inQueue(async (all) => this.#requireDevice(all, name).isSnapshot);
  }

  async activate(name: string): Promise<void> {
    const hadVolume = await this.#inQueue(async (all) => {
      const path = await this.#ensureVolume(all, name);
      return all.some((one) => one.path === path);
    });
    // udev makes no link when it cannot open a device, as during the import of a pool. It does not try again.
    if (hadVolume) await runTool(this.#exec, RELINK);
  }

  grow(name: string, bytes: number): Promise<void> {
    return this.#zfs('set', `volsize=${bytes}`, `${this.place}/${name}`);
  }

  remove(name: string): Promise<void> {
    return changeQueue.run(this.place, async () => {
      // The caller then deletes the device's record, so a device that a cached list misses would stay for good.
      this.#forgetList();
      const named = (await this.#datasets()).filter((one) => one.name === name && !one.isRemoved);
      const [snapshot, volume] = [true, false].map((is) => named.find(({ isSnapshot }) => isSnapshot === is));
      // Remove the snapshot first, so that a crash cannot leave a live snapshot with a removed volume of the same name.
      if (snapshot !== undefined) await this.#zfs('destroy', '-d', snapshot.path);
      if (volume !== undefined) await this.#zfs('set', `${REMOVED_PROPERTY}=yes`, volume.path);
      await this.#collectGarbage(name);
    });
  }

  data(name: string, signal?: AbortSignal): Promise<readonly ByteRange[] | undefined> {
    return this.#reading(name, undefined, (deviceLineage) => dataOf(this.#exec, deviceLineage, signal));
  }

  changes(base: string, name: string, signal?: AbortSignal): Promise<DeviceChanges | undefined> {
    return this.#reading(name, base, (line, old) => changesOf(this.#exec, old, line, signal));
  }

  /** Runs a read with the lineages of a device and of a base. It may take hours, so other work goes on meanwhile. */
  async #reading<T>(
    name: string,
    base: string | undefined,
    read: (line: Dataset[], baseLineage: Dataset[]) => Promise<T>,
  ): Promise<T> {
    const { line, old, needed } = await this.#inQueue(async (before) => {
      const device = this.#requireDevice(before, name);
      const path = device.isSnapshot ? device.path : await this.#temporarySnapshot(device);
      const all = device.isSnapshot ? before : await this.#datasets();
      const baseDevice = base === undefined ? undefined : findDevice(all, base);
      const line = lineage(all, path);
      const old = baseDevice === undefined ? [] : lineage(all, baseDevice.path);
      const needed = [...line, ...old];
      this.#reads.add(needed);
      return { line, old, needed };
    });
    try {
      return await read(line, old);
    } finally {
      this.#reads.delete(needed);
      await changeQueue.run(this.place, () => this.#collectGarbage());
    }
  }

  /**
   * Destroys removed volumes and temporary snapshots, including what a crash has left. Rejects only when it fails for
   * the device `requiredName`. Any other device that fails stays marked as removed, and is tried again later.
   */
  async #collectGarbage(requiredName?: string): Promise<void> {
    const failed = new Set<string>();
    let all = await this.#datasets();
    // A volume takes at most three steps, and one more for each snapshot.
    for (let stepsLeft = 4 * all.length; stepsLeft > 0; stepsLeft -= 1) {
      const [dataset, step] = this.#nextCleanUp(all, failed) ?? [];
      if (dataset === undefined || step === undefined) return;
      try {
        await this.#performStep(step, step.dataset.name === requiredName ? DESTROY_TRIES : 1);
      } catch (error) {
        if (dataset.name === requiredName) throw error;
        failed.add(dataset.path);
      }
      all = await this.#datasets();
    }
  }

  /**
   * Returns the next dataset to clean up and the step for it. Skips failed datasets, and steps that would disturb a
   * running read.
   */
  #nextCleanUp(all: readonly Dataset[], failed: ReadonlySet<string>): [Dataset, Step] | undefined {
    const needed = [...this.#reads].flat();
    for (const dataset of all) {
      const { isSnapshot, isRemoved, name, path } = dataset;
      const isGarbage = isSnapshot
        ? !isRemoved && name.startsWith('n3x_') && name.endsWith(TEMPORARY_SUFFIX)
        : isRemoved;
      if (!isGarbage || failed.has(path)) continue;
      const step: Step | undefined = isSnapshot ? { action: 'drop', dataset } : nextStep(all, dataset);
      if (step === undefined) continue;
      // A promotion moves the snapshots of the volume that the clone came from. Other steps affect only their own
      // dataset.
      const affected = step.action === 'promote' ? step.dataset.origin?.split('@')[0] : step.dataset.path;
      if (!needed.some((one) => one.volume === affected || one.path === affected)) return [dataset, step];
    }
    return undefined;
  }

  async #performStep({ action, dataset }: Step, tries: number): Promise<void> {
    if (action === 'view') return await this.#cloneReadOnly(dataset);
    if (action === 'drop') return await this.#zfs('destroy', '-d', dataset.path);
    for (let left = tries - 1; ; left -= 1) {
      try {
        return await this.#zfs(action, dataset.path);
      } catch (error) {
        if (left === 0 || !(error instanceof DriverFailure && error.message.includes('busy'))) throw error;
        await sleep(DESTROY_WAIT_MS);
      }
    }
  }

  /** Returns the path of a device's volume. Creates the volume for a snapshot that has none. */
  async #ensureVolume(all: readonly Dataset[], name: string): Promise<string> {
    const device = this.#requireDevice(all, name);
    const path = `${this.place}/${name}`;
    if (!all.some((one) => one.path === path)) await this.#cloneReadOnly(device);
    return path;
  }

  /** Clones a snapshot into the read-only volume that serves as its device. */
  #cloneReadOnly({ path, name }: Dataset): Promise<void> {
    return this.#zfs('clone', ...PROPERTIES, '-o', 'readonly=on', path, `${this.place}/${name}`);
  }

  async #temporarySnapshot(volume: Dataset): Promise<string> {
    const path = `${volume.path}@${newDeviceName()}${TEMPORARY_SUFFIX}`;
    await this.#zfs('snapshot', path);
    return path;
  }

  #requireDevice(all: readonly Dataset[], name: string): Dataset {
    const device = findDevice(all, name);
    if (device === undefined) throw new DriverFailure('VolumeMissing', `${this.path(name)} is gone`, true);
    return device;
  }

  /** Runs `work` in the queue of changes, with the current list of datasets. */
  #inQueue<T>(work: (all: readonly Dataset[]) => Promise<T>): Promise<T> {
    return changeQueue.run(this.place, async () => work(await this.#datasets()));
  }

  async #datasets(): Promise<readonly Dataset[]> {
    if (this.#cachedList !== undefined && performance.now() < this.#cachedList.untilMs) return this.#cachedList.all;
    const changes = this.#changeCount;
    const all = parseDatasets(await this.#list('-t', 'volume,snapshot', '-d', '2', '-o', COLUMNS), this.place);
    if (changes === this.#changeCount) this.#cachedList = { all, untilMs: performance.now() + LIST_CACHE_MS };
    return all;
  }

  #forgetList(): void {
    this.#cachedList = undefined;
    this.#changeCount += 1;
  }

  #list(...options: string[]): Promise<string> {
    return runTool(this.#exec, ['zfs', 'list', '-H', '-p', ...options, this.place]).catch(async (error: unknown) => {
      throw (error instanceof DriverFailure && (await this.#whyAbsent(error))) || error;
    });
  }

  /**
   * Explains a failure of `zfs list` whose cause is an absent or suspended store. OpenZFS has one exit code for all of
   * them, so this matches the messages of its `libzfs_error_init` and `zfs_standard_error`.
   */
  async #whyAbsent({ message }: DriverFailure): Promise<DriverFailure | undefined> {
    const { place } = this;
    const [pool = place] = place.split('/');
    const missing = (text: string) => new DriverFailure('PoolMissing', text, true);
    if (/The ZFS modules (?:are not loaded|cannot be auto-loaded)/.test(message)) {
      return missing(`the kernel module of ZFS is not loaded: run modprobe zfs, and then zpool import ${pool}`);
    }
    if (message.includes('pool I/O is currently suspended')) {
      const text = `the ZFS pool ${pool} is suspended, because its disks have failed: reconnect them, and run zpool clear ${pool}`;
      return new DriverFailure('PoolFailed', text, true);
    }
    if (!message.includes(`'${place}': dataset does not exist`)) return undefined;
    const hasPool = await this.#zfs('list', '-H', '-o', 'name', pool).then(
      () => true,
      () => false,
    );
    return hasPool
      ? missing(
          `this host has no dataset ${place}: run zfs create -o volmode=dev ${place}, or correct the configuration`,
        )
      : missing(`the ZFS pool ${pool} is not imported: run zpool import ${pool}`);
  }

  async #zfs(...args: string[]): Promise<void> {
    await runTool(this.#exec, ['zfs', ...args]).finally(() => this.#forgetList());
  }
}
