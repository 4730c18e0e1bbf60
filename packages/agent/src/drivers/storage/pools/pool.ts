import type { PoolKeys } from '../../../config/pool-keys.ts';

/** A place for volumes. */
export interface Pool {
  readonly name: string;
  /** Absolute path of its directory. */
  readonly path: string;
  /** MiB that snapshots leave free. Default: none. */
  readonly reserveMib?: number;
  /** Factor by which its volumes may exceed its size. Default: 1. */
  readonly overcommit?: number | undefined;
  /** Its type, and the keys of that type. Default: the images are files in its directory. */
  readonly keys?: PoolKeys;
}
