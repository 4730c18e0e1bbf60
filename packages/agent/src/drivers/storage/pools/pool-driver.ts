/**
 * What stores the images of one pool. Every image has its own directory under the pool's path, and is `volume.img`
 * in it: a file, or a link to a block device. Callers create that directory, put stamps and marks into it, and may rename
 * it at any time. So a driver keeps what it must know about an image in the directory, and never in the directory's name.
 *
 * Every method can be repeated after a crash, and its effect is durable when it resolves. It rejects with a
 * `DriverFailure`, with the reason `DiskFull` when the pool has no room.
 */
import type { PoolAbilities, PoolHealth } from '@n3x/core/model/volume/pool';
import type { DriverFailure } from '../../../base/failure.ts';

/** Name of the image in its directory. */
export const IMAGE_FILE = 'volume.img';
/** Name in a volume's directory under which its guest's QEMU opens the empty image of a snapshot. */
export const LENT_FILE = '.snapshot.img';

/** Bytes of an image. Lists of ranges are sorted, and their ranges do not overlap. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** The directory of an existing image, and the empty directory for a new one. */
export interface ImagePair {
  readonly from: string;
  readonly to: string;
  /** For an image of a few MiB that must stay writable in a full pool: it should share no blocks. */
  readonly isApart?: boolean;
  /** For a clone of an image in use: its writers should not wait. The blocks that they write meanwhile may get any data. */
  readonly isInUse?: boolean;
}

/** The size of a pool, and its free space. With `refusal`, it takes no new data all the same. */
export interface PoolRoom {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  readonly refusal?: DriverFailure;
}

/** The bytes that new data may take in a pool. Rejects with the reason if it takes none for another reason than its space. */
export async function bytesToFill(driver: Pick<PoolDriver, 'room'>): Promise<number> {
  const { freeBytes, refusal } = await driver.room();
  if (refusal !== undefined) throw refusal;
  return freeBytes;
}

/** What stores the images of one pool. */
export interface PoolDriver {
  /** What stores the images of its snapshots, if they are not with its volumes. */
  readonly snapshots?: PoolDriver;
  /** Finds out what the pool can do. Never rejects: a pool that does not work says so in `note`. */
  abilities(): Promise<PoolAbilities>;
  /** Rejects while the storage of the images is absent, locked or damaged. Nothing may be written in the pool's directory then. */
  verify?(): Promise<void>;
  /** The size of the pool, and its free space. */
  room(): Promise<PoolRoom>;
  /** Asks the storage below the pool for its state. It may take as long as a failing disk does. */
  health(): Promise<PoolHealth>;
  /** Creates a writable image that reads as zeros. */
  create(directory: string, bytes: number): Promise<void>;
  /**
   * Takes a snapshot of each image. With `instant` snapshots, each is one moment even while a guest writes. The caller
   * pauses the guest if several must have the same moment. A snapshot stays when its image is removed.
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
   * The ranges that may hold data. Everything else reads as zeros, unless somebody writes there during the call. ZFS reads
   * all data to tell, except for a snapshot that was asked before, or whose {@link changes} since such a one were asked.
   */
  data(directory: string, signal?: AbortSignal): Promise<readonly ByteRange[]>;
  /**
   * The ranges in which an image or a snapshot may differ from the snapshot `base`. It may name too many, but never too
   * few. Undefined when the pool cannot tell. It may miss the blocks that somebody writes during the call.
   */
  changes(base: string, directory: string, signal?: AbortSignal): Promise<readonly ByteRange[] | undefined>;
}
