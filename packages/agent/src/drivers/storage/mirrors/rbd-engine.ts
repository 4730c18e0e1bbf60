/**
 * The mirror engine for images in an existing Ceph cluster, driven through `rbd` and `ceph` and mapped by the kernel.
 * For each image that this host has mapped, the pool's directory only has a stamp: a file with the epoch of the mapping
 * (engine.ts). Each mapping is a Ceph client. To "shut out" a client is to put it on Ceph's blocklist, so that it can
 * no longer write.
 */

import { join } from 'node:path';
import { cephClientSchema } from '@n3x/core/model/mirror/mirror';
import type { MirrorAction, MirrorRef } from '@n3x/core/ports/mirrors';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { mkdir, readFile, writeFile } from '../../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { namesIn, readIfThere, unlessMissing } from '../../../base/files.ts';
import { clearInPool } from '../pools/own-files.ts';
import {
  type Engine,
  type FoundMirror,
  MIB,
  mirrorsIn,
  readMirrorStamp,
  runMirrorTool,
  stampMirror,
} from './engine.ts';
import { LOCKED } from './held-device.ts';

/** The kernel's mapped images: Documentation/ABI/testing/sysfs-bus-rbd. */
const DEVICES = '/sys/bus/rbd/devices';
const DEVICE_PREFIX = '/dev/rbd';
/** Seconds for which a client is shut out: five years. Ceph's default of an hour is shorter than many outages. */
const SHUT_OUT_SECONDS = 5 * 366 * 86_400;
/** The file beside a stamp that names the client of the last `shutOut`. */
const SHUT_OUT_FILE = 'shut-out';
const ROOM_TIMEOUT_MS = 10_000;
const LOCK_TIMEOUT_MS = 10_000;
/**
 * Removal can take hours: without an object map, `rbd rm` sends a request for each 4 MiB, used or not. Each attempt
 * starts again from the beginning.
 */
const REMOVE_TIMEOUT_MS = 24 * 3_600_000;

/** How a host reaches a pool of Ceph. */
export interface CephAccess {
  readonly ceph_pool: string;
  readonly ceph_user: string;
  readonly ceph_config?: string | undefined;
}

function credentials({ ceph_user: user, ceph_config: config }: CephAccess): string[] {
  return ['--id', user, ...(config === undefined ? [] : ['--conf', config])];
}

const infoSchema = z.object({ size: z.number() });
const usageSchema = z.object({
  pools: z.array(z.object({ name: z.string(), stats: z.object({ stored: z.number(), max_avail: z.number() }) })),
});

/** The size of a pool of Ceph, and its free space. Rejects with a `DriverFailure`. */
export async function cephRoom(exec: Exec, access: CephAccess): Promise<{ sizeBytes: number; freeBytes: number }> {
  const text = await runMirrorTool(exec, ['ceph', ...credentials(access), 'df', '--format', 'json'], ROOM_TIMEOUT_MS);
  const stats = usageSchema.parse(JSON.parse(text)).pools.find(({ name }) => name === access.ceph_pool)?.stats;
  // The monitors list only the pools that a manager has told them about.
  if (stats === undefined)
    throw new DriverFailure('PoolMissing', `Ceph has no pool ${access.ceph_pool}, or no running manager`, true);
  return { sizeBytes: stats.stored + stats.max_avail, freeBytes: stats.max_avail };
}

export interface RbdOptions {
  /** Directory of the pool. */
  readonly path: string;
  readonly access: CephAccess;
  readonly exec: Exec;
  /** Default: the kernel's directory of mapped images. */
  readonly devices?: string;
}

/** The images of one pool. */
export class RbdEngine implements Engine {
  readonly #options: RbdOptions;
  readonly #devices: string;

  constructor(options: RbdOptions) {
    this.#options = options;
    this.#devices = options.devices ?? DEVICES;
  }

  async inspect(): Promise<FoundMirror[]> {
    // Read the stamps before the mappings. Otherwise, after an `open` in between, the old mapping would appear with the
    // new epoch.
    const stamps = [];
    for (const name of await mirrorsIn(this.#options.path))
      stamps.push({ name, ...(await readMirrorStamp(join(this.#options.path, name))) });
    const mapped = await this.#listMappings();
    const found: FoundMirror[] = [];
    for (const { name, ...stamp } of stamps) {
      const mapping = mapped.find((one) => one.name === name);
      // A mapping counts as open only if its client's address is valid for the log. Otherwise it could never be shut
      // out.
      const isOpen = cephClientSchema.safeParse(mapping?.client).success;
      const shutOut = await readIfThere(join(this.#options.path, name, SHUT_OUT_FILE));
      found.push({ name, ...stamp, isOpen, ...(isOpen ? mapping : {}), ...(shutOut !== undefined && { shutOut }) });
    }
    return found;
  }

  async act(action: Parameters<Engine['act']>[0]): Promise<void> {
    if (action.type === 'open') return await this.#open(action);
    if (action.type === 'grow') return await this.#grow(action.mirror);
    if (action.type === 'shutOut') {
      await this.#shutOut(action.client);
      await writeFileAtomically(join(this.#options.path, action.mirror.name, SHUT_OUT_FILE), action.client, 0o644);
    }
    if (action.type !== 'close' && action.type !== 'remove') return;
    const { name } = action.mirror;
    await this.#unmap(name, action.type === 'remove' || action.isTakenOver);
    await clearInPool(this.#options.path, join(this.#options.path, name));
    if (action.type === 'remove' && (await this.#imageExists(name)))
      await runMirrorTool(
        this.#options.exec,
        this.#command('rm', '--no-progress', this.#imageSpec(name)),
        REMOVE_TIMEOUT_MS,
      );
  }

  #imageSpec(name: string): string {
    return `${this.#options.access.ceph_pool}/${name}`;
  }

  #command(...words: string[]): [string, ...string[]] {
    return ['rbd', ...credentials(this.#options.access), ...words];
  }

  #rbd(...words: string[]): Promise<string> {
    return runMirrorTool(this.#options.exec, this.#command(...words));
  }

  async #imageExists(name: string): Promise<boolean> {
    const text = await this.#rbd('ls', '--format', 'json', this.#options.access.ceph_pool);
    return z.array(z.string()).parse(JSON.parse(text)).includes(name);
  }

  /** Lists the pool's images that the kernel has mapped. */
  async #listMappings(): Promise<{ name: string; device: string; client: string }[]> {
    const mapped = [];
    for (const id of await namesIn(this.#devices)) {
      // The files of a device that is being unmapped still open, but cannot be read.
      const read = async (file: string) =>
        (await unlessMissing(readFile(join(this.#devices, id, file), 'utf8'), 'ENODEV'))?.trim() ?? '';
      // Skip other pools, and mapped snapshots, which have the name of their image.
      if ((await read('pool')) !== this.#options.access.ceph_pool || (await read('current_snap')) !== '-') continue;
      mapped.push({ name: await read('name'), device: `${DEVICE_PREFIX}${id}`, client: await read('client_addr') });
    }
    return mapped;
  }

  /**
   * Unmaps all devices of an image. With `isForced`, even a device that is open. The kernel still waits for the
   * requests under way.
   */
  async #unmap(name: string, isForced: boolean): Promise<void> {
    for (const { device } of (await this.#listMappings()).filter((one) => one.name === name)) {
      await this.#rbd('device', 'unmap', ...(isForced ? ['--options', 'force'] : []), device);
    }
  }

  /**
   * Grows an image, and refreshes its mappings. `rbd resize` fails if the size is unchanged. It notifies the kernel
   * last, so the refresh is needed after an interrupted attempt.
   */
  async #grow({ name, sizeMib }: MirrorRef): Promise<void> {
    const { size } = infoSchema.parse(JSON.parse(await this.#rbd('info', '--format', 'json', this.#imageSpec(name))));
    if (size < sizeMib * MIB)
      await this.#rbd('resize', '--no-progress', '--size', `${sizeMib}M`, this.#imageSpec(name));
    for (const { device } of (await this.#listMappings()).filter((one) => one.name === name))
      await writeFile(join(this.#devices, device.slice(DEVICE_PREFIX.length), 'refresh'), '1');
  }

  /**
   * Rejects while an `rbd device map` of an earlier n3xd still runs. Otherwise the log could record the client of that
   * mapping instead of the client that the guest uses.
   */
  async #assertNoEarlierAttempt(name: string): Promise<void> {
    const { exec, path } = this.#options;
    if (!(await mirrorsIn(path)).includes(name)) return;
    const { code } = await exec(['flock', '--nonblock', `--conflict-exit-code=${LOCKED}`, join(path, name), 'true'], {
      env: toolEnvironment(),
      timeoutMs: LOCK_TIMEOUT_MS,
    });
    if (code === LOCKED) throw new DriverFailure('MirrorFailed', 'an earlier attempt still waits for Ceph', true);
  }

  async #shutOut(client: string): Promise<void> {
    const { access, exec } = this.#options;
    await runMirrorTool(exec, [
      'ceph',
      ...credentials(access),
      'osd',
      'blocklist',
      'add',
      client,
      String(SHUT_OUT_SECONDS),
    ]);
  }

  /**
   * Shuts out the former clients, and maps the image for this epoch. Mapping comes last, so a mapped image with this
   * epoch proves that all earlier steps are done.
   */
  async #open({ mirror, epoch, isNew, formerClients = [] }: Extract<MirrorAction, { type: 'open' }>): Promise<void> {
    const { exec, path } = this.#options;
    const { name, sizeMib } = mirror;
    await this.#assertNoEarlierAttempt(name);
    // If that attempt has just succeeded, a guest may already start on its device.
    if ((await this.inspect()).some((one) => one.name === name && one.isOpen && one.epoch === epoch)) return;
    for (const client of formerClients) await this.#shutOut(client);
    await this.#unmap(name, true);
    // No exclusive lock: a host with an outdated view could take it, and Ceph would shut out the rightful one.
    if (isNew && !(await this.#imageExists(name))) {
      await this.#rbd('create', '--size', `${sizeMib}M`, '--image-feature', 'layering', this.#imageSpec(name));
    }
    await mkdir(join(path, name), { recursive: true, mode: 0o700 });
    await stampMirror(join(path, name), { epoch });
    // Each image gets a separate client, so that shutting it out affects no other VM.
    const map = this.#command('device', 'map', '--options', 'noshare', this.#imageSpec(name));
    await runMirrorTool(exec, ['flock', join(path, name), ...map], undefined, 'rbd');
  }
}
