/** Backup schedules: which VMs of a project are backed up, when, and how many backups are kept. */
import { z } from 'zod';
import { collectionMarkSchema } from '../collection/collection.ts';
import { labelsSchema, nameSchema } from '../names.ts';
import { since } from '../since.ts';
import { retentionSchema } from '../snapshot/retention.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { maintenanceTaskSchema } from './backup-maintenance.ts';

const daysSchema = z.int().min(1).max(366);

/** The settings that a user gives a schedule. */
export const scheduleSettingsSchema = z.strictObject({
  target: nameSchema,
  /** A VM must have all of these labels. Without any, it takes every VM of the project that has volumes. */
  select: labelsSchema,
  /** Times of the day. */
  at: z
    .array(z.string().regex(/^(?:[01]\d|2[0-3]):[0-5]\d(?::[0-5]\d)?$/, 'a time of the day is like 02:30 or 23:15:30'))
    .min(1)
    .max(24),
  timeZone: z.string().regex(/^[\w/+-]{1,64}$/, 'a time zone is like UTC or Europe/Berlin'),
  keep: retentionSchema,
  /** Whether guests are asked to freeze their file systems. Default: those that have an agent. */
  quiesce: since(9, 'refuse', z.boolean().optional(), (asks) => !asks),
  /** A second target. It gets a copy of each backup, and has the same retention. */
  copyTo: nameSchema.optional(),
  /** The days between two checks that read all data of its targets. */
  verifyDays: daysSchema.optional(),
  /** The days between two test restores of each VM. */
  testDays: daysSchema.optional(),
});
/** The settings that a user gives a schedule. */
export type ScheduleSettings = z.infer<typeof scheduleSettingsSchema>;

/**
 * The changes that a user may make to a schedule. The schedule keeps its existing backups. Null removes a setting.
 */
export const scheduleChangesSchema = scheduleSettingsSchema
  .omit({ target: true })
  .partial()
  .extend({
    quiesce: since(9, 'refuse', z.boolean().nullable().optional(), (asks) => asks === null),
    target: nameSchema.optional(),
    copyTo: nameSchema.nullable().optional(),
    verifyDays: daysSchema.nullable().optional(),
    testDays: daysSchema.nullable().optional(),
  });

/** The settings after these changes. */
export function changedSettings(
  old: ScheduleSettings,
  changes: z.infer<typeof scheduleChangesSchema>,
): ScheduleSettings {
  const { select = old.select, at = old.at, timeZone = old.timeZone, keep = old.keep, quiesce = old.quiesce } = changes;
  const { copyTo = old.copyTo, verifyDays = old.verifyDays, testDays = old.testDays } = changes;
  return {
    target: changes.target ?? old.target,
    select,
    at,
    timeZone,
    keep,
    ...(typeof quiesce === 'boolean' && { quiesce }),
    ...(copyTo ? { copyTo } : {}),
    ...(verifyDays ? { verifyDays } : {}),
    ...(testDays ? { testDays } : {}),
  };
}

/** The targets that have the backups of a schedule. */
export function targetsOf({ target, copyTo }: ScheduleSettings): string[] {
  return copyTo === undefined ? [target] : [target, copyTo];
}

/** A backup schedule. It is named like a VM of its project. */
export const backupScheduleSchema = z.strictObject({
  kind: z.literal('backupschedule'),
  name: vmNameSchema,
  settings: scheduleSettingsSchema,
  createdAtMs: z.number(),
  /**
   * The schedule's backups record this index, so that a later schedule with the same name leaves them alone. Absent if
   * an early release created it.
   */
  createdIndex: z.int().min(1).optional(),
  /**
   * The log index of the first backup job that has recorded it. If a deleted VM has had no backup since that index, the
   * retention keeps all its backups.
   */
  agingIndex: z.int().min(1).optional(),
  /** The schedule's maintenance tasks. The copy task comes first. */
  followUps: z.array(maintenanceTaskSchema).max(4).optional(),
  modifiedIndex: z.int(),
  /** Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
export type BackupSchedule = z.infer<typeof backupScheduleSchema>;
