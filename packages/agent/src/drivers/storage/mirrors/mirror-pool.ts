/**
 * A mirrored pool as the other drivers see it: it reports its size and stores their snapshots, but refuses to create
 * plain volumes.
 */
import type { PoolAbilities } from '@n3x/core/model/volume/pool';
import type { Exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import type { PoolKeys } from '../../../config/pool-keys.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';
import { holeBytes } from './drbd-image.ts';
import { cephRoom } from './rbd-engine.ts';

/** The configuration of a mirrored pool. */
export type MirrorKeys = Extract<PoolKeys, { type: 'drbd' | 'rbd' }>;

const NOTE = 'its volumes are mirrored, so snapshots are full copies in its directory';

/**
 * The directory of a mirrored pool. Its free space excludes the holes in the images, because DRBD would detach an image
 * if the disk had no room to fill one.
 */
class MirrorDirectory extends DirectoryPool {
  readonly #path: string;

  constructor(path: string, exec: Exec) {
    super(path, exec);
    this.#path = path;
  }

  override async room(): ReturnType<PoolDriver['room']> {
    const { sizeBytes, freeBytes } = await super.room();
    return { sizeBytes, freeBytes: Math.max(0, freeBytes - (await holeBytes(this.#path))) };
  }
}

/** The driver of a mirrored pool. Volumes from before the pool was mirrored are plain files, and keep working. */
export class MirrorPool extends MirrorDirectory {
  readonly snapshots: PoolDriver;
  readonly #keys: MirrorKeys;
  readonly #exec: Exec;

  constructor(path: string, keys: MirrorKeys, exec: Exec) {
    super(path, exec);
    this.snapshots = new MirrorDirectory(path, exec);
    this.#keys = keys;
    this.#exec = exec;
  }

  override abilities(): Promise<PoolAbilities> {
    return Promise.resolve({ backend: this.#keys.type, snapshots: 'copy', changes: false, note: NOTE });
  }

  override room(): ReturnType<PoolDriver['room']> {
    return this.#keys.type === 'rbd' ? cephRoom(this.#exec, this.#keys) : super.room();
  }

  override create(): Promise<void> {
    const message = 'a mirrored pool takes no volumes without a mirror: choose another pool';
    return Promise.reject(new DriverFailure('Unsupported', message, false));
  }
}
