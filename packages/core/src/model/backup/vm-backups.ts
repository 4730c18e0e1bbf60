/** What the cluster remembers of the backups of one VM. The repositories have the full list. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { snapshotIdSchema } from '../volume/volume.ts';
import { attemptsSchema } from './backup-maintenance.ts';

/** Maximum number of backup targets of a cluster. */
export const TARGETS_MAX = 16;
/** Maximum number of backup schedules of a project. */
export const SCHEDULES_MAX = 32;

/** The id of a backup, which is the id of its snapshot in restic. */
export const backupIdSchema = z.string().regex(/^[0-9a-f]{64}$/);

/** The first digits of a backup's id, as restic shows them. */
export function shortId(id: string): string {
  return id.slice(0, 8);
}

/** How far one schedule has come with a VM. Times are ms since 1970. */
const scheduledSchema = z.strictObject({
  schedule: vmNameSchema,
  /**
   * The last slot (due time) of the schedule for which a backup was tried. `tries` counts those attempts, and
   * `triedAtMs` is the time of the last one.
   */
  slotMs: z.number(),
  tries: z.int().min(0),
  triedAtMs: z.number(),
  /** When its last good backup ended. */
  goodAtMs: z.number().optional(),
  /** Set once an event has said that the backup is overdue. */
  overdue: z.literal(true).optional(),
  /** Its test restores. */
  test: attemptsSchema.optional(),
});
/** How far one schedule has come with a VM. */
export type Scheduled = z.infer<typeof scheduledSchema>;

const failureSchema = z.strictObject({ target: nameSchema, atMs: z.number(), message: z.string().max(512) });
/** Why the last backup to a target failed. */
export type BackupFailure = z.infer<typeof failureSchema>;

export const vmBackupsSchema = z.strictObject({
  /**
   * The last good backup in each target, newest first. `base` is the snapshot of the volumes that it was made from: the
   * next backup reads only what has changed since.
   */
  good: z
    .array(
      z.strictObject({
        target: nameSchema,
        id: backupIdSchema,
        atMs: z.number(),
        base: snapshotIdSchema.optional(),
        /** A generation in which the VM has the spec and the volumes of this backup. */
        generation: z.int().optional(),
        /** The volumes that were excluded from it. */
        excluded: z.array(nameSchema).optional(),
      }),
    )
    .max(TARGETS_MAX),
  schedules: z.array(scheduledSchema).max(SCHEDULES_MAX),
  /** Why the last backup failed. A good backup to the same target clears it. */
  failure: failureSchema.optional(),
  /** The same for other targets, newest first. */
  otherFailures: z.array(failureSchema).max(TARGETS_MAX).optional(),
});
/** The backups of one VM. */
export type VmBackups = z.infer<typeof vmBackupsSchema>;
