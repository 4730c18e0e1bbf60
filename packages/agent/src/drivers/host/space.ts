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

/** The directory of each place. Only on NixOS do the rollouts of n3x fill /boot. */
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

/** The directory, or the one in which it would be created. */
export async function nearest(path: string): Promise<string> {
  return (await exists(path)) ? path : await nearest(dirname(path));
}

/** Measures the file system of a directory, which need not exist. It takes as long as a failing disk does. */
export async function measureSpace(directory: string, places: SpacePlace[]): Promise<MeasuredSpace> {
  const path = await nearest(directory);
  const { dev: device } = await stat(path);
  const { bsize, blocks, bavail, files, ffree } = await statfs(path);
  const bytes = { size: blocks * bsize, free: bavail * bsize };
  return { places, path, device, bytes, inodes: { size: files, free: ffree } };
}

/** Joins the measurements of each file system. Leaves out those that tell no size, as some of FUSE do. */
export function byFileSystem(all: readonly MeasuredSpace[]): MeasuredSpace[] {
  return [...Map.groupBy(all, ({ device }) => device).values()].flatMap((group) => {
    const [first] = group;
    return first === undefined || first.bytes.size === 0
      ? []
      : { ...first, places: group.flatMap((one) => one.places) };
  });
}
