/** A store for tests whose devices are real loop devices over sparse files. It needs root. */
import { mkdir, mkdtemp, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { PoolHealth } from '@n3x/core/model/volume/pool';
import { exec } from '../../../../base/exec.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import { namesIn } from '../../../../base/files.ts';
import { listExtents } from '../extents.ts';
import { runTool } from '../tool.ts';
import { DevicePool } from './device-pool.ts';
import { readRecord } from './device-record.ts';
import type { DevicePair, DeviceSize, DeviceStore, StoreState } from './device-store.ts';

const SECTOR_BYTES = 512;
/** The place of the written sectors in the file `stat` of a block device. Requests for zeros count too. */
const WRITTEN_SECTORS = 6;

/** Each device has a node of its own, so that no owner or mode stays behind in /dev. */
export class LoopStore implements DeviceStore {
  readonly backend = 'loop';
  readonly snapshotMs = 0;
  readonly place: string;
  /** While it is set, no device can be removed, as if a process had it open. */
  isBusy = false;
  /** Other devices have had the same number, so each has the kernel's count from before. */
  readonly #loops = new Map<string, { readonly device: string; readonly writtenBytes: number }>();
  readonly #sealed = new Set<string>();

  private constructor(place: string) {
    this.place = place;
  }

  /** A store that is deleted after the test, and a pool on it with the directory `path`. */
  static async pool(t: { teardown(work: () => Promise<void>): void }, path: string) {
    const store = new LoopStore(await mkdtemp(join(tmpdir(), 'n3x-loops-')));
    t.teardown(async () => {
      for (const name of [...store.#loops.keys()]) await store.#detach(name);
      await rm(store.place, { recursive: true });
    });
    for (const directory of [join(store.place, 'files'), path]) await mkdir(directory, { recursive: true });
    return { store, pool: new DevicePool(store, path) };
  }

  /** The bytes that were written to the device of an image. A thin pool would have to store them all. */
  async writtenBytes(directory: string): Promise<number> {
    const loop = this.#loops.get((await readRecord(directory))?.name ?? '');
    return loop === undefined ? Number.NaN : (await writtenTo(loop.device)) - loop.writtenBytes;
  }

  health(): Promise<PoolHealth> {
    return Promise.resolve({});
  }

  state(): Promise<StoreState> {
    return Promise.resolve({ sizeBytes: 2 ** 32, freeBytes: 2 ** 32 });
  }

  path(name: string): string {
    return join(this.place, name);
  }

  async sizes(): Promise<ReadonlyMap<string, DeviceSize>> {
    const sizes = new Map<string, DeviceSize>();
    for (const name of await namesIn(this.#file(''))) {
      const { size, blocks } = await stat(this.#file(name));
      sizes.set(name, { bytes: size, usedBytes: blocks * SECTOR_BYTES });
    }
    return sizes;
  }

  async create(name: string, bytes: number): Promise<void> {
    await writeFile(this.#file(name), '');
    await truncate(this.#file(name), bytes);
    await this.activate(name);
  }

  async snapshot(pairs: readonly DevicePair[]): Promise<void> {
    for (const { from, to } of pairs) {
      await runTool(exec, ['cp', '--sparse=always', this.#file(from), this.#file(to)]);
      this.#sealed.add(to);
    }
  }

  async clone(pair: DevicePair): Promise<void> {
    await this.snapshot([pair]);
    this.#sealed.delete(pair.to);
    await this.activate(pair.to);
  }

  async seal(name: string): Promise<void> {
    this.#sealed.add(name);
    await this.#detach(name);
  }

  isSealed(name: string): Promise<boolean> {
    return Promise.resolve(this.#sealed.has(name));
  }

  async activate(name: string): Promise<void> {
    const mode = this.#sealed.has(name) ? ['--read-only'] : [];
    const device = (await runTool(exec, ['losetup', '--find', '--show', ...mode, this.#file(name)])).trim();
    this.#loops.set(name, { device, writtenBytes: await writtenTo(device) });
    await runTool(exec, ['cp', '-R', device, this.path(name)]);
  }

  async grow(name: string, bytes: number): Promise<void> {
    await truncate(this.#file(name), bytes);
    await runTool(exec, ['losetup', '--set-capacity', this.path(name)]);
  }

  async remove(name: string): Promise<void> {
    if (this.isBusy) throw new DriverFailure('HostError', `${name} is in use`, true);
    await this.#detach(name);
    await rm(this.#file(name), { force: true });
  }

  data(name: string): ReturnType<DeviceStore['data']> {
    return listExtents(exec, this.#file(name));
  }

  changes(): ReturnType<DeviceStore['changes']> {
    return Promise.resolve(undefined);
  }

  #file(name: string): string {
    return join(this.place, 'files', name);
  }

  /** The kernel detaches an open device when its last user closes it. */
  async #detach(name: string): Promise<void> {
    const loop = this.#loops.get(name);
    this.#loops.delete(name);
    await rm(this.path(name), { force: true });
    if (loop !== undefined) await runTool(exec, ['losetup', '--detach', loop.device]);
  }
}

async function writtenTo(device: string): Promise<number> {
  const counters = (await readFile(`/sys/block/${basename(device)}/stat`, 'utf8')).trim().split(/ +/);
  return Number(counters[WRITTEN_SECTORS]) * SECTOR_BYTES;
}
