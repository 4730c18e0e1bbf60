/** Gives the mirrors of a host their first content, and opens their devices for snapshots. */

import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { holdsFiles } from '@n3x/core/model/volume/volume';
import type { MirrorAction, MirrorSource, OpenMirror } from '@n3x/core/ports/mirrors';
import type { Exec } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { makeFileSystem } from '../pools/file-system.ts';
import { type Engine, readMirrorStamp, stampMirror } from './engine.ts';
import { HeldDevice, type MirrorLocation, type RawImage } from './held-device.ts';

export interface MirrorDataOptions {
  readonly exec: Exec;
  readonly pool: (name: string) => { readonly engine: Pick<Engine, 'inspect'>; readonly path: string } | undefined;
  /** Finds an image or a snapshot, or rejects. */
  readonly source?: ((from: MirrorSource) => Promise<RawImage>) | undefined;
}

/** Reads and writes the data of a host's mirrors. All methods reject with a `DriverFailure`. */
export class MirrorData {
  readonly #options: MirrorDataOptions;

  constructor(options: MirrorDataOptions) {
    this.#options = options;
  }

  /** The device of a mirror that is open for this epoch. */
  hold(pool: string, { name, epoch }: OpenMirror): Promise<HeldDevice> {
    return HeldDevice.hold(this.#locate(pool, name), epoch);
  }

  /**
   * Gives a mirror its first content: a new file system, or the data of `from`. Does nothing if it has content already.
   */
  format({ mirror, fsType, label, from }: Extract<MirrorAction, { type: 'format' }>): Promise<void> {
    const { exec, source } = this.#options;
    return this.#fill(this.#locate(mirror.pool, mirror.name), undefined, async (device) => {
      if (device === undefined) return;
      assert(!holdsFiles(fsType), 'a mirror is a disk');
      if (from === undefined) return await makeFileSystem(exec, device.path, fsType, label);
      const image = await source?.(from);
      if (image === undefined || image.bytes > (await device.bytes()))
        throw new DriverFailure('Unsupported', `volume ${label} is smaller than its data`, false);
      await device.zero();
      await device.take(image);
    });
  }

  /**
   * Lets `write` put data into a device that reads as zeros. `write` gets undefined if the mirror has its content
   * already.
   */
  restore(
    pool: string,
    name: string,
    signal: AbortSignal,
    write: (device: RawImage | undefined) => Promise<void>,
  ): Promise<void> {
    // A mirror that is being restored must be open for epoch 0.
    return this.#fill(this.#locate(pool, name), 0, async (device) => {
      await device?.zero(signal);
      await write(device && { path: device.path, bytes: await device.bytes() });
    });
  }

  /**
   * Gives a mirror its first content with `write`, which gets undefined if the mirror has that already. `isFormatted`
   * is recorded last in the mirror's stamp (`mirror.json`). Until then, the device may hold any part of an earlier
   * attempt.
   */
  async #fill(
    place: MirrorLocation,
    epoch: number | undefined,
    write: (device: HeldDevice | undefined) => Promise<void>,
  ): Promise<void> {
    if ((await readMirrorStamp(place.directory)).isFormatted) return await write(undefined);
    await using device = await HeldDevice.hold(place, epoch);
    await write(device);
    await device.sync();
    await device.check();
    await stampMirror(place.directory, { isFormatted: true });
  }

  #locate(poolName: string, name: string): MirrorLocation {
    const pool = this.#options.pool(poolName);
    if (pool === undefined)
      throw new DriverFailure('PoolMissing', `the configuration of this host has no mirrored pool ${poolName}`, true);
    const find = async () => (await pool.engine.inspect()).find((one) => one.name === name);
    return { name, directory: join(pool.path, name), exec: this.#options.exec, find };
  }
}
