/**
 * Pools: the storage for volumes on a host, such as a directory or an LVM thin pool, and how much of each may be used.
 */

import { z } from 'zod';
import { mirrorEngineSchema } from '../mirror/mirror.ts';
import { nameSchema } from '../names.ts';
import { since } from '../since.ts';
import { intervalSecondsSchema, replicaCountSchema } from './protection.ts';
import { DEFAULT_POOL } from './volume.ts';

/** Factor by which a pool may be overcommitted. Images are sparse. */
export const poolOvercommitSchema = z.number().min(0.1).max(100);

/** Maximum number of pools of a host. */
export const POOLS_MAX = 16;

/** Settings of a pool from the host's configuration file. */
export const poolSettingsSchema = z.strictObject({
  name: nameSchema,
  /** Its directory on the host, for display. */
  path: z.string().min(1).max(1024),
  /** MiB available for volumes. Default: the size of the file system. */
  capacityMib: z.int().min(0).optional(),
  /** MiB that are kept free. */
  reserveMib: z.int().min(0),
  /** 1 when absent. */
  overcommit: poolOvercommitSchema.optional(),
  /** Seconds between two replicas of its volumes, unless a volume has its own setting. Absent: no replicas. */
  replicateSeconds: intervalSecondsSchema.optional(),
  /** Number of other hosts that hold a replica. 1 when absent. */
  replicas: replicaCountSchema.optional(),
  /** Set when other hosts can use its volumes without a copy. */
  mirror: mirrorEngineSchema.optional(),
  /** Set if it takes all volumes even while it is in memory. */
  allowsTmpfs: since(9, 'omit', z.literal(true).optional()),
});
/** Settings of a pool from the host's configuration file. */
export type PoolSettings = z.infer<typeof poolSettingsSchema>;

/** What a pool can do. Its host finds that out by trying. */
export const poolAbilitiesSchema = z.strictObject({
  /** What stores the images, for display: `xfs`, `ext4`, `zfs`, `lvm-thin`. */
  backend: z.string().min(1).max(32),
  /** `instant`: they share blocks with the volume. `copy`: each is a full copy, which QEMU makes if the VM runs. */
  snapshots: z.enum(['instant', 'copy', 'none']),
  /** Whether it knows what has changed since a snapshot without reading the data. */
  changes: z.boolean(),
  /** Set if its snapshots are copies, and its host replicates running guests all the same. */
  replicates: since(9, 'omit', z.literal(true).optional()),
  /** Why it can do less than others, or nothing at all. */
  note: z.string().max(256).optional(),
});
/** What a pool can do. */
export type PoolAbilities = z.infer<typeof poolAbilitiesSchema>;

/** Why a host cannot use a pool: its disk is not mounted, gives errors, is read-only, or does not answer. */
export const poolFailureSchema = z.strictObject({
  message: z.string().max(256),
  /** The host's wall clock when it noticed that. */
  sinceMs: z.number(),
});
/** Why a host cannot use a pool. */
export type PoolFailure = z.infer<typeof poolFailureSchema>;

/** Maximum length of what a host says about a pool. */
export const POOL_TEXT_MAX = 256;

/** The problems of a pool that still works. Each message includes its advice. */
export const poolHealthSchema = z.strictObject({
  /** It has lost a disk, has had errors, or is short of metadata. */
  degraded: z.string().max(POOL_TEXT_MAX).optional(),
  /** The pool holds data that n3x has deleted, or has no record of. */
  keptSpace: z.string().max(POOL_TEXT_MAX).optional(),
  /** Why no new volumes are created in the pool. */
  refusal: z.string().max(POOL_TEXT_MAX).optional(),
});
/** The problems of a pool that still works. */
export type PoolHealth = z.infer<typeof poolHealthSchema>;

/** The real size of a pool and its free space, in MiB. */
export const poolSpaceSchema = z.strictObject({ sizeMib: z.int().min(0), freeMib: z.int().min(0) });
/** The real size of a pool and its free space, in MiB. */
export type PoolSpace = z.infer<typeof poolSpaceSchema>;

/** A pool can be short of space only if its free space beyond the reserve is less than this share of its size. */
const LOW_SHARE = 0.15;
/** If at least this many MiB are free beyond the reserve, the pool is short only if its guests could fill them. */
const LOW_MIB = 10_240;
/**
 * A shortage ends only when the free space beyond the reserve reaches this multiple of the limit, so that reports do
 * not flap.
 */
const RECOVERY_FACTOR = 1.25;

/**
 * What to report about a pool that is short of space; undefined if it has enough. `growthMib` is what guests may still
 * write. `lastReport` is the last report, which stays until the free space has changed by a hundredth of the size.
 */
export function lowSpace(
  current: PoolSpace,
  reserveMib: number,
  growthMib: number,
  lastReport?: PoolSpace,
): PoolSpace | undefined {
  const roomMib = (current.freeMib - reserveMib) / (lastReport === undefined ? 1 : RECOVERY_FACTOR);
  if (roomMib >= current.sizeMib * LOW_SHARE || roomMib >= Math.max(LOW_MIB, growthMib)) return undefined;
  return lastReport !== undefined && Math.abs(lastReport.freeMib - current.freeMib) < current.sizeMib / 100
    ? lastReport
    : current;
}

/** Facts that the host detected about a pool. */
export const poolFactsSchema = z.strictObject({
  name: nameSchema,
  /** Size of its file system in MiB. */
  sizeMib: z.int().min(0),
  /** What the pool can do. Absent when the host has not tried yet. */
  can: poolAbilitiesSchema.optional(),
  /** Why the host cannot use the pool. Absent while it works. */
  failure: poolFailureSchema.optional(),
  /** Set while it has volumes, and less free space than its reserve. */
  isFull: z.literal(true).optional(),
  /**
   * Its size and free space, while it is short of space. Updated only in coarse steps, because each change is an entry
   * in the log.
   */
  low: poolSpaceSchema.optional(),
  /** Absent while the pool is healthy, and also while it has a `failure`. */
  health: poolHealthSchema.optional(),
  /** Set if it is in memory, and its settings do not allow that. It then takes only the volumes of disposable VMs. */
  isVolatile: since(9, 'omit', z.literal(true).optional()),
});
/** Facts that the host detected about a pool. */
export type PoolFacts = z.infer<typeof poolFactsSchema>;

/** The parts of a host record that describe its pools. */
export interface Pools {
  readonly settings: { readonly pools?: readonly PoolSettings[] | undefined };
  readonly facts?: { readonly pools?: readonly PoolFacts[] | undefined } | undefined;
}

/** MiB of a pool that volumes may use, overcommit included; undefined when the host has no such pool. */
export function poolCapacity({ settings, facts }: Pools, pool: string): number | undefined {
  // A host that does not report pools has the default pool, and has not measured it.
  if (settings.pools === undefined) return pool === DEFAULT_POOL ? Number.MAX_SAFE_INTEGER : undefined;
  const poolSettings = settings.pools.find(({ name }) => name === pool);
  if (poolSettings === undefined) return undefined;
  const size = poolSettings.capacityMib ?? facts?.pools?.find(({ name }) => name === pool)?.sizeMib ?? 0;
  return Math.floor(Math.max(0, size - poolSettings.reserveMib) * (poolSettings.overcommit ?? 1));
}

/** Names of a host's pools, in the order of its configuration file. */
export function poolNames({ settings }: Pools): string[] {
  return settings.pools?.map(({ name }) => name) ?? [DEFAULT_POOL];
}

/** What a pool of a host can do; undefined when the host has not reported that. */
export function poolAbilities({ facts }: Pools, pool: string): PoolAbilities | undefined {
  return facts?.pools?.find(({ name }) => name === pool)?.can;
}

/** Why a host cannot use a pool; undefined when it has reported no failure. */
export function poolFailure({ facts }: Pools, pool: string): PoolFailure | undefined {
  return facts?.pools?.find(({ name }) => name === pool)?.failure;
}

/** Returns the problems of a host's pool that still works; undefined when the host has reported none. */
export function poolHealth({ facts }: Pools, pool: string): PoolHealth | undefined {
  return facts?.pools?.find(({ name }) => name === pool)?.health;
}

/** Whether each snapshot in a pool is a full copy, which takes as much space as the data of its volume. */
export function copiesSnapshots(host: Pools, pool: string): boolean {
  return poolAbilities(host, pool)?.snapshots === 'copy';
}

/**
 * Whether the volumes of a pool are thin devices of LVM or ZFS. A directory on ZFS does not count: it cannot track
 * changes.
 */
export function isThinPool(host: Pools, pool: string): boolean {
  const can = poolAbilities(host, pool);
  return can?.changes === true && ['lvm-thin', 'zfs'].includes(can.backend);
}

/** Whether a reboot empties a file system of this type. */
export function isInMemory(fileSystem: string | undefined): boolean {
  return fileSystem === 'tmpfs' || fileSystem === 'ramfs';
}

/** Whether a reboot of its host empties a pool. */
export function isPoolInMemory(host: Pools, pool: string): boolean {
  return isInMemory(poolAbilities(host, pool)?.backend);
}

/** Whether a pool takes only the volumes of disposable VMs, because it is in memory. */
export function isPoolVolatile({ facts }: Pools, pool: string): boolean {
  return facts?.pools?.find(({ name }) => name === pool)?.isVolatile === true;
}

/** Why a volatile pool takes no volume, with the ways out. */
export const VOLATILE_TEXT =
  'it is in memory, so a reboot deletes its volumes: put it on a disk, or set allow_tmpfs for it in the configuration of n3xd';

/** Whether QEMU's block layer can have the disks of a hypervisor's guests, and so show them while they run. */
export function canBeViewed(hypervisor: string): boolean {
  return hypervisor === 'qemu' || hypervisor === 'cloud-hypervisor';
}

/**
 * Whether a pool is known to be unable to replicate the disks of a running VM. Without instant snapshots or a mirror,
 * that takes QEMU or its storage daemon. `hypervisor` is undefined for a flake, whose hypervisor only its host knows.
 */
export function cannotReplicateLive(host: Pools, pool: string, hypervisor: string | undefined): boolean {
  if (host.settings.pools?.find(({ name }) => name === pool)?.mirror !== undefined) return false;
  const { snapshots = 'instant', replicates } = poolAbilities(host, pool) ?? {};
  return snapshots !== 'instant' && !(replicates === true && canBeViewed(hypervisor ?? 'qemu'));
}

/** The hypervisor that a spec names. */
export function namedHypervisor({ source }: { readonly source: { kind: string; hypervisor?: string } }) {
  return source.hypervisor;
}
