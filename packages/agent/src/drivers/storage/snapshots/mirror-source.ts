/**
 * Adapts a mirrored volume as the source of a snapshot. The snapshot is a file in the directory of the volume's pool.
 */
import { join } from 'node:path';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { OpenMirror } from '@n3x/core/ports/mirrors';
import { DriverFailure } from '../../../base/failure.ts';
import type { HeldDevice } from '../mirrors/held-device.ts';
import { LENT_FILE } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';

const MIB = 1_048_576;

/** What ends a copy early. */
export interface CopyLimits {
  readonly signal: AbortSignal;
  /** Rejects unless the pool can spare so many more bytes. */
  checkRoom(bytes: number): Promise<void>;
}

/** Copies a mirrored volume from its device. The caller must release the device. */
export class MirrorSource {
  readonly volume: HostVolume;
  readonly image: string;
  /**
   * The path at which QEMU opens a file for the snapshot. It is in the pool's directory, because QEMU's user cannot enter the
   * mirror's.
   */
  readonly lent: string;
  readonly #device: HeldDevice;
  readonly #limits: CopyLimits;

  /** `directory` is that of its pool. */
  constructor(
    volume: HostVolume & { readonly mirror: OpenMirror },
    directory: string,
    device: HeldDevice,
    limits: CopyLimits,
  ) {
    this.volume = volume;
    this.image = device.path;
    this.lent = join(directory, `.${volume.mirror.name}${LENT_FILE}`);
    this.#device = device;
    this.#limits = limits;
  }

  bytes(): Promise<number> {
    return this.#device.bytes();
  }

  /** Rejects if the snapshot would cut off the end of the device. */
  async checkSize(): Promise<void> {
    const { name, sizeMib } = this.volume;
    if ((await this.bytes()) > sizeMib * MIB)
      throw new DriverFailure('HostError', `volume ${name} has grown since the request: try again`, true);
  }

  /** Copies a device that nobody writes to, and makes the copy a read-only snapshot. */
  async copy(to: PooledImage): Promise<void> {
    await this.clone(to);
    await to.driver.seal(to.directory);
  }

  /** Copies the device, also while a guest writes. The copy stays writable, so that those writes can be mended. */
  async clone(to: PooledImage, signal = this.#limits.signal): Promise<void> {
    const { checkRoom } = this.#limits;
    await this.#device.sync();
    const bytes = await this.bytes();
    await to.driver.create(to.directory, bytes);
    await this.#device.copyTo({ path: await to.driver.open(to.directory), bytes }, signal, checkRoom);
  }
}
