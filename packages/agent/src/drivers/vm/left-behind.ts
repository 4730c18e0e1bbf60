/**
 * Finds and deletes leftovers: microVMs and volumes that another cluster or host left on this host's disks, and volumes
 * that its own cluster has forgotten. n3x deletes them only when a user names them.
 */

import { join } from 'node:path';
import { markText } from '@n3x/core/host/marks';
import { readdir, readlink } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { assertNoMounts } from '../../base/mounts.ts';
import { findForeignProcesses } from '../microvm/foreign-process.ts';
import type { Layout } from '../microvm/layout.ts';
import type { SnapshotStore } from '../storage/snapshots/snapshot-store.ts';
import type { LeftoverVolume, VolumeStore } from '../storage/volumes/volume-store.ts';
import type { Orphan } from './orphans.ts';

/** A volume left by another cluster or host, and the microVM that still uses it. */
export interface LeftBehind extends LeftoverVolume {
  /** Describes who left it. */
  readonly leftBy: string;
  /** The microVM of this host that uses its image. */
  readonly usedBy?: string;
}

function leftBy({ mark, isOwn }: LeftoverVolume): string {
  return isOwn === true ? 'this host, but the cluster no longer knows it' : markText(mark);
}

/**
 * Lists the volumes, snapshots and images that other clusters or hosts left, or that the cluster has forgotten.
 * `otherStores` are the stores of snapshots and images.
 */
export async function findLeftVolumes(
  layout: Layout,
  store: VolumeStore,
  ...otherStores: readonly Pick<SnapshotStore, 'left' | 'erase'>[]
): Promise<LeftBehind[]> {
  const volumes = (await Promise.all([store, ...otherStores].map((one) => one.left()))).flat();
  if (volumes.length === 0) return [];
  const images = await linkedImages(layout);
  return volumes.map((volume) => {
    const usedBy = images.find(({ target }) => target.startsWith(`${volume.path}/`))?.vm;
    return { ...volume, leftBy: leftBy(volume), ...(usedBy === undefined ? {} : { usedBy }) };
  });
}

/** Targets of the images that are links, by microVM. */
async function linkedImages(layout: Layout): Promise<{ readonly vm: string; readonly target: string }[]> {
  const found: { vm: string; target: string }[] = [];
  for (const vm of await layout.names()) {
    for (const entry of await readdir(layout.directory(vm), { withFileTypes: true })) {
      if (entry.isSymbolicLink() && entry.name.endsWith('.img')) {
        found.push({ vm, target: await readlink(join(layout.directory(vm), entry.name)) });
      }
    }
  }
  return found;
}

/**
 * Deletes one leftover with its data: a microVM by its name, or a volume, snapshot or image by its pool and directory,
 * such as `default/v5-0`. Rejects with a `DriverFailure` when it does not exist or is in use.
 */
export async function cleanLeft(
  layout: Layout,
  store: VolumeStore,
  what: string,
  ...otherStores: readonly Pick<SnapshotStore, 'left' | 'erase'>[]
): Promise<Orphan> {
  for (const other of otherStores) {
    const found = (await other.left()).find((one) => one.what === what);
    if (found === undefined) continue;
    await assertNoMounts(found.path);
    await other.erase(found.pool, found.path);
    return { kind: 'image', what, why: `was left by ${leftBy(found)}`, ours: true };
  }
  if (what.includes('/')) {
    const volume = (await findLeftVolumes(layout, store)).find((one) => one.what === what);
    if (volume === undefined) throw notFound(what);
    if (volume.usedBy !== undefined) {
      const message = `the microVM ${volume.usedBy} uses it: delete that microVM first, by its name, or adopt it with its volumes`;
      throw new DriverFailure('Collision', message, false);
    }
    await assertNoMounts(volume.path);
    await store.erase(volume.pool, volume.path);
    return { kind: 'image', what, why: `was left by ${volume.leftBy}`, ours: true };
  }
  if (!(await layout.names()).includes(what)) throw notFound(what);
  const claim = await layout.claim(what);
  if (claim.kind !== 'foreign' || claim.left === undefined) throw notFound(what);
  const [running] = await findForeignProcesses(layout.directory(what));
  if (running !== undefined) {
    const message = `it is running as process ${running.pid}: stop it first, or adopt it and delete the VM`;
    throw new DriverFailure('StillRunning', message, false);
  }
  await assertNoMounts(layout.directory(what));
  // The path `.` deletes everything in the directory.
  await layout.remove(what, ['.']);
  return { kind: 'directory', what, why: `was left by ${markText(claim.left.mark)}`, ours: true };
}

function notFound(what: string): DriverFailure {
  const message = `no other cluster or host left ${what} here: \`n3xctl host orphans\` lists what was left`;
  return new DriverFailure('NotFound', message, false);
}
