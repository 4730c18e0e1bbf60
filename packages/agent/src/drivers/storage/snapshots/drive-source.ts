/**
 * Gives files and the devices of mirrors one interface as the source of a view, which is read access to a running
 * guest's volume as it was at one point in time.
 */
import { join } from 'node:path';
import { LENT_FILE } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { FoundVolume } from '../volumes/volume-data.ts';
import type { MirrorSource } from './mirror-source.ts';

/** A volume that a running guest may have as a drive. */
export interface DriveSource {
  readonly uid: string;
  readonly image: string;
  readonly bytes: number;
  readonly usedBytes: number;
  /** The directory of its file. A device has none. */
  readonly directory?: string;
  /** An unused path in its pool that QEMU's user can reach. */
  readonly lent: string;
  readonly pool: string;
  /** Whether its clone is a full copy of a file, which does not check the free space itself. */
  readonly isCopiedFile: boolean;
  /** Copies the volume while the guest writes. The copy stays writable. */
  clone(to: PooledImage, signal: AbortSignal): Promise<void>;
}

/** A volume of a directory pool. */
export function fileSource(
  { uid, image, bytes, usedBytes, directory, pool }: FoundVolume,
  isCopiedFile: boolean,
): DriveSource {
  return {
    uid,
    pool,
    isCopiedFile,
    image,
    bytes,
    usedBytes,
    directory,
    lent: join(directory, `.view${LENT_FILE}`),
    clone: (to, signal) => to.driver.clone({ from: directory, to: to.directory, isInUse: true, signal }),
  };
}

/** Adapts the device of a mirror. The amount of data on a device is unknown, so all of it counts as used. */
export async function deviceSource(mirror: MirrorSource): Promise<DriveSource> {
  const { volume, image, lent } = mirror;
  const bytes = await mirror.bytes();
  const clone: DriveSource['clone'] = (to, signal) => mirror.clone(to, signal);
  return { uid: volume.uid, pool: volume.pool, isCopiedFile: false, image, bytes, usedBytes: bytes, lent, clone };
}
