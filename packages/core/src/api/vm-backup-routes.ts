/**
 * Routes of backups, exports and imports of VMs; `routes.ts` joins them with all others. A target is a restic
 * repository that the cluster knows by a name. A job is one background task, such as a backup, a restore or a check.
 */
import { z } from 'zod';
import { backupJobSchema, manifestSchema } from '../model/backup/backup-job.ts';
import { standingSchema } from '../model/backup/backup-maintenance.ts';
import {
  backupScheduleSchema,
  scheduleChangesSchema,
  scheduleSettingsSchema,
} from '../model/backup/backup-schedule.ts';
import { backupTargetSchema, targetFilesSchema, targetSettingsSchema } from '../model/backup/backup-target.ts';
import { nameSchema } from '../model/names.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { warningSchema } from '../model/warning/warning.ts';
import { noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema } from './schemas.ts';
import { SLOW } from './slow-work.ts';
import { ARCHIVE_MEDIA_TYPE, IMPORT_UPGRADE } from './vm-archive.ts';

/** A backup in a repository. */
export const backupViewSchema = z.object({
  id: z.string(),
  target: z.string(),
  vm: z.string(),
  /** Distinguishes VMs that have had the same name. */
  vmUid: z.string(),
  /** Set if this cluster has deleted that VM since. */
  vmDeleted: z.literal(true).optional(),
  /** Set if another VM has that name now, and was not restored from that VM. */
  ofNamesake: z.literal(true).optional(),
  /** The name of the cluster that made it. */
  cluster: z.string(),
  /** The id of that cluster. */
  clusterId: z.string(),
  /** When its data was captured. */
  atMs: z.number(),
  /** The log index of its job, or of the merge that brought it. Absent if an early release has made it. */
  order: z.int().optional(),
  /** Null for a backup that a user asked for. No retention deletes those. */
  schedule: z.string().nullable(),
  /** Whether the guest was stopped, running or quiesced at that time. */
  consistency: z.string(),
  /** The size of all its volumes. */
  sizeMib: z.int(),
  /** For a copy: the id of the backup in its first target. */
  original: z.string().optional(),
});
/** A backup in a repository. */
export type BackupView = z.infer<typeof backupViewSchema>;

/** A target as clients see it. Only those who may read the whole cluster get its settings. */
export const targetViewSchema = backupTargetSchema.partial({ settings: true }).extend({
  /** The former hosts that could read the key or the login that it keeps. */
  exposedBy: z.array(z.string()).optional(),
});
/** A target as clients see it. */
export type TargetView = z.infer<typeof targetViewSchema>;

/** A schedule as clients see it. */
export const scheduleViewSchema = backupScheduleSchema.omit({ agingIndex: true }).extend({
  nextAtMs: z.number(),
  vms: z.array(z.string()),
  /** The state of its maintenance tasks: the copy to a second target, checks, and restore tests. */
  followUps: z.array(standingSchema),
});
/** A schedule as clients see it. */
export type ScheduleView = z.infer<typeof scheduleViewSchema>;

/** A job as clients see it. */
export const jobViewSchema = backupJobSchema.omit({ saved: true }).extend({
  /** Set if the job is older than the VM that has the name in `vm` now. */
  ofNamesake: z.literal(true).optional(),
  /** The job that blocks this job. It has no name if the caller may not see it. */
  waitsFor: z.object({ name: z.string().optional(), type: backupJobSchema.shape.type }).optional(),
});
/** A job as clients see it. */
export type JobView = z.infer<typeof jobViewSchema>;

const target = nameSchema.optional();
const nameParams = z.strictObject({ name: vmNameSchema });
const targetParams = z.strictObject({ name: nameSchema });
const projectQuery = readQuerySchema.extend({ project: projectNameSchema.optional() });
/** Whether the repository key of a target also decrypts the cluster's secrets. A new target's key does by default. */
const secrets = z.boolean().optional();
/** Whether the guest flushes and freezes its file systems first. Default: if its agent answers. */
const quiesce = z.boolean().optional();
/** A key or a login. Handlers validate it themselves, so that no error message quotes it. */
const privateText = z.string().optional();
/** The values that the target keeps itself, each in the place of its file. */
const values = z
  .strictObject({
    key: privateText,
    credentials: privateText,
    ca: privateText,
    sshKey: privateText,
    knownHosts: privateText,
  })
  .optional();
/** `backup` is 8 to 64 digits of an id, or the name of a VM in `project`, which means its newest backup. */
const backupRefSchema = z.strictObject({
  backup: z.string().min(1).max(64),
  project: projectNameSchema.optional(),
  target,
});
/**
 * The host and the pool of the new VM, and whether it starts. `strict` refuses the request instead of dropping a
 * setting that the cluster cannot keep.
 */
const newVmFields = {
  host: nameSchema.optional(),
  pool: nameSchema.optional(),
  start: z.boolean().default(true),
  strict: z.boolean().optional(),
};
const jobAnswer = { type: 'json', schema: z.object({ job: jobViewSchema, notes: z.array(z.string()) }) } as const;
const scheduleAnswer = {
  type: 'json',
  schema: changeResponseSchema.extend({ schedule: scheduleViewSchema, ...noteShape, notes: z.array(z.string()) }),
} as const;
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;
const REPOSITORY_ERRORS = ['N3X_DRIVER', 'N3X_CORRUPT'] as const;

/** Routes of backups, by operation id. */
export const VM_BACKUP_ROUTES = routeTable('backups', {
  listBackupTargets: {
    method: 'GET',
    path: '/v1/backup-targets',
    summary: 'List backup targets',
    access: { action: 'read', resource: 'backuptarget', verb: 'list', anywhere: true },
    query: readQuerySchema,
    answer: { type: 'json', schema: listSchema(targetViewSchema) },
    errors: READ,
  },
  addBackupTarget: {
    method: 'PUT',
    path: '/v1/backup-targets/:name',
    slow: SLOW.repository,
    summary: 'Add a backup target',
    description:
      'The host opens the repository with the key, and creates it if it is missing. Without a key, n3x generates one, or takes the one that it has kept for this repository.',
    access: { action: 'govern', resource: 'backuptarget', verb: 'add' },
    dryRun: true,
    params: targetParams,
    body: targetSettingsSchema.extend({ secrets, values }),
    answer: { type: 'json', schema: changeResponseSchema.extend({ isNewRepository: z.boolean(), ...noteShape }) },
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  setBackupTarget: {
    method: 'POST',
    path: '/v1/backup-targets/:name/settings',
    slow: SLOW.repository,
    summary: 'Change the key or the login of a backup target, or whether its key opens the secrets',
    access: { action: 'govern', resource: 'backuptarget', verb: 'set' },
    params: targetParams,
    body: targetFilesSchema.extend({ secrets, values }),
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  revealBackupKey: {
    method: 'GET',
    path: '/v1/backup-targets/:name/key',
    summary: 'Read the key of a backup target, also of a removed one',
    description: 'After a rotation, the former key opens the repository until the new one has been read.',
    access: { action: 'reveal', resource: 'backuptarget', verb: 'reveal' },
    params: targetParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: z.object({ name: nameSchema, value: z.string(), encoding: z.literal('base64') }) },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_REFUSED', 'N3X_CORRUPT', 'N3X_STORAGE'],
  },
  rotateBackupKey: {
    method: 'POST',
    path: '/v1/backup-targets/:name/rotate',
    slow: SLOW.repository,
    summary: 'Give the repository of a backup target a new key',
    description: 'The target keeps the new key itself. The leader then removes the former key from the repository.',
    access: { action: 'govern', resource: 'backuptarget', verb: 'rotate' },
    params: targetParams,
    body: z.strictObject({ key: privateText }),
    answer: { type: 'json', schema: changeResponseSchema.extend(noteShape) },
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  removeBackupTarget: {
    method: 'DELETE',
    path: '/v1/backup-targets/:name',
    summary: 'Remove a backup target, and keep its repository and its key',
    access: { action: 'govern', resource: 'backuptarget', verb: 'remove' },
    params: targetParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: EDIT_ERRORS,
  },
  verifyBackupTarget: {
    method: 'POST',
    path: '/v1/backup-targets/:name/verify',
    summary: 'Start a job that reads and checks a whole repository',
    access: { action: 'govern', resource: 'backuptarget', verb: 'verify' },
    params: targetParams,
    answer: jobAnswer,
    errors: EDIT_ERRORS,
  },
  pruneBackupTarget: {
    method: 'POST',
    path: '/v1/backup-targets/:name/prune',
    summary: 'Start a job that deletes expired backups and unused data',
    access: { action: 'govern', resource: 'backuptarget', verb: 'prune' },
    params: targetParams,
    answer: jobAnswer,
    errors: EDIT_ERRORS,
  },
  listBackupSchedules: {
    method: 'GET',
    path: '/v1/backup-schedules',
    summary: 'List backup schedules',
    access: { action: 'read', resource: 'backupschedule', verb: 'list', anywhere: true },
    query: projectQuery,
    answer: { type: 'json', schema: listSchema(scheduleViewSchema) },
    errors: READ,
  },
  addBackupSchedule: {
    method: 'PUT',
    path: '/v1/backup-schedules/:name',
    summary: 'Add a backup schedule',
    access: { action: 'write', resource: 'backupschedule', verb: 'add' },
    dryRun: true,
    params: nameParams,
    body: scheduleSettingsSchema.partial({ target: true }),
    answer: scheduleAnswer,
    errors: EDIT_ERRORS,
  },
  setBackupSchedule: {
    method: 'POST',
    path: '/v1/backup-schedules/:name/settings',
    summary: 'Change a backup schedule',
    description:
      'A new `keep` applies to the backups that the schedule has made, and may delete some. Null turns `copyTo`, `verifyDays` or `testDays` off.',
    access: { action: 'write', resource: 'backupschedule', verb: 'set' },
    dryRun: true,
    params: nameParams,
    body: scheduleChangesSchema,
    answer: scheduleAnswer,
    errors: EDIT_ERRORS,
  },
  removeBackupSchedule: {
    method: 'DELETE',
    path: '/v1/backup-schedules/:name',
    summary: 'Remove a backup schedule, and keep its backups',
    access: { action: 'write', resource: 'backupschedule', verb: 'remove' },
    params: nameParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: EDIT_ERRORS,
  },
  listBackups: {
    method: 'GET',
    path: '/v1/backups',
    slow: SLOW.repository,
    summary: 'List the backups in the repositories',
    description: 'Backups of other clusters are for admins only. `problems` names the targets that could not be read.',
    access: { action: 'read', resource: 'backup', verb: 'list', anywhere: true },
    query: projectQuery.extend({ vm: vmNameSchema.optional(), target }),
    answer: { type: 'json', schema: listSchema(backupViewSchema).extend({ problems: z.array(z.string()) }) },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_REFUSED', ...REPOSITORY_ERRORS],
  },
  createBackup: {
    method: 'POST',
    path: '/v1/vms/:name/backups',
    summary: 'Start a backup of a VM',
    access: { action: 'operate', resource: 'backup', verb: 'create' },
    dryRun: true,
    params: nameParams,
    /** `full` reads all data, including what has not changed since the last backup. */
    body: z.strictObject({ target, quiesce, full: z.boolean().default(false) }),
    answer: jobAnswer,
    errors: EDIT_ERRORS,
  },
  getBackupManifest: {
    method: 'GET',
    path: '/v1/backups/manifest',
    slow: SLOW.repository,
    summary: 'Show the spec and the volumes of the VM in a backup',
    access: { action: 'write', resource: 'backup', verb: 'restore', anywhere: true },
    query: backupRefSchema,
    answer: { type: 'json', schema: manifestSchema },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_REFUSED', ...REPOSITORY_ERRORS],
  },
  restoreBackup: {
    method: 'POST',
    path: '/v1/backups/restore',
    slow: SLOW.repository,
    summary: 'Start restoring a VM from a backup',
    description:
      'It also needs everything that creating this VM needs. `creates.leftOut` of the job names the settings that the cluster cannot keep. ' +
      'With `inPlace`, the existing VM gets the data, and its old volumes stay without a VM. That needs `volume.restore`, `vm.wipe`, `vm.stop` and `vm.start`.',
    access: { action: 'write', resource: 'backup', verb: 'restore', anywhere: true },
    dryRun: true,
    body: backupRefSchema.extend({ as: vmNameSchema.optional(), inPlace: z.boolean().optional(), ...newVmFields }),
    answer: jobAnswer,
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  testBackup: {
    method: 'POST',
    path: '/v1/backups/test',
    slow: SLOW.repository,
    summary: 'Start a job that boots a backup without a network',
    access: { action: 'write', resource: 'backup', verb: 'test', anywhere: true },
    body: backupRefSchema.extend({ host: newVmFields.host, pool: newVmFields.pool }),
    answer: jobAnswer,
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  verifyBackup: {
    method: 'POST',
    path: '/v1/backups/verify',
    slow: SLOW.repository,
    summary: 'Start a job that checks a repository and reads one backup',
    access: { action: 'operate', resource: 'backup', verb: 'verify', anywhere: true },
    body: backupRefSchema,
    answer: jobAnswer,
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  deleteBackup: {
    method: 'POST',
    path: '/v1/backups/delete',
    slow: SLOW.repository,
    summary: 'Start a job that deletes one backup',
    access: { action: 'write', resource: 'backup', verb: 'delete', anywhere: true },
    body: backupRefSchema.extend({
      backup: z.string().regex(/^[0-9a-f]{8,64}$/, 'name the id of a backup, not its VM'),
    }),
    answer: jobAnswer,
    errors: [...EDIT_ERRORS, ...REPOSITORY_ERRORS],
  },
  listBackupJobs: {
    method: 'GET',
    path: '/v1/backup-jobs',
    summary: 'List backup jobs, oldest first',
    description: '`warnings` names the VMs whose backups have a problem, also if they have no job.',
    access: { action: 'read', resource: 'backup', verb: 'list', anywhere: true },
    query: projectQuery,
    answer: { type: 'json', schema: listSchema(jobViewSchema).extend({ warnings: z.array(warningSchema).optional() }) },
    errors: READ,
  },
  getBackupJob: {
    method: 'GET',
    path: '/v1/backup-jobs/:name',
    summary: 'Show one backup job',
    access: { action: 'read', resource: 'backup', verb: 'get' },
    params: nameParams,
    query: readQuerySchema,
    answer: { type: 'json', schema: jobViewSchema },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
  cancelBackupJob: {
    method: 'POST',
    path: '/v1/backup-jobs/:name/cancel',
    summary: 'Cancel a backup job',
    access: { action: 'write', resource: 'backup', verb: 'cancel' },
    params: nameParams,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: EDIT_ERRORS,
  },
  exportVm: {
    method: 'POST',
    path: '/v1/vms/:name/export',
    summary: 'Start an export of a VM',
    description: 'It takes a snapshot. Get the file of the job within a minute.',
    access: { action: 'write', resource: 'vm', verb: 'export' },
    params: nameParams,
    body: z.strictObject({ quiesce }),
    answer: jobAnswer,
    errors: EDIT_ERRORS,
  },
  getVmExport: {
    method: 'GET',
    path: '/v1/backup-jobs/:name/file',
    summary: 'Get the file of an export',
    access: { action: 'write', resource: 'backup', verb: 'download' },
    params: nameParams,
    answer: { type: 'bytes', mediaType: ARCHIVE_MEDIA_TYPE },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_CONFLICT', 'N3X_UNREACHABLE', 'N3X_STORAGE'],
  },
  importVm: {
    method: 'POST',
    path: '/v1/vms/:name/import',
    summary: 'Start creating a VM from a file',
    description: '`manifest` is the `vm.json` of the file. Send the whole file within a minute.',
    access: { action: 'write', resource: 'vm', verb: 'import' },
    params: nameParams,
    body: z.strictObject({ manifest: manifestSchema, ...newVmFields }),
    answer: jobAnswer,
    errors: EDIT_ERRORS,
  },
  openVmImport: {
    method: 'GET',
    path: '/v1/vms/:name/import',
    summary: 'Send the file of an import',
    description: `Needs the headers \`Connection: Upgrade\` and \`Upgrade: ${IMPORT_UPGRADE}\`. Send the file after the answer 101. The job has the result.`,
    access: { action: 'write', resource: 'vm', verb: 'import' },
    params: nameParams,
    answer: { type: 'upgrade', protocol: IMPORT_UPGRADE },
    errors: [...READ, 'N3X_NOT_FOUND', 'N3X_CONFLICT', 'N3X_UNREACHABLE', 'N3X_STORAGE'],
  },
});
