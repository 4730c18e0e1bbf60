/** Replicas and replaced volumes, as parts of the views of VMs, volumes and hosts. */
import { z } from 'zod';

/** The replicas of a VM. Times are in ms since 1970: a replica has everything that was written before its time. */
export const replicasViewSchema = z.object({
  /** Seconds between two replicas; null when it gets no new ones. */
  everySeconds: z.int().nullable(),
  /** Number of other hosts that should hold one. */
  wanted: z.int(),
  /** Why it has too few hosts for them, or why the last one could not be taken. */
  problem: z.string().nullable(),
  /** The replica that a failover would use; null without a replica. */
  newest: z
    .object({
      snapshot: z.string(),
      atMs: z.number(),
      hosts: z.array(z.string()),
      /** At most the writes of this time span would be lost now. 0 when the VM has not run since. */
      lossMs: z.number(),
    })
    .nullable(),
  /**
   * Set while the VM waits for its lost host, and fails over by itself afterwards. `heard`: that host is slow, but alive.
   * `outage`: the whole cluster was down. Both make the wait longer.
   */
  wait: z.object({ leftMs: z.number(), cause: z.enum(['lost', 'heard', 'outage']) }).optional(),
  /** Each host that holds a replica or should hold one, with the time of its newest. */
  hosts: z.array(
    z.object({
      host: z.string(),
      reachable: z.boolean(),
      atMs: z.number().nullable(),
      /** Why its attempts to copy a newer one fail. */
      problem: z.string().nullable(),
      /** How far the comparison of its replica with the source is. All of it takes a week. */
      comparedPercent: z.number().optional(),
      /** How far a long copy of a newer one is, and when that began. */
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
  host: z.string().nullable(),
  by: z.enum(['failover', 'restore']),
  afterMs: z.number(),
  /** Set if a failover has lost writes: the time of the last one that may be among them. */
  untilMs: z.number().optional(),
  /** The volume that its VM has in its place, and where that is. Absent if the VM cannot exchange the two. */
  successor: z.object({ uid: z.string(), host: z.string().nullable(), mountPoint: z.string().nullable() }).optional(),
  /** Set if it holds a share, which cannot be the disk of a guest. */
  isShare: z.literal(true).optional(),
});
/** A volume that a failover or a restore has replaced. */
export type ReplacedView = z.infer<typeof replacedViewSchema>;

const copyViewSchema = z.object({
  /** `late`: older than asked, or of unknown age. `failing`: attempts fail. `unplanned`: nobody has asked for regular ones. */
  state: z.enum(['ok', 'failing', 'late', 'unplanned']),
  /** The time of its data, in ms since 1970; null while there is none. */
  atMs: z.number().nullable(),
  /** Whether the VM has not run since. */
  isCurrent: z.boolean(),
  /** The warning about it; null without one. */
  problem: z.object({ code: z.string(), message: z.string() }).nullable(),
});

/** The newest copy of each kind that a VM has or should have. */
export const copiesViewSchema = z
  .object({ backup: copyViewSchema, replica: copyViewSchema, snapshot: copyViewSchema })
  .partial();
/** The newest copies of a VM. */
export type CopiesView = z.infer<typeof copiesViewSchema>;

/** The fields about the data of a VM. Each is absent when there is nothing to tell, and in watches. */
export const vmDataFields = {
  /** Lists of the present have only this one and the next. */
  copies: copiesViewSchema.optional(),
  /** Why a mirrored volume would not survive the loss of a host. */
  mirrorProblem: z.string().optional(),
  replicas: replicasViewSchema.optional(),
  /** Its former volumes. */
  replaced: z.array(replacedViewSchema).optional(),
};

/** The fields about the data that a host keeps for VMs. Lists and watches leave them out. */
export const hostDataFields = {
  /** The newest replica that it holds of each VM. `atMs` is null until it has one. */
  replicas: z
    .array(z.object({ vm: z.string(), atMs: z.number().nullable(), problem: z.string().nullable() }))
    .optional(),
  replaced: z.array(replacedViewSchema).optional(),
};
