/**
 * A disk with a cache that a power cut empties. It is a file on an ext4, behind a loop device that writes into the page cache.
 * When that ext4 shuts down, the disk keeps only what it was asked to flush. It needs root.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { tool } from '../../compliance/pools/loop-disk.ts';
import { until } from '../until.ts';

const UNMOUNT_MS = 120_000;

/** The disk of one pool. */
export class LossyDisk {
  /** Where its file system is mounted. */
  readonly path: string;
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
    this.path = join(directory, 'pool');
  }

  static async create(directory: string, type: string): Promise<LossyDisk> {
    const disk = new LossyDisk(directory);
    await mkdir(disk.path, { recursive: true });
    await disk.#sh(`truncate -s 3G platter.img; mkfs.ext4 -q platter.img; mkdir platter; mount -o loop platter.img platter
      truncate -s 2G platter/disk; mkfs.${type} -q platter/disk; sync platter/disk; mount -o loop platter/disk pool`);
    return disk;
  }

  /** From now on it stores nothing, and it forgets what it has not flushed. */
  async cutPower(): Promise<void> {
    await this.#sh('xfs_io -x -c shutdown platter');
  }

  /** It fails every write until the next {@link powerOn}, and still reads. */
  async refuseWrites(): Promise<void> {
    await this.#sh('chattr +i platter/disk');
  }

  /** Mounts it again, once nothing uses it. */
  async powerOn(): Promise<void> {
    await this.release();
    await this.#sh('mount -o loop platter.img platter; chattr -i platter/disk; mount -o loop platter/disk pool');
  }

  /** Unmounts it, once nothing uses it. */
  async release(): Promise<void> {
    for (const name of ['pool', 'platter']) {
      const script = `! grep -q " $PWD/${name} " /proc/mounts || umount ${join(this.#directory, name)}`;
      await until(`${name} is unmounted`, UNMOUNT_MS, () => this.#sh(script).then(() => true));
    }
  }

  #sh(script: string): Promise<string> {
    return tool('sh', '-ec', `cd "$0"; ${script}`, this.#directory);
  }
}
