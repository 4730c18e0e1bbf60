/** What a view needs of a volume, which is a file or the device of a mirror. */
import { join } from 'node:path';
import { LENT_FILE } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { FoundVolume } from '../volumes/volume-store.ts';
import type { MirrorSource } from './mirror-source.ts';

/** A volume that a running guest may have as a drive. */
export interface DriveSource {
  readonly uid: string;
  readonly image: string;
  readonly bytes: number;
  readonly usedBytes: number;
  /** The directory of its file. A device has none. */
  readonly directory?: string;
  /** A free name in its pool that QEMU's user can reach. */
  readonly lent: string;
  /** Copies it while the guest writes, and leaves the copy unsealed. */
  clone(to: PooledImage): Promise<void>;
}

/** A volume of a directory pool. */
export function fileSource({ uid, image, bytes, usedBytes, directory }: FoundVolume): DriveSource {
  return {
    uid,
    image,
    bytes,
    usedBytes,
    directory,
    lent: join(directory, `.view${LENT_FILE}`),
    clone: (to) => to.driver.clone({ from: directory, to: to.directory, isInUse: true }),
  };
}

/** Nobody knows how much data a device has, so all of it counts as used. */
export async function deviceSource(mirror: MirrorSource): Promise<DriveSource> {
  const { volume, image, lent } = mirror;
  const bytes = await mirror.bytes();
  return { uid: volume.uid, image, bytes, usedBytes: bytes, lent, clone: (to) => mirror.clone(to) };
}
