/** The target of a live copy: the image of a snapshot while the QEMU of a running guest writes it. */

import { join } from 'node:path';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { type FileHandle, link, open, rm } from '../../../base/disk.ts';
import { userOf } from '../../../base/owner.ts';
import type { DiskMirror } from '../../guests/disk-mirrors.ts';
import { announceSize } from '../../guests/guest-disks.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { LENT_FILE } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { FoundVolume } from '../volumes/volume-store.ts';

/** The volume of a running guest that is copied. */
export interface CopySource {
  readonly volume: Pick<HostVolume, 'name' | 'pool'>;
  /** The path of the volume's image or device. */
  readonly image: string;
  /** An unused path on the copy's file system that QEMU's user can reach. The copy is linked there for QEMU to open. */
  readonly lent: string;
  bytes(): Promise<number>;
  /** Returns how much more space the copy may need, given that it uses `copiedBytes` so far. */
  missingBytes(copiedBytes: number): Promise<number>;
  /** Flushes the host's cached writes to the volume. */
  sync(): Promise<void>;
}

/** Adapts a volume without a mirror to a {@link CopySource}. */
export function plainSource({ stamp, pool, image, directory, driver }: FoundVolume): CopySource {
  return {
    volume: { name: stamp.name, pool },
    image,
    lent: join(directory, LENT_FILE),
    bytes: async () => (await driver.size(directory))?.bytes ?? 0,
    missingBytes: async (copiedBytes) => Math.max(0, ((await driver.size(directory))?.usedBytes ?? 0) - copiedBytes),
    async sync() {
      await using file = await open(image, 'r');
      await file.datasync();
    },
  };
}

/** The copy of one volume. Close it in any case. */
export class CopyTarget implements DiskMirror {
  readonly name: string;
  readonly image: string;
  readonly #guest: RunningGuest;
  readonly #source: CopySource;
  readonly #to: PooledImage;
  /** The copy's image. It is open from the start, so that a sync reports every write that the disk has lost. */
  #file: FileHandle | undefined;

  constructor(guest: RunningGuest, from: CopySource, to: PooledImage) {
    this.name = from.volume.name;
    this.image = from.image;
    this.#guest = guest;
    this.#source = from;
    this.#to = to;
  }

  /**
   * Creates the image, and calls `use` with a path at which QEMU can open it. QEMU may not enter the directory of a
   * snapshot, and Node cannot send it a descriptor. So during `use`, the file has a hard link next to the volume, and
   * belongs to QEMU's user.
   */
  readonly offer = async (bytes: number, use: (path: string) => Promise<unknown>): Promise<void> => {
    const { driver, directory } = this.#to;
    await driver.create(directory, bytes);
    const path = await driver.open(directory);
    const { lent } = this.#source;
    const file = await open(path, 'r+');
    this.#file = file;
    const { uid, gid } = await file.stat();
    await rm(lent, { force: true });
    await link(path, lent);
    try {
      await file.chown((await userOf(this.#guest.pid)).uid, gid);
      await use(lent);
    } finally {
      await rm(lent, { force: true });
      await file.chown(uid, gid);
    }
  };

  /** Returns how many more bytes the copy may need in its pool. */
  async missingBytes(): Promise<number> {
    const { driver, directory } = this.#to;
    return await this.#source.missingBytes((await driver.size(directory))?.usedBytes ?? 0);
  }

  /** Writes out what the host has cached of the volume and of the copy. */
  async sync(): Promise<void> {
    await this.#file?.datasync();
    await this.syncVolume();
  }

  /** Like {@link sync}, for the volume alone. */
  syncVolume(): Promise<void> {
    return this.#source.sync();
  }

  /**
   * Grows the copy and tells the guest the new size, if the volume grew just as the job began. Call this after the job,
   * because QEMU refuses a new size while it runs.
   */
  async matchGrowth(): Promise<void> {
    const bytes = await this.#source.bytes();
    if (this.#file === undefined || bytes <= (await this.#file.stat()).size) return;
    await this.#to.driver.grow(this.#to.directory, bytes);
    await announceSize(this.#guest, this.image, bytes);
  }

  /** Makes a complete copy durable and read-only. */
  async seal(): Promise<void> {
    await this.#file?.sync();
    await this.#to.driver.seal(this.#to.directory);
  }

  /** Frees the space of a failed copy, even if QEMU still has the file open. */
  async empty(): Promise<void> {
    await this.#file?.truncate(0);
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }
}
