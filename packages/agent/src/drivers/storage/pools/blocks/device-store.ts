/**
 * Defines a store: the backend (LVM or ZFS) that creates and removes the block devices of a pool. It knows devices by
 * name, and knows nothing of directories.
 */
import type { PoolHealth } from '@n3x/core/model/volume/pool';
import type { DriverFailure } from '../../../../base/failure.ts';
import type { ByteRange } from '../pool-driver.ts';

/** The names of n3x's devices. nix/n3x-pools.rules and the filter of LVM recognise them too. */
export const DEVICE_NAME = /^n3x_[0-9a-f]{16}$/;

/** The name of an existing device, and a name that was never used. */
export interface DevicePair {
  readonly from: string;
  readonly to: string;
}

/** The size of a device, and the space that it takes. */
export interface DeviceSize {
  readonly bytes: number;
  readonly usedBytes: number;
}

/** How a device differs from a base. Outside of these ranges, both have the same bytes. */
export interface DeviceChanges {
  /** Either may have data here. */
  readonly written: readonly ByteRange[];
  /**
   * Holes of the device. The base may have had them too: ZFS also reports holes that were never written, which may be
   * terabytes.
   */
  readonly holes: readonly ByteRange[];
  /** Holes of the base, which the device may have too. This is empty if the base is an ancestor of the device. */
  readonly baseHoles: readonly ByteRange[];
}

/** The free space and the condition of a store. */
export interface StoreState {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** The size of every device must be a multiple of `bytes`. `wayOut` tells the user how to make this unit smaller. */
  readonly unit?: { readonly bytes: number; readonly wayOut: string };
  /**
   * Why the store must not get more devices, whatever its free space. With the reason `PoolFailed`, it needs a repair.
   */
  readonly refusal?: DriverFailure;
  /**
   * Set while the store's file system is not mounted: its mount point, and the failure to report for a pool below that
   * path.
   */
  readonly unmounted?: { readonly path: string; readonly failure: DriverFailure };
}

/** Creates and removes block devices. `PoolDriver` describes the methods. */
export interface DeviceStore {
  /** Its type, for display. */
  readonly backend: string;
  /** The name by which LVM or ZFS knows the store: `GROUP/POOL`, or a dataset. */
  readonly place: string;
  /** Assumed time of one snapshot, in ms. */
  readonly snapshotMs: number;
  /**
   * Rejects with `PoolMissing` when the store is absent or locked. While it is absent, other methods reject likewise
   * instead of reporting a device as missing.
   */
  state(): Promise<StoreState>;
  /** What is wrong with a store that works. */
  health(): Promise<PoolHealth>;
  /** Where a device is while it is active. */
  path(name: string): string;
  /**
   * The sizes of the devices, by name. During a change some may be missing from the list, but `wanted` is listed if it
   * exists.
   */
  sizes(wanted?: string): Promise<ReadonlyMap<string, DeviceSize>>;
  create(name: string, bytes: number): Promise<void>;
  snapshot(pairs: readonly DevicePair[]): Promise<void>;
  clone(pair: DevicePair): Promise<void>;
  /** Turns a writable device into a read-only snapshot. */
  seal(name: string): Promise<void>;
  /** Whether the device is a snapshot, or was sealed. */
  isSealed(name: string): Promise<boolean>;
  /** Makes the device appear at its path, maybe a moment later. */
  activate(name: string): Promise<void>;
  grow(name: string, bytes: number): Promise<void>;
  /** Succeeds when the device does not exist. */
  remove(name: string): Promise<void>;
  /**
   * Returns the ranges that may hold data, by scanning the whole device. Undefined when the store cannot tell. Ranges
   * may reach beyond the end of the device.
   */
  data(name: string, signal?: AbortSignal): Promise<readonly ByteRange[] | undefined>;
  /** Returns how the device differs from `base`, without reading unchanged data. Otherwise like {@link data}. */
  changes(base: string, name: string, signal?: AbortSignal): Promise<DeviceChanges | undefined>;
}
