/** How the data of a volume is protected: by replicas on other hosts, by snapshots on a schedule, and by backups. */
import { z } from 'zod';
import { retentionSchema } from '../snapshot/retention.ts';

/** Shortest time between two replicas or scheduled snapshots, in seconds. */
export const INTERVAL_MIN_SECONDS = 5;

/** Seconds between two replicas or scheduled snapshots. */
export const intervalSecondsSchema = z
  .int()
  .min(INTERVAL_MIN_SECONDS)
  .max(366 * 86_400);

/** Maximum number of other hosts that hold replicas of one VM. */
export const REPLICAS_MAX = 4;

/** Number of other hosts that hold a replica. */
export const replicaCountSchema = z.int().min(1).max(REPLICAS_MAX);

/** Seconds of data that a VM may lose when it fails over automatically. Replicas are made three times as often. */
export const maxLossSecondsSchema = z
  .int()
  .min(3 * INTERVAL_MIN_SECONDS)
  .max(366 * 86_400);

/** Maximum number of hosts that a VM remembers as too full for its replicas. */
export const FULL_HOSTS_MAX = 16;

/** The hosts that get the replicas of a VM. */
export const replicationSchema = z.strictObject({
  hostIds: z.array(z.int().min(1)).max(REPLICAS_MAX),
  /** Why there are too few. */
  problem: z.string().max(256).optional(),
  /** Hosts that were replaced because their pool was full, with the wall clock of that. Absent when there are none. */
  full: z
    .array(z.strictObject({ hostId: z.int().min(1), atMs: z.number() }))
    .max(FULL_HOSTS_MAX)
    .optional(),
});

/** The settings of one volume. An absent field takes its default. */
export const protectionSchema = z.strictObject({
  /** Seconds between two replicas, or 0 for none. Default: the setting of its pool. */
  replicateSeconds: z.union([z.literal(0), intervalSecondsSchema]).optional(),
  /** Number of other hosts that hold a replica. Default: the setting of its pool, or 1. */
  replicas: replicaCountSchema.optional(),
  /** Seconds between two scheduled snapshots. Default: none. */
  snapshotSeconds: intervalSecondsSchema.optional(),
  /** Which scheduled snapshots are kept. Default: {@link DEFAULT_RETENTION}. */
  retention: retentionSchema.optional(),
  /** Whether the backups of its VM have its data. Default: true. */
  backup: z.boolean().optional(),
});
/** The settings of one volume. */
export type Protection = z.infer<typeof protectionSchema>;

/** Changes of these settings. Null restores the default. */
export const protectionChangesSchema = z.strictObject({
  replicateSeconds: protectionSchema.shape.replicateSeconds.nullable(),
  replicas: protectionSchema.shape.replicas.nullable(),
  snapshotSeconds: protectionSchema.shape.snapshotSeconds.nullable(),
  retention: protectionSchema.shape.retention.nullable(),
  backup: protectionSchema.shape.backup.nullable(),
});
/** Changes of these settings. */
export type ProtectionChanges = z.infer<typeof protectionChangesSchema>;

/** Scheduled snapshots that are kept unless the user says otherwise. */
export const DEFAULT_RETENTION = { last: 24 } as const;

/** Whether a volume stays out of the backups of its VM. */
export function isExcludedFromBackups({ protection }: { readonly protection?: Protection | undefined }): boolean {
  return protection?.backup === false;
}
