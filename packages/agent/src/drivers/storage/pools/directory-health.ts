/** Reports the health of the disks under a directory pool. Only btrfs and ZFS provide that. */
import type { PoolHealth } from '@n3x/core/model/volume/pool';
import type { Exec } from '../../../base/exec.ts';
import { mountOf } from '../../../base/mounts.ts';
import { btrfsDegradation } from './btrfs-health.ts';
import { zpoolDegradation } from './zpool-health.ts';

/** The health of a pool whose images are files in `path`. */
export async function directoryHealth(exec: Exec, path: string): Promise<PoolHealth> {
  const mount = await mountOf(path);
  if (mount?.type !== 'btrfs' && mount?.type !== 'zfs') return {};
  const degraded = await (mount.type === 'zfs' ? zpoolDegradation(exec, mount.source) : btrfsDegradation(mount));
  return degraded === undefined ? {} : { degraded };
}
