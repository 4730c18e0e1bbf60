/** Creates the driver for each type of pool. The configuration of each type is in config/pool-keys.ts. */

import type { Exec } from '../../../base/exec.ts';
import { MirrorPool } from '../mirrors/mirror-pool.ts';
import { DevicePool } from '../pools/blocks/device-pool.ts';
import { ThinStore } from '../pools/blocks/thin-store.ts';
import { ZfsStore } from '../pools/blocks/zfs-store.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import type { Pool } from '../pools/pool.ts';
import type { PoolDriver } from '../pools/pool-driver.ts';

/** Creates the driver of a pool. It touches nothing yet. */
export function poolDriver(pool: Pool, exec: Exec): PoolDriver {
  const keys = pool.keys ?? { type: 'directory' };
  switch (keys.type) {
    case 'drbd':
    case 'rbd':
      return new MirrorPool(pool.path, keys, exec);
    case 'directory':
      return new DirectoryPool(pool.path, exec);
    case 'lvm-thin':
      return new DevicePool(new ThinStore(keys.thin_pool, exec), pool.path);
    case 'zfs':
      return new DevicePool(new ZfsStore(keys.dataset, exec), pool.path);
  }
}
