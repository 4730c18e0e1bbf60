/** Measures the file systems that a host needs besides its pools. */
import { dirname, join } from 'node:path';
import type { FileSystemSpace, SpacePlace } from '@n3x/core/model/host/space';
import { stat, statfs } from '../../base/disk.ts';
import { exists } from '../../base/files.ts';

/** The directories that a host's configuration names. */
export interface SpaceConfig {
  readonly dataDir: string;
  readonly microvm: { readonly stateDir: string };
}

/** A file system, with the number of its device. */
export interface MeasuredSpace extends FileSystemSpace {
  readonly device: number;
}

/**
 * Returns the directories to measure, each with its purpose ("place"). /boot counts only on NixOS, where the rollouts
 * of n3x fill it.
 */
export async function spacePaths({ dataDir, microvm }: SpaceConfig, root: string): Promise<[SpacePlace, string][]> {
  const all: [SpacePlace, string][] = [
    ['store', join(root, 'nix/store')],
    ['boot', join(root, 'boot')],
    ['data', dataDir],
    ['state', microvm.stateDir],
  ];
  const isNixos = await exists(join(root, 'run/current-system'));
  return all.filter(([place]) => isNixos || place !== 'boot');
}

/** Returns `path` if it exists, and otherwise its nearest existing ancestor. */
export async function nearestExisting(path: string): Promise<string> {
  return (await exists(path)) ? path : await nearestExisting(dirname(path));
}

/** Measures the file system of a directory, which need not exist. It has no timeout, so a failing disk can block it. */
export async function measureSpace(directory: string, places: SpacePlace[]): Promise<MeasuredSpace> {
  const path = await nearestExisting(directory);
  const { dev: device } = await stat(path);
  const { bsize, blocks, bavail, files, ffree } = await statfs(path);
  const bytes = { size: blocks * bsize, free: bavail * bsize };
  return { places, path, device, bytes, inodes: { size: files, free: ffree } };
}

/**
 * Merges the measurements that belong to the same file system. Leaves out file systems that report no size, as some
 * FUSE ones do.
 */
export function byFileSystem(all: readonly MeasuredSpace[]): MeasuredSpace[] {
  return [...Map.groupBy(all, ({ device }) => device).values()].flatMap((group) => {
    const [first] = group;
    return first === undefined || first.bytes.size === 0
      ? []
      : { ...first, places: group.flatMap((one) => one.places) };
  });
}
