/**
 * Schemas of the commands about backups, exports and imports. A command that creates a job returns the job's name as
 * `job` in its result. A target is a repository of backups. It is untidy while it may hold data that nothing needs.
 *
 * In every command, `on` is the host that must do the job, `hostId` is the host that reports, and `of` is a stored
 * backup.
 */

import { z } from 'zod';
import { leftOutSchema, progressSchema, savedVolumeFields } from '../../model/backup/backup-job.ts';
import { scheduleChangesSchema, scheduleSettingsSchema } from '../../model/backup/backup-schedule.ts';
import {
  loggedSettingsSchema,
  slicesSchema,
  stateResultSchema,
  targetFilesSchema,
  targetKeysSchema,
  targetSettingsSchema,
} from '../../model/backup/backup-target.ts';
import { backupIdSchema, SCHEDULES_MAX } from '../../model/backup/vm-backups.ts';
import { imageIdSchema } from '../../model/image/image.ts';
import { annotationsSchema, nameSchema } from '../../model/names.ts';
import { recipientSchema, targetSecretNameSchema } from '../../model/secret/secret.ts';
import { since } from '../../model/since.ts';
import { quiesceSchema } from '../../model/snapshot/snapshot.ts';
import { bootIdentitySchema } from '../../model/vm/boot.ts';
import { stateVersionSchema } from '../../model/vm/built.ts';
import { copyOfSchema } from '../../model/vm/claim.ts';
import { VOLUMES_MAX, vmSpecSchema } from '../../model/vm/vm.ts';
import { hardwareRevisionSchema } from '../../model/vm/vm-io.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { declaredVolumeSchema, volumeSizeSchema } from '../../model/volume/volume.ts';
import { hostId, uid } from '../command-fields.ts';
import { targetSecretSchema } from '../secret/commands.ts';

/** Maximum number of vanished backups that one prune reports. The next one reports more. */
export const VANISHED_MAX = 256;

/** Maximum number of templates (images made from VMs) that one job stores or checks. */
export const TEMPLATES_MAX = 256;

/** Maximum number of VMs whose backups a new target reports. Those of further VMs stay unknown. */
export const FOUND_MAX = 1_000;

const optionalTrue = z.literal(true).optional();
const name = vmNameSchema;
const job = vmNameSchema;
const target = nameSchema;
const bytes = z.int().min(0);
const progress = progressSchema.optional();
/** Identifies one backup, and the VM that it was taken from. */
const storedBackup = z.strictObject({ target, backup: backupIdSchema, vm: vmNameSchema });

/** The last backup of a VM in a repository. With `isSource`, it has none of its own there, and was restored from this one. */
const foundBackup = z.strictObject({ name, uid, id: backupIdSchema, atMs: z.number(), isSource: optionalTrue });
/** The last backup of a VM in a repository. */
export type FoundBackup = z.infer<typeof foundBackup>;

/**
 * Creates a stopped VM whose volumes wait for their data. Without `of`, the data comes from a file. `labels` has the
 * name in the label of each volume's file system.
 */
const restore = z.strictObject({
  type: z.literal('backupRestore'),
  name,
  uid,
  spec: vmSpecSchema,
  on: hostId,
  of: storedBackup.optional(),
  /** The time of the data in `of`. */
  savedAtMs: since(9, 'omit', z.number().optional()),
  labels: z.array(nameSchema).max(VOLUMES_MAX),
  /**
   * The volumes that serve images and shares of the guest's own configuration. They come after the volumes of the spec.
   */
  declared: z.array(declaredVolumeSchema).max(VOLUMES_MAX).optional(),
  /** What happens once the VM has its data: it starts, stays stopped, or boots as a test and is then deleted. */
  after: z.enum(['start', 'stay', 'test']),
  stateVersion: stateVersionSchema.optional(),
  /** The revision of the VM's virtual hardware. Default: the first revision. */
  hardware: hardwareRevisionSchema.optional(),
  /** Only for an image-based VM. */
  identity: bootIdentitySchema.optional(),
  /** `spec` has the real sizes of the volumes. The VM's spec gets these, from before they grew. */
  specSizes: z.array(volumeSizeSchema).max(VOLUMES_MAX).optional(),
  /**
   * MiB of data in each volume. Set if the data fits into the host's pools, but the full sizes of the volumes do not.
   */
  dataMib: z.array(z.int().min(0)).max(VOLUMES_MAX).optional(),
  /** The host gets only the volumes, because it cannot run the VM. */
  dataOnly: optionalTrue,
  /** Messages about the settings that the restore had to remove from the spec. */
  leftOut: leftOutSchema.optional(),
  /** The volumes that the backup lacks. They begin empty, and stay out of backups. */
  excluded: z.array(nameSchema).max(VOLUMES_MAX).optional(),
  annotations: annotationsSchema.optional(),
  /** The VM that was saved. */
  copyOf: since(9, 'omit', copyOfSchema.optional()),
  /** The VM is protected against deletion once it has its data. */
  protect: optionalTrue,
  /** The schedules whose retention applies to the backups of the original VM. */
  schedules: z.array(vmNameSchema).max(SCHEDULES_MAX).optional(),
});

/** New keys of a target, which a server has tried on its repository. */
const keysDraft = z.strictObject({
  /** The target as that server saw it. The command is refused if it has changed since. */
  base: z.strictObject({
    settings: targetSettingsSchema,
    keys: targetKeysSchema.optional(),
    recipient: recipientSchema.optional(),
  }),
  settings: targetSettingsSchema,
  keys: targetKeysSchema,
  recipient: recipientSchema.optional(),
  /** The secrets that `keys` names. */
  values: z.array(targetSecretSchema).min(1).max(2),
  isNewKey: z.boolean(),
});

/** Commands about backups, exports and imports. */
export const BACKUP_COMMANDS = [
  z.strictObject({
    type: z.literal('backupTargetAdd'),
    name: target,
    settings: loggedSettingsSchema,
    /** What the host has read from the repository. A retry does not read it again. */
    draft: z
      .strictObject({
        recipient: recipientSchema.optional(),
        /** Its secret is from a `backupKeysStore`. */
        keys: since(9, 'refuse', targetKeysSchema.optional()),
        /** The secret from which those keys were taken over. */
        replaces: since(9, 'refuse', targetSecretNameSchema.optional()),
        found: since(9, 'omit', z.array(foundBackup).max(FOUND_MAX).optional()),
      })
      .optional(),
  }),
  /** Stores the keys of a target that is about to be added, so that no repository exists before its key does. */
  z.strictObject({ type: z.literal('backupKeysStore'), target, value: targetSecretSchema }),
  /** Gives a target the key, login and files that an admin has asked for. */
  z.strictObject({ type: z.literal('backupTargetKeys'), name: target, draft: keysDraft }),
  /** The same, on the leader's own initiative. */
  z.strictObject({ type: z.literal('backupKeysRenew'), name: target, draft: keysDraft }),
  /** An admin has read the key in `secret`, the former keys are gone from the repository, or the leader's work has failed. */
  z.strictObject({
    type: z.literal('backupKeysReport'),
    name: target,
    secret: targetSecretNameSchema.optional(),
    report: z.discriminatedUnion('type', [
      z.strictObject({ type: z.enum(['seen', 'retired']) }),
      z.strictObject({ type: z.literal('failed'), message: z.string().max(512) }),
    ]),
  }),
  /**
   * Changes a target. `recipient` is the public key with which secrets are sealed for it. With null, the target no
   * longer opens secrets.
   */
  z.strictObject({
    type: z.literal('backupTargetSet'),
    name: target,
    files: targetFilesSchema,
    recipient: recipientSchema.nullable().optional(),
  }),
  z.strictObject({ type: z.literal('backupTargetRemove'), name: target }),
  z.strictObject({ type: z.literal('backupScheduleAdd'), name, settings: scheduleSettingsSchema }),
  z.strictObject({ type: z.literal('backupScheduleSet'), name, changes: scheduleChangesSchema }),
  z.strictObject({ type: z.literal('backupScheduleRemove'), name }),
  // Backs up a VM. `quiesce` asks the guest to freeze its file systems. `full` reads all data, and not only the
  // changes.
  z.strictObject({ type: z.literal('backupNow'), name, target, quiesce: quiesceSchema, full: optionalTrue }),
  z.strictObject({ type: z.literal('backupExport'), name, quiesce: quiesceSchema }),
  /** Checks a repository and reads one backup. `on` is the host that does it. */
  z.strictObject({ type: z.literal('backupVerify'), on: hostId, of: storedBackup }),
  /** Checks a repository and reads all of it. */
  z.strictObject({ type: z.literal('backupTargetVerify'), on: hostId, name: target }),
  /** Applies the retention of all schedules now, and frees all unused data. */
  z.strictObject({ type: z.literal('backupTargetPrune'), on: hostId, name: target }),
  z.strictObject({ type: z.literal('backupDelete'), on: hostId, of: storedBackup }),
  restore,
  /** Gives an existing VM the data of a backup, which has these volumes as of `atMs`. */
  z.strictObject({
    type: z.literal('backupRestoreInPlace'),
    name,
    on: hostId,
    of: storedBackup,
    atMs: z.number(),
    volumes: z.array(z.strictObject(savedVolumeFields)).max(VOLUMES_MAX),
    start: z.boolean(),
  }),
  /**
   * Reports that the new volumes of a restore in place are complete. Stops a running VM. For a stopped VM, swaps in the
   * new volumes and ends the job.
   */
  z.strictObject({ type: z.literal('backupExchange'), hostId, job, bytes }),
  z.strictObject({ type: z.literal('backupCancel'), job }),
  /** The host of a VM asks for the backup that a schedule wants at `slotMs`. Ignored unless that backup is due. */
  z.strictObject({ type: z.literal('backupDue'), hostId, name, schedule: name, slotMs: z.number() }),
  /**
   * The host begins a job. Refused while the job must wait for other jobs. Ignored unless the job has been started
   * exactly `starts` times.
   */
  z.strictObject({ type: z.literal('backupStart'), hostId, job, starts: z.int().min(0).optional() }),
  z.strictObject({ type: z.literal('backupProgress'), hostId, job, bytes, progress }),
  /** The VM of a test has its data, and starts. */
  z.strictObject({ type: z.literal('backupBoot'), hostId, job }),
  /**
   * The host reports the end of an attempt, which usually ends the job too.
   * - `made`: the new backup. With `isBase`, its snapshot is kept for the next backup.
   * - `isUntidy`: the repository has unfinished backups to prune.
   * - `isPoolFull`: the attempt failed for lack of space on the host.
   * - `isUnreadable`: stored data was wrong or missing.
   */
  z.strictObject({
    type: z.literal('backupEnd'),
    hostId,
    job,
    bytes,
    ok: z.boolean(),
    message: z.string().max(512),
    isUntidy: optionalTrue,
    /** The command is ignored unless the job is running, and has been started this many times. */
    starts: z.int().min(1).optional(),
    /** The failure may be transient, so another attempt is worthwhile. */
    isPassing: optionalTrue,
    isTargetFull: optionalTrue,
    /** A check reads a repository in parts, called slices. Set if it has read one slice, and has more to read. */
    slices: slicesSchema.optional(),
    progress,
    /** How long the job took, by the host's monotonic clock. */
    tookMs: z.int().min(0).optional(),
    /** The result of storing the cluster's state in the target. */
    state: stateResultSchema.optional(),
    /** The templates that the job has stored or found in its target. */
    templates: z
      .array(z.strictObject({ image: imageIdSchema, backup: backupIdSchema }))
      .max(TEMPLATES_MAX)
      .optional(),
    isPoolFull: optionalTrue,
    isUnreadable: optionalTrue,
    /** The last good backups that a prune has not found. */
    vanished: z
      .array(storedBackup.omit({ target: true }))
      .max(VANISHED_MAX)
      .optional(),
    made: z.strictObject({ id: backupIdSchema, atMs: z.number(), isBase: z.boolean() }).optional(),
  }),
  /**
   * The leader ends the jobs of `lost` hosts, and drops the snapshots and unfinished backup steps that are no longer
   * needed. A backup or restore that has begun only pauses, until its host is also listed in `gone`.
   */
  z.strictObject({
    type: z.literal('backupSweep'),
    lost: z.array(hostId).max(4096).optional(),
    gone: z.array(hostId).max(4096).optional(),
  }),
  /** The leader gives a backup job a new snapshot in place of a lost one. Ignored unless a renewal is due. */
  z.strictObject({ type: z.literal('backupRenew'), job }),
  /** The leader has an untidy target pruned. */
  z.strictObject({ type: z.literal('backupTidy'), on: hostId, name: target }),
  /** The leader notes that a schedule has made no good backup of a VM for too long. */
  z.strictObject({ type: z.literal('backupOverdue'), name, schedule: name }),
  /** The leader starts the copy or the check that a schedule needs next. */
  z.strictObject({ type: z.literal('backupFollowUp'), on: hostId, schedule: name }),
  /**
   * The leader starts the next test of a schedule. If `plan` is a string, it explains why no host can boot the backup.
   */
  z.strictObject({
    type: z.literal('backupTestDue'),
    schedule: name,
    of: storedBackup,
    plan: z.union([restore, z.string().max(512)]),
  }),
] as const;

type Any = z.infer<(typeof BACKUP_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type BackupCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
