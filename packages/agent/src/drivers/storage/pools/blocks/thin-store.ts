/** Devices in a thin pool of LVM. Images, snapshots and clones are all thin volumes, and none depends on another. */
import type { PoolHealth } from '@n3x/core/model/volume/pool';
import type { Exec } from '../../../../base/exec.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import type { ByteRange } from '../pool-driver.ts';
import { runTool } from '../tool.ts';
import {
  DEVICE_NAME,
  type DeviceChanges,
  type DevicePair,
  type DeviceSize,
  type DeviceStore,
  type StoreState,
} from './device-store.ts';
import { ThinMetadata } from './thin-metadata.ts';
import { parseReport, REPORT_OPTIONS, type ThinReport, type ThinVolume, USED_TAG } from './thin-report.ts';

/**
 * Without this, every change, such as the snapshot for a replica, would add files to /etc/lvm/archive. Old metadata
 * cannot restore a thin pool anyway.
 */
const NO_ARCHIVE = ['--config', 'backup/archive=0'];
/**
 * Keeps LVM from activating a volume at boot, which would show the host a guest's disk. Only n3xd activates it.
 * lvcreate refuses `--setautoactivation` for thin volumes.
 */
const NOT_AT_BOOT = ['--setactivationskip', 'y', '--ignoreactivationskip'];

/** Devices in a thin pool of LVM. */
export class ThinStore implements DeviceStore {
  readonly backend = 'lvm-thin';
  readonly snapshotMs = 300;
  readonly place: string;
  readonly #group: string;
  readonly #pool: string;
  readonly #exec: Exec;
  readonly #metadata: ThinMetadata;
  /** The disks of the volume group, from the last report. A report is read before each change. */
  #disks: readonly string[] = [];

  /** `place` is `GROUP/POOL`. */
  constructor(place: string, exec: Exec) {
    this.place = place;
    [this.#group = '', this.#pool = ''] = place.split('/');
    this.#exec = exec;
    this.#metadata = new ThinMetadata(this.#group, this.#pool, exec);
  }

  async state(): Promise<StoreState> {
    let { state } = await this.#report();
    if (state === undefined) {
      await this.#activatePool();
      ({ state } = await this.#report());
    }
    if (state !== undefined) return state;
    const message = `LVM does not activate the thin pool ${this.place}: try lvchange --activate y ${this.place}`;
    throw new DriverFailure('PoolMissing', message, true);
  }

  async health(): Promise<PoolHealth> {
    const { degraded } = await this.#report();
    return degraded === undefined ? {} : { degraded };
  }

  path(name: string): string {
    return `/dev/${this.#fullName(name)}`;
  }

  async sizes(): Promise<ReadonlyMap<string, DeviceSize>> {
    const { volumes } = await this.#measuredReport();
    return new Map([...volumes].map(([name, { bytes, usedBytes }]) => [name, { bytes, usedBytes }]));
  }

  create(name: string, bytes: number): Promise<void> {
    return this.#lvm('lvcreate', '--name', name, ...NOT_AT_BOOT, '--virtualsize', `${bytes}b`, '--thin', this.place);
  }

  async snapshot(pairs: readonly DevicePair[]): Promise<void> {
    const report = await this.#measuredReport();
    for (const { from, to } of pairs) {
      const sealed = sealedOptions(this.#requireVolume(report, from));
      await this.#lvm('lvcreate', '--name', to, ...sealed, '--snapshot', this.#fullName(from));
    }
  }

  clone({ from, to }: DevicePair): Promise<void> {
    const writable = ['--permission', 'rw', ...NOT_AT_BOOT];
    return this.#lvm('lvcreate', '--name', to, ...writable, '--snapshot', this.#fullName(from));
  }

  async seal(name: string): Promise<void> {
    const volume = this.#requireVolume(await this.#report(), name);
    if (volume.isWritable) await this.#lvm('lvchange', ...sealedOptions(volume), this.#fullName(name));
  }

  async isSealed(name: string): Promise<boolean> {
    return !this.#requireVolume(await this.#report(), name).isWritable;
  }

  async activate(name: string): Promise<void> {
    // This throws if the volume is gone.
    this.#requireVolume(await this.#activeReport(), name);
    await this.#activate([name]);
  }

  /**
   * Activates volumes of a pool that is already active. It uses partial mode, because LVM would otherwise refuse them
   * once the pool has lost a disk, although they need no disk of their own.
   */
  #activate(names: readonly string[]): Promise<void> {
    const options = ['--activate', 'y', '--ignoreactivationskip', '--activationmode', 'partial'];
    return this.#lvm('lvchange', ...options, ...names.map((name) => this.#fullName(name)));
  }

  grow(name: string, bytes: number): Promise<void> {
    return this.#lvm('lvextend', '--size', `${bytes}b`, this.#fullName(name));
  }

  async remove(name: string): Promise<void> {
    if ((await this.#report()).volumes.has(name)) await this.#lvm('lvremove', '--yes', this.#fullName(name));
  }

  async data(name: string, signal?: AbortSignal): Promise<readonly ByteRange[] | undefined> {
    return (await this.#metadata.allocated(this.#requireVolume(await this.#activeReport(), name).id, signal))?.written;
  }

  async changes(base: string, name: string, signal?: AbortSignal): Promise<DeviceChanges | undefined> {
    const report = await this.#activeReport();
    const baseVolume = report.volumes.get(base);
    const effect =
      baseVolume && (await this.#metadata.differing(baseVolume.id, this.#requireVolume(report, name).id, signal));
    return effect && { written: effect.written, holes: effect.freed, baseHoles: [] };
  }

  /**
   * Activates the thin pool, and explains known failures. LVM has one exit code for all of them, so this matches the
   * messages of its `activate_lv` and `_pool_callback`.
   */
  async #activatePool(): Promise<void> {
    const { place } = this;
    await this.#lvm('lvchange', '--activate', 'y', place).catch((error: unknown) => {
      const failureText = error instanceof DriverFailure ? error.message : '';
      // An interrupted check of the metadata leaves the pool's hidden volumes active. So does a running repair, which
      // n3x must not disturb.
      if (failureText.includes('is prohibited while')) {
        const wayOut = `unless LVM is checking or repairing it, run lvchange --activate n ${place}_tmeta ${place}_tdata`;
        throw new DriverFailure('PoolMissing', `only a part of the thin pool ${place} is active: ${wayOut}`, true);
      }
      // The disk may only be late. If n3x went on without it, the RAID would have to be rebuilt.
      if (failureText.includes('activation of partial LV')) {
        const wayOut = `reconnect it. If a RAID has all data without it, run lvchange --activate y --activationmode partial ${place}`;
        throw new DriverFailure('PoolMissing', `a disk of the thin pool ${place} is missing: ${wayOut}`, true);
      }
      if (!failureText.includes('Manual repair required')) throw error;
      const message = `the thin pool ${place} is damaged (its check has failed): repair it as lvmthin(7) describes`;
      throw new DriverFailure('PoolFailed', message, true);
    });
  }

  /**
   * Returns a report after activating the idle writable volumes, since LVM knows the usage only of active ones. A
   * volume that LVM does not activate counts as empty, and fails when it is opened.
   */
  async #measuredReport(): Promise<ThinReport> {
    const report = await this.#report();
    const inactive = [...report.volumes]
      .filter(([name, { isWritable, isActive }]) => DEVICE_NAME.test(name) && isWritable && !isActive)
      .map(([name]) => name);
    if (report.state === undefined || inactive.length === 0) return report;
    await this.#activate(inactive).catch((error: unknown) => {
      if (!(error instanceof DriverFailure)) throw error;
    });
    return await this.#report();
  }

  /** Returns a report, and activates the pool if the report shows it as inactive. */
  async #activeReport(): Promise<ThinReport> {
    const report = await this.#report();
    if (report.state === undefined) await this.state();
    return report;
  }

  async #report(): Promise<ThinReport> {
    const text = await runTool(this.#exec, ['lvm', 'lvs', ...REPORT_OPTIONS, this.#group]).catch((error: unknown) => {
      if (!(error instanceof DriverFailure && error.message.includes(`"${this.#group}" not found`))) throw error;
      const message = `this host has no volume group ${this.#group}: attach its disks, or correct thin_pool in the configuration`;
      throw new DriverFailure('PoolMissing', message, true);
    });
    const report = parseReport(text, this.#group, this.#pool);
    this.#disks = report.disks;
    return report;
  }

  #requireVolume({ volumes }: ThinReport, name: string): ThinVolume {
    const volume = volumes.get(name);
    if (volume === undefined) throw new DriverFailure('VolumeMissing', `${this.path(name)} is gone`, true);
    return volume;
  }

  #fullName(name: string): string {
    return `${this.#group}/${name}`;
  }

  /**
   * Runs an LVM command, and then flushes the disks unless it was an activation. LVM's metadata bypasses the page cache
   * but stays in the disks' caches, so a power cut would undo the change.
   */
  async #lvm(command: string, ...options: string[]): Promise<void> {
    await runTool(this.#exec, ['lvm', command, ...NO_ARCHIVE, ...options]);
    const disks = this.#disks;
    if (disks.length === 0 || options.includes('--activate')) return;
    await runTool(this.#exec, ['sync', ...disks]).catch((error: unknown) => {
      // With several disks, a failed flush is tolerated: each disk has LVM's metadata, and a RAID works without one.
      if (disks.length === 1 || !(error instanceof DriverFailure)) throw error;
    });
  }
}

/**
 * Returns the LVM options that make a volume a snapshot: read-only, inactive until somebody opens it, and tagged with
 * its usage.
 */
function sealedOptions({ usedBytes }: ThinVolume): string[] {
  return ['--permission', 'r', '--setactivationskip', 'y', '--addtag', `${USED_TAG}${usedBytes}`];
}
