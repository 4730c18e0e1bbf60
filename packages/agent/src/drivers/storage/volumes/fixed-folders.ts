/** What the host has put into a folder, and n3x can neither copy nor delete. Such a folder stays at its path. */

import { join } from 'node:path';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { DriverFailure } from '../../../base/failure.ts';
import { mountOf, mountPointsIn, ZFS_CONTROL } from '../../../base/mounts.ts';
import { runTool } from '../folders/tools.ts';
import { isBoundary } from './site.ts';

/** The inode of the top directory of each subvolume. */
const SUBVOLUME_INODE = '256';

async function mountProblem(path: string): Promise<string | undefined> {
  const inner = (await mountPointsIn(path)).find((point) => point !== path && !isBelow(point, join(path, ZFS_CONTROL)));
  return (
    inner &&
    `${inner} is a mount point in the folder ${path}, and no copy would have its files: unmount it, and give the guest a second share for it`
  );
}

/** Names a subvolume of btrfs in a folder, such as snapper's. A copy has its files, but as a plain directory. */
export async function subvolumeProblem(path: string): Promise<string | undefined> {
  if ((await mountOf(path))?.type !== 'btrfs') return undefined;
  const test = ['-xdev', '-mindepth', '1', '-type', 'd', '-inum', SUBVOLUME_INODE];
  const inner = await runTool(['find', path, ...test, '-printf', '%p', '-quit'], { isLive: true });
  return inner === '' ? undefined : `${inner} is a subvolume, and n3x deletes none: move it out of ${path}`;
}

/** Why a folder cannot leave its path. One that is renamed as a whole takes its subvolumes along. */
export async function whyFixed(path: string): Promise<string | undefined> {
  return (await mountProblem(path)) ?? ((await isBoundary(path)) ? await subvolumeProblem(path) : undefined);
}

/** Throws `Unsupported` if there is a problem. */
export function refuseFolder(problem: string | undefined): void {
  if (problem !== undefined) throw new DriverFailure('Unsupported', problem, true);
}

/** Rejects if a file system is mounted in a folder. */
export async function refuseMountsIn(path: string): Promise<void> {
  refuseFolder(await mountProblem(path));
}
