/**
 * The datasets of a pool on ZFS, and how n3x gets rid of removed ones. ROOT is the pool's dataset, and NAME is a
 * device's name.
 *
 * An image is the volume `ROOT/NAME`. A snapshot is `ROOT/VOLUME@NAME`, on whichever volume has it now. Once it was
 * opened, it also has the read-only volume `ROOT/NAME`, which is its device.
 *
 * ZFS destroys no volume that has snapshots, and no snapshot that has clones. So n3x lets a clone inherit the snapshots
 * of a removed volume (zfs-promote(8)), and then destroys the volume. A removed snapshot is destroyed by ZFS together
 * with its last clone. It stays only while at least two volumes still descend from it.
 */
import { DEVICE_NAME, type DeviceSize } from './device-store.ts';

/** The property of a volume that waits to be destroyed. */
export const REMOVED_PROPERTY = 'n3x:removed';
/** The columns of `zfs list` for {@link parseDatasets}. */
export const COLUMNS = `name,origin,createtxg,volsize,logicalreferenced,defer_destroy,readonly,${REMOVED_PROPERTY}`;

/** A volume of n3x, or any snapshot of one. */
export interface Dataset extends DeviceSize {
  /** Its whole name in ZFS. */
  readonly path: string;
  /** The last part of its name. */
  readonly name: string;
  /** The path of the volume itself, or of a snapshot's volume. */
  readonly volume: string;
  readonly isSnapshot: boolean;
  /** The path of the snapshot that a volume was cloned from. */
  readonly origin: string | undefined;
  /** Whether n3x has removed it, and ZFS has yet to destroy it. */
  readonly isRemoved: boolean;
  readonly isWritable: boolean;
}

/**
 * Parses the output of `zfs list -H -p`, and sorts it from old to new by `createtxg`. Keeps only n3x's volumes and
 * their snapshots.
 */
export function parseDatasets(text: string, root: string): Dataset[] {
  const rows = text.split('\n').map((line) => line.split('\t'));
  return rows
    .sort((one, other) => Number(one[2] ?? 0) - Number(other[2] ?? 0))
    .flatMap(([path = '', origin, , bytes, usedBytes, isDeferred, isReadOnly, isMarked]) => {
      const [volume = '', snapshot] = path.split('@');
      const name = volume.slice(root.length + 1);
      if (!volume.startsWith(`${root}/`) || !DEVICE_NAME.test(name)) return [];
      return {
        path,
        volume,
        name: snapshot ?? name,
        isSnapshot: snapshot !== undefined,
        origin: origin === '-' ? undefined : origin,
        bytes: Number(bytes),
        usedBytes: Number(usedBytes),
        // A volume is removed if it has n3x's property. Snapshots inherit that property, so a snapshot is removed only
        // if its destruction is deferred.
        isRemoved: snapshot === undefined ? isMarked === 'yes' : isDeferred === 'on',
        isWritable: snapshot === undefined && isReadOnly === 'off',
      };
    });
}

/** The sizes of the devices that are not removed, by name. */
export function sizesOf(all: readonly Dataset[]): Map<string, DeviceSize> {
  const sizes = new Map<string, DeviceSize>();
  for (const { name, bytes, usedBytes, isSnapshot } of all) {
    // A snapshot and its read-only volume have the same name. The snapshot's size wins.
    if (isSnapshot || !sizes.has(name)) sizes.set(name, { bytes, usedBytes });
  }
  for (const { name, isRemoved } of all) if (isRemoved) sizes.delete(name);
  return sizes;
}

/** Returns the dataset with a device's data: its snapshot, or else its volume. Undefined if the device is removed. */
export function findDevice(all: readonly Dataset[], name: string): Dataset | undefined {
  const named = all.filter((one) => one.name === name);
  if (named.some(({ isRemoved }) => isRemoved)) return undefined;
  return named.find(({ isSnapshot }) => isSnapshot) ?? named[0];
}

/**
 * Returns the removed snapshots that no volume of n3x descends from. They still exist because of a ZFS hold or a clone
 * that n3x did not make.
 */
export function keptSnapshots(all: readonly Dataset[]): Dataset[] {
  const origins = new Set(all.map(({ origin }) => origin));
  return all.filter(({ isSnapshot, isRemoved, path }) => isSnapshot && isRemoved && !origins.has(path));
}

/** A snapshot and all that it descends from, newest first. */
export function lineage(all: readonly Dataset[], path: string): Dataset[] {
  const ancestors: Dataset[] = [];
  for (let next: string | undefined = path; next !== undefined && ancestors.length < all.length;) {
    const volume: string | undefined = next.split('@')[0];
    const snapshots = all.filter((one) => one.isSnapshot && one.volume === volume);
    const at = snapshots.findIndex((one) => one.path === next);
    if (at < 0) break;
    ancestors.push(...snapshots.slice(0, at + 1).reverse());
    next = all.find((one) => one.path === volume)?.origin;
  }
  return ancestors;
}

/**
 * One step towards destroying a removed volume. `view` clones a snapshot into a read-only volume, which can then be
 * promoted. `drop` destroys a snapshot once it has no clones.
 */
export interface Step {
  readonly action: 'destroy' | 'promote' | 'view' | 'drop';
  readonly dataset: Dataset;
}

/** Returns the next step for a removed volume. Undefined when a ZFS hold or a foreign clone keeps the volume alive. */
export function nextStep(all: readonly Dataset[], volume: Dataset): Step | undefined {
  const newest = all.findLast((one) => one.isSnapshot && one.volume === volume.path);
  if (newest === undefined) return { action: 'destroy', dataset: volume };
  const clones = all.filter(({ origin }) => origin === newest.path);
  const liveClone = clones.find(({ isRemoved }) => !isRemoved);
  if (liveClone !== undefined) return { action: 'promote', dataset: liveClone };
  // Removed clones are destroyed first. They must not be promoted, or two volumes would hand the same snapshots back
  // and forth.
  const [removed] = clones;
  if (removed !== undefined) return nextStep(all, removed);
  if (newest.isRemoved) return undefined;
  // A snapshot of n3x gets a clone, which can inherit it. A snapshot that n3x has not named is destroyed with its
  // volume.
  return { action: DEVICE_NAME.test(newest.name) ? 'view' : 'drop', dataset: newest };
}
