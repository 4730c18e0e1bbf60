/** The configuration of a pool, as the storage drivers see it. */
import type { PoolKeys } from '../../../config/pool-keys.ts';

/** A storage pool of this host. */
export interface Pool {
  readonly name: string;
  /** Absolute path of its directory. */
  readonly path: string;
  /** MiB that snapshots leave free. Default: none. */
  readonly reserveMib?: number;
  /** Factor by which its volumes may exceed its size. Default: 1. */
  readonly overcommit?: number | undefined;
  /** Its type, and the configuration of that type. Default: the images are files in its directory. */
  readonly keys?: PoolKeys;
}
