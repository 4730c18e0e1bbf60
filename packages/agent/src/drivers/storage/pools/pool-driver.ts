/**
 * Defines the driver that stores the images of one pool. Every image has its own directory under the pool's path, and
 * is `volume.img` in it: a file, or a link to a block device. Callers create that directory, put their own metadata
 * files (stamps and marks) into it, and may rename it at any time. So a driver keeps what it must know about an image
 * in the directory, and never in the directory's name.
 *
 * Every method can be repeated after a crash, and its effect is durable when it resolves. It rejects with a
 * `DriverFailure`, with the reason `DiskFull` when the pool has no free space.
 */
import type { PoolAbilities, PoolHealth } from '@n3x/core/model/volume/pool';
import type { DriverFailure } from '../../../base/failure.ts';

/** Name of the image in its directory. */
export const IMAGE_FILE = 'volume.img';
/**
 * Name of a temporary link in a volume's directory. Through it, the guest's QEMU opens the empty image of a snapshot,
 * whose own directory it cannot enter.
 */
export const LENT_FILE = '.snapshot.img';

/** A range of bytes in an image. Lists of ranges are sorted, and their ranges do not overlap. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** The directory of an existing image, and the empty directory for a new one. */
export interface ImagePair {
  readonly from: string;
  readonly to: string;
  /** Asks for a copy that shares no blocks. For an image of a few MiB that must stay writable in a full pool. */
  readonly isApart?: boolean;
  /**
   * Asks to clone an image in use without blocking its writers. Blocks that they write meanwhile may hold anything in
   * the clone.
   */
  readonly isInUse?: boolean;
  /** Ends a full copy early, which then fails. */
  readonly signal?: AbortSignal;
}

/** The size of a pool, and its free space. With `refusal`, the pool accepts no new data despite that space. */
export interface PoolRoom {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** Further free space, which is kept for running guests. */
  readonly keptBytes?: number;
  readonly refusal?: DriverFailure;
}

/** Returns the bytes that are free for new data in a pool. Rejects with the pool's refusal, if it has one. */
export async function usableFreeBytes(driver: Pick<PoolDriver, 'room'>): Promise<number> {
  const { freeBytes, refusal } = await driver.room();
  if (refusal !== undefined) throw refusal;
  return freeBytes;
}

/** Stores the images of one pool. */
export interface PoolDriver {
  /** The driver for the pool's snapshots, if they are stored apart from its volumes. */
  readonly snapshots?: PoolDriver;
  /** Finds out what the pool can do. Never rejects: a pool that does not work says so in `note`. */
  abilities(): Promise<PoolAbilities>;
  /** Rejects while the storage of the images is absent, locked or damaged. Nothing may be written in the pool's directory then. */
  verify?(): Promise<void>;
  /** The size of the pool, and its free space. */
  room(): Promise<PoolRoom>;
  /** Reads the health of the storage below the pool. With a failing disk, this may take very long. */
  health(): Promise<PoolHealth>;
  /** Creates a writable image that reads as zeros. */
  create(directory: string, bytes: number): Promise<void>;
  /**
   * Takes a snapshot of each image. With `instant` snapshots, each is atomic even while a guest writes. The caller
   * pauses the guest if several must be from the same point in time. A snapshot stays when its image is removed.
   */
  snapshot(pairs: readonly ImagePair[]): Promise<void>;
  /** Estimates in ms how long {@link snapshot} would make the writers of an image wait. */
  snapshotMs(directory: string): Promise<number>;
  /** Creates a writable image with the data of a snapshot. It stays when the snapshot is removed. */
  clone(pair: ImagePair): Promise<void>;
  /** Turns a writable image into a snapshot. Nobody writes to it afterwards. */
  seal(directory: string): Promise<void>;
  /** Makes an image or a snapshot ready to be opened, also after a reboot, and returns its path. */
  open(directory: string): Promise<string>;
  /** The size of an image, and the space that it takes. Undefined when it does not exist. */
  size(directory: string): Promise<{ readonly bytes: number; readonly usedBytes: number } | undefined>;
  /** Enlarges a writable image. Never shrinks it. */
  grow(directory: string, bytes: number): Promise<void>;
  /** Frees an image or a snapshot, even if it is half made. Call it before the directory is deleted. */
  remove(directory: string): Promise<void>;
  /**
   * Returns the ranges that may hold data. Everything else reads as zeros, unless somebody writes there during the
   * call. ZFS has to read all data for this, unless the snapshot has a stored map: from an earlier call, or from a call
   * of {@link changes} with a base that had a map.
   */
  data(directory: string, signal?: AbortSignal): Promise<readonly ByteRange[]>;
  /**
   * The ranges in which an image or a snapshot may differ from the snapshot `base`. It may name too many, but never too
   * few. Undefined when the pool cannot tell. It may miss the blocks that somebody writes during the call.
   */
  changes(base: string, directory: string, signal?: AbortSignal): Promise<readonly ByteRange[] | undefined>;
}
