/** Finds the volumes that a VM uses: the images that its process has open, and the links from which it was started. */

import { basename, dirname } from 'node:path';
import { nameSchema } from '@n3x/core/model/names';
import type { UsedVolume } from '@n3x/core/ports/driver';
import { readlink, realpath } from '../../base/disk.ts';
import { namesIn, unlessGone, unlessMissing } from '../../base/files.ts';
import { discard, trustedEntry } from '../../base/guarded-files.ts';
import type { Layout } from '../microvm/layout.ts';
import { readPlacesRecord } from '../microvm/places-file.ts';
import { IMAGE_FILE } from '../storage/pools/pool-driver.ts';
import { PoolReads } from '../storage/pools/pool-reads.ts';
import { placeOf } from '../storage/volumes/volume-places.ts';

/** Maximum age in ms of a VM's cached list of volumes. */
const FRESH_MS = 300_000;
/** Maximum number of file descriptors of one process that are read. A hypervisor opens its disks early. */
const DESCRIPTORS_MAX = 1024;
/** Time in ms for which a hanging pool may delay the check of all VMs. It does so only once. */
const POOL_ANSWER_MS = 1000;
/** The devices of block pools. */
const BLOCK_DEVICE = /^\/dev\/(?:dm-|zd|loop|mapper\/)/;

type Directories = Pick<Layout, 'directory' | 'path' | 'readFile'>;

interface Link {
  readonly uid: string;
  readonly name: string;
  readonly image: string;
}

interface CacheEntry {
  readonly key: string;
  readonly atMs: number;
  readonly volumes: readonly UsedVolume[];
}

/** The uid of the volume that an image path belongs to. Undefined for any other path. */
function uidOf(image: string): string | undefined {
  return basename(image) === IMAGE_FILE ? placeOf('', basename(dirname(image)))?.uid : undefined;
}

/** Lists the `<name>.img` symlinks in a VM's directory that point to volumes. */
async function linksOf(layout: Directories, vm: string): Promise<Link[]> {
  const links: Link[] = [];
  for (const file of await namesIn(layout.directory(vm))) {
    const name = basename(file, '.img');
    if (name === file || !nameSchema.safeParse(name).success) continue;
    const path = layout.path(vm, file);
    if ((await trustedEntry(path))?.isSymbolicLink() !== true) continue;
    const image = (await unlessMissing(readlink(path), 'EINVAL')) ?? '';
    const uid = uidOf(image);
    if (uid !== undefined) links.push({ uid, name, image });
  }
  return links;
}

/** The uids of the volumes that a VM was last started with. */
export async function volumeUidsOf(layout: Directories, vm: string): Promise<string[]> {
  return [...(await linksOf(layout, vm)), ...(await readPlacesRecord(layout, vm)).attached].map(({ uid }) => uid);
}

/** Removes the links to volumes that a VM no longer has. Call it before a start. Rejects with a system error. */
export async function unlinkOthers(layout: Directories, vm: string, kept: readonly { name: string }[]): Promise<void> {
  for (const { name } of await linksOf(layout, vm)) {
    if (!kept.some((one) => one.name === name)) await discard(layout.path(vm, `${name}.img`));
  }
}

/** Lists the paths that a process has open. The kernel answers without touching the disks that hold those files. */
async function openFiles(pid: number): Promise<string[]> {
  const descriptors = ((await unlessGone(namesIn(`/proc/${pid}/fd`))) ?? []).map(Number).sort((a, b) => a - b);
  const files: string[] = [];
  // Read one at a time, because the writes of the Raft log need the same thread pool.
  for (const fd of descriptors.slice(0, DESCRIPTORS_MAX))
    files.push((await unlessGone(readlink(`/proc/${pid}/fd/${fd}`))) ?? '');
  return files;
}

/** The volumes of a host's VMs. */
export class UsedVolumes {
  readonly #layout: Directories;
  readonly #reads = new PoolReads(POOL_ANSWER_MS);
  readonly #cache = new Map<string, CacheEntry>();

  constructor(layout: Directories) {
    this.#layout = layout;
  }

  /**
   * Returns the volumes of a VM, from a cache. Reads them again when `pid` or `run`, which identifies one start of the
   * VM, has changed, or after {@link forget}.
   */
  async of(vm: string, pid: number | undefined, run: string): Promise<readonly UsedVolume[]> {
    const key = `${pid}/${run}`;
    const last = this.#cache.get(vm);
    if (last?.key === key && performance.now() - last.atMs < FRESH_MS) return last.volumes;
    const volumes = await this.#read(vm, pid);
    this.#cache.set(vm, { key, volumes, atMs: performance.now() });
    return volumes;
  }

  /** Drops the cached list of a VM, or without a name all. */
  forget(vm?: string): void {
    if (vm === undefined) this.#cache.clear();
    else this.#cache.delete(vm);
  }

  /** Drops the lists of all other VMs. */
  keep(vms: ReadonlySet<string>): void {
    for (const vm of this.#cache.keys()) if (!vms.has(vm)) this.#cache.delete(vm);
  }

  async #read(vm: string, pid: number | undefined): Promise<UsedVolume[]> {
    const links = await linksOf(this.#layout, vm);
    const files = pid === undefined || links.length === 0 ? [] : await openFiles(pid);
    const open = new Set(files.flatMap((file) => uidOf(file) ?? []));
    const devices = files.filter((file) => BLOCK_DEVICE.test(file));
    const volumes = new Map<string, UsedVolume>();
    // A volume that is open without a link has no name but its uid.
    for (const uid of open) volumes.set(uid, { uid, name: uid, isOpen: true });
    for (const { uid, name, image } of links) {
      const isOpen = open.has(uid) || (devices.length > 0 && devices.includes(await this.#deviceOf(image)));
      volumes.set(uid, { uid, name, ...(isOpen && { isOpen }) });
    }
    // Add the volumes that serve images and shares of the guest's own configuration.
    for (const { uid, name, declared } of (await readPlacesRecord(this.#layout, vm)).attached)
      volumes.set(uid, { uid, name, declared, ...(pid !== undefined && { isOpen: true }) });
    return [...volumes.values()];
  }

  /**
   * Resolves an image to its block device. Returns an empty string if the pool has failed, which the volume driver
   * reports.
   */
  #deviceOf(image: string): Promise<string> {
    return this.#reads.run(dirname(dirname(image)), () => realpath(image)).catch(() => '');
  }
}
