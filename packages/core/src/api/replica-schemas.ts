/** Replicas and replaced volumes, as parts of the views of VMs, volumes and hosts. */
import { z } from 'zod';

/** The replicas of a VM. Times are in ms since 1970. A replica contains everything that was written before its time. */
export const replicasViewSchema = z.object({
  /** Seconds between two replicas; null when it gets no new ones. */
  everySeconds: z.int().nullable(),
  /** Number of other hosts that should hold a replica. */
  wanted: z.int(),
  /** Why the VM has too few hosts for its replicas, or why the last replica could not be taken. */
  problem: z.string().nullable(),
  /** The replica that a failover would use; null without a replica. */
  newest: z
    .object({
      snapshot: z.string(),
      atMs: z.number(),
      hosts: z.array(z.string()),
      /**
       * Length of the time span whose writes a failover could lose now. 0 when the VM has not run since the replica.
       */
      lossMs: z.number(),
    })
    .nullable(),
  /**
   * Set while the VM waits for its lost host before an automatic failover. Two causes extend the wait: `heard` (that
   * host is slow, but alive) and `outage` (the whole cluster was down).
   */
  wait: z.object({ leftMs: z.number(), cause: z.enum(['lost', 'heard', 'outage']) }).optional(),
  /** Each host that holds a replica or should hold one, with the time of its newest replica. */
  hosts: z.array(
    z.object({
      host: z.string(),
      reachable: z.boolean(),
      atMs: z.number().nullable(),
      /** Why its attempts to copy a newer replica fail. */
      problem: z.string().nullable(),
      /** Progress of the comparison of its replica with the source. A full pass takes a week. */
      comparedPercent: z.number().optional(),
      /** Progress and start time of a long copy of a newer replica. */
      copying: z.object({ percent: z.number(), sinceMs: z.number() }).optional(),
    }),
  ),
});
/** The replicas of a VM. */
export type ReplicasView = z.infer<typeof replicasViewSchema>;

/** A volume that a failover or a restore has replaced. It has what was written after `afterMs`. */
export const replacedViewSchema = z.object({
  uid: z.string(),
  name: z.string(),
  vm: z.string(),
  /** Set if that VM is gone, so that a VM of this name is another one. */
  vmDeleted: z.literal(true).optional(),
  host: z.string().nullable(),
  by: z.enum(['failover', 'restore']),
  afterMs: z.number(),
  /** Set if a failover lost writes: the latest time at which a lost write may have happened. */
  untilMs: z.number().optional(),
  /** The volume that replaced this one in the VM, and its location. Absent if the VM cannot swap the two. */
  successor: z.object({ uid: z.string(), host: z.string().nullable(), mountPoint: z.string().nullable() }).optional(),
  /** Set if it holds a share (a folder that the guest mounts), which cannot be the disk of a guest. */
  isShare: z.literal(true).optional(),
  /** For a folder: patterns of the shell for the paths at which its host may keep the files. */
  folderPaths: z.array(z.string()).optional(),
});
/** A volume that a failover or a restore has replaced. */
export type ReplacedView = z.infer<typeof replacedViewSchema>;

/** The state of a VM's newest backup, replica or snapshot. */
const copyViewSchema = z.object({
  /**
   * `late`: older than requested, or of unknown age. `failing`: attempts fail. `unplanned`: no regular copies are
   * scheduled.
   */
  state: z.enum(['ok', 'failing', 'late', 'unplanned']),
  /** The time of its data, in ms since 1970; null while there is none. */
  atMs: z.number().nullable(),
  /** For a backup: the target that has it. */
  target: z.string().optional(),
  /** Set if `atMs` is null although the VM has had backups: its last one or its target was deleted. */
  isUnknown: z.literal(true).optional(),
  /** Whether the VM has not run since this copy was made. */
  isCurrent: z.boolean(),
  /** Set for a backup that lacks data which the user has not excluded. */
  isPartial: z.literal(true).optional(),
  /** The warning about it; null without one. */
  problem: z.object({ code: z.string(), message: z.string() }).nullable(),
});

/** The newest copy of each kind that a VM has or should have. */
export const copiesViewSchema = z
  .object({ backup: copyViewSchema, replica: copyViewSchema, snapshot: copyViewSchema })
  .partial();
/** The newest copies of a VM. */
export type CopiesView = z.infer<typeof copiesViewSchema>;

/** The fields about the data of a VM. Each is absent when there is nothing to report, and in watches. */
export const vmDataFields = {
  /**
   * The newest backup, replica and snapshot. Lists of the current state include only this field and `mirrorProblem`.
   */
  copies: copiesViewSchema.optional(),
  /** Why a mirrored volume would not survive the loss of a host. */
  mirrorProblem: z.string().optional(),
  replicas: replicasViewSchema.optional(),
  /** Its volumes that a failover or a restore has replaced. */
  replaced: z.array(replacedViewSchema).optional(),
};

/** The fields about the data that a host keeps for VMs. Lists and watches leave them out. */
export const hostDataFields = {
  /** The newest replica that the host holds of each VM. `atMs` is null until it holds one. */
  replicas: z
    .array(z.object({ vm: z.string(), atMs: z.number().nullable(), problem: z.string().nullable() }))
    .optional(),
  replaced: z.array(replacedViewSchema).optional(),
};
