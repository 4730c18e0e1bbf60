/**
 * Snapshots: the data of one or more volumes at one moment. A snapshot never changes, and any host may hold it. A replica
 * is a snapshot of all volumes of a VM that another host holds.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { since } from '../since.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { fileSystemSchema, snapshotIdSchema, volumeSizeSchema, volumeUidSchema } from '../volume/volume.ts';

/** Maximum number of snapshots of one volume, not counting replicas. */
export const SNAPSHOTS_MAX = 256;

/**
 * Why a snapshot exists. That decides what deletes it: a user, the retention of its schedule, a newer replica, or the
 * move, backup, clone or image that it was taken for.
 */
export const snapshotPurposeSchema = z.enum(['user', 'schedule', 'replica', 'move', 'backup', 'clone', 'image']);
/** Why a snapshot exists. */
export type SnapshotPurpose = z.infer<typeof snapshotPurposeSchema>;

/**
 * `stopped`: no guest ran. `running`: the data is what a power cut would have left. `quiesced`: the guest had flushed
 * and frozen its file systems.
 */
export const consistencySchema = z.enum(['stopped', 'running', 'quiesced']);
/** The state of the guest when a snapshot was taken. */
export type Consistency = z.infer<typeof consistencySchema>;

/**
 * Whether a guest is asked to flush and freeze its file systems for a snapshot. By default it is if it has an agent.
 * With `true`, the snapshot gets a note if it has none. Before format 9, the default was `false`.
 */
export const quiesceSchema = since(9, 'omit', z.boolean().optional(), (asks) => !asks);

/** One volume in a snapshot, as it was then. */
export const snapshotPartSchema = z.strictObject({
  uid: volumeUidSchema,
  /** Identifies the volume's history across restores and failovers; see `lineOf` in volume.ts. */
  line: volumeUidSchema,
  name: nameSchema,
  pool: nameSchema,
  sizeMib: volumeSizeSchema,
  fsType: fileSystemSchema,
  /** The name in its file system's label, if the volume was renamed since. */
  madeAs: nameSchema.optional(),
  /** Set for a shared folder, whose files only backups have. */
  isLeftOut: z.literal(true).optional(),
  /** MiB of data in it. Absent until it was taken, and if an early release took it. */
  usedMib: z.int().min(0).optional(),
});
/** One volume in a snapshot. */
export type SnapshotPart = z.infer<typeof snapshotPartSchema>;

/** What the host saw when it took a snapshot. */
export const momentSchema = z.strictObject({
  /** The host's wall clock, for display. */
  atMs: z.number(),
  consistency: consistencySchema,
  /** How long the guest was paused or frozen. */
  pausedMs: z.int().min(0).optional(),
  /** How the snapshot falls short of the request, for example because the guest could not be quiesced. */
  note: z.string().max(256).optional(),
});
/** What the host saw when it took a snapshot. */
export type Moment = z.infer<typeof momentSchema>;

/** The progress of a long task, in percent. */
export const percentSchema = z.int().min(0).max(100);

/** A host that has reported the whole snapshot as durable. */
export const holderSchema = z.strictObject({
  hostId: z.int().min(1),
  /** Its name, which stays when the host leaves the cluster. */
  host: nameSchema,
  /** Set while the host does not find it, for example because a disk is not mounted. */
  missing: z.literal(true).optional(),
  /**
   * Set if this host has taken the snapshot as a view: a temporary state of the volumes that can be read once, and
   * stores no copy. A view only serves a replica or a backup, and counts as `missing` afterwards. The host may still
   * know which data has changed since the view, for the next copy.
   */
  isView: z.literal(true).optional(),
  /** For a replica: the progress of this week's comparison with its source. */
  comparedPercent: percentSchema.optional(),
});
/** A host that has a snapshot. */
export type Holder = z.infer<typeof holderSchema>;

/** A host that must fetch the snapshot. */
export const snapshotTargetSchema = z.strictObject({
  hostId: z.int().min(1),
  /** Raft index at which it became a target. Its reports name this index. */
  since: z.int().min(1),
  /** Why its attempts fail. It tries again. */
  problem: z.string().max(256).optional(),
  /** Wall clock since when the host's pool has lacked space. Partial progress does not reset it. */
  fullSinceMs: z.number().optional(),
  /** The progress of a long copy. */
  copiedPercent: percentSchema.optional(),
});
/** A host that must fetch a snapshot. */
export type SnapshotTarget = z.infer<typeof snapshotTargetSchema>;

/** A snapshot. It is pending until it has `moment` or `failure`. */
export const snapshotSchema = z.strictObject({
  kind: z.literal('snapshot'),
  id: snapshotIdSchema,
  /** The user's name for it, unique among the snapshots of each of its volumes. Otherwise its id. */
  name: nameSchema,
  purpose: snapshotPurposeSchema,
  /** The VM of its volumes, or their last VM. It decides the project. */
  vm: vmNameSchema,
  /** The state of the VM when the snapshot was requested. Absent when the volume had no VM. */
  of: z
    .strictObject({
      uid: z.string(),
      generation: z.int(),
      /** The generation of its build. */
      build: z.int(),
      /** Set when the VM was known to be stopped. The data is then current until its generation changes. */
      stopped: z.literal(true).optional(),
    })
    .optional(),
  /** For the purposes `move` and `backup`: the Raft index at which the move or the backup began. */
  for: z.int().min(1).optional(),
  /** One part for each of its volumes. */
  parts: z.array(snapshotPartSchema).min(1).max(16),
  /** The host that takes it. */
  hostId: z.int().min(1),
  quiesce: quiesceSchema,
  /** Wall clock of the request, or of the last one that has renewed it. It has everything that was written before. */
  atMs: z.number(),
  moment: momentSchema.optional(),
  /** Why it could not be taken. */
  failure: z.string().max(256).optional(),
  /** The hosts that have it. */
  holders: z.array(holderSchema).max(32),
  /** The hosts that must still fetch it. */
  targets: z.array(snapshotTargetSchema).max(16),
  modifiedIndex: z.int(),
});
export type Snapshot = z.infer<typeof snapshotSchema>;

/** The id of the snapshot that the entry at `index` requests. */
export function snapshotId(index: number): string {
  return `s${index}`;
}

/** The Raft index that requested a snapshot. */
export function snapshotIndex(id: string): number {
  return Number(id.slice(1));
}

/** Whether its host has yet to take it. */
export function isPending({ moment, failure }: Snapshot): boolean {
  return moment === undefined && failure === undefined;
}

/** Whether a host has the whole snapshot, as far as the log knows. */
export function holds({ holders }: Snapshot, hostId: number): boolean {
  return holders.some((holder) => holder.hostId === hostId && holder.missing !== true && holder.isView !== true);
}

/** Whether a host can read a snapshot: it holds it, or has a view that has not ended. */
export function canRead({ holders }: Snapshot, hostId: number): boolean {
  return holders.some((holder) => holder.hostId === hostId && holder.missing !== true);
}

/** Whether a host has taken a snapshot as a view, which may have ended. */
export function hasViewed({ holders }: Snapshot, hostId: number): boolean {
  return holders.some((holder) => holder.hostId === hostId && holder.isView === true);
}
