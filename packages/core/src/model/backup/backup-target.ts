/** Backup targets: restic repositories. A target keeps its key and its login as a secret, or names files on the hosts. */
import { z } from 'zod';
import { collectionMarkSchema } from '../collection/collection.ts';
import { nameSchema } from '../names.ts';
import { recipientSchema, targetSecretNameSchema } from '../secret/secret.ts';
import { since } from '../since.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { backupIdSchema } from './vm-backups.ts';

const HOST = String.raw`(?:[A-Za-z0-9][\w.-]*|\[[0-9A-Fa-f:.]+\])`;
const USER = String.raw`(?:(?<user>\w[\w.-]*)@)?`;
const SFTP_FORMS = [
  new RegExp(String.raw`^sftp://${USER}(?<host>${HOST})(?::(?<port>\d{1,5}))?/\P{Cc}+$`, 'u'),
  new RegExp(String.raw`^sftp:${USER}(?<host>[A-Za-z0-9][\w.-]*):\P{Cc}+$`, 'u'),
];
const OTHER_FORMS = [
  /^\/\P{Cc}+$/u,
  new RegExp(String.raw`^rest:https?://${HOST}(?::\d{1,5})?(?:/[\w./~%-]*)?$`),
  new RegExp(String.raw`^s3:(?:https?://)?${HOST}(?::\d{1,5})?/[\w./~%-]+$`),
];

/** Where ssh must log in for an SFTP repository. Undefined for all other repositories. */
export function sftpLogin(repository: string): Partial<Record<'user' | 'host' | 'port', string>> | undefined {
  return SFTP_FORMS.map((form) => form.exec(repository)?.groups).find((groups) => groups !== undefined);
}

/**
 * Returns why a string is not a valid repository address, or undefined. The reason never repeats the string, which may
 * contain a password.
 */
export function repositoryProblem(text: string): string | undefined {
  if (/^(?:rest:|s3:).*@|^sftp:(?:\/\/)?[^/:@]+:[^/@]+@/.test(text)) {
    return 'the repository must not contain a user with a password, because every host stores it: put them into the file of --credentials';
  }
  if (text.length <= 512 && [...SFTP_FORMS, ...OTHER_FORMS].some((form) => form.test(text))) return undefined;
  return 'a repository is /ABSOLUTE/PATH, sftp:USER@HOST:PATH, sftp://USER@HOST:PORT//PATH, s3:HOST/BUCKET or rest:https://HOST/PATH';
}

/** restic splits its ssh command into words, so these paths have no spaces or quotes. */
const fileSchema = z
  .string()
  .max(512)
  .regex(/^\/[\w./@+-]+$/, 'a file on the hosts is an absolute path from A-Z a-z 0-9 . _ - + @ /');

/** The settings that an admin gives a target. Each file must exist on every host that has volumes or answers n3xctl. */
export const targetSettingsSchema = z.strictObject({
  repository: z.string().superRefine((text, context) => {
    const message = repositoryProblem(text);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  }),
  /** The password of the repository. Without this file, the target has its own key. */
  keyFile: fileSchema.optional(),
  /** Lines of `NAME=VALUE` for S3 and REST. */
  credentialsFile: fileSchema.optional(),
  /** Certificates of the authorities that the server's certificate may come from. */
  caFile: fileSchema.optional(),
  sshKeyFile: fileSchema.optional(),
  knownHostsFile: fileSchema.optional(),
});
/** The settings that an admin gives a target. */
export type TargetSettings = z.infer<typeof targetSettingsSchema>;

/** The settings in a command. Before command format 9, every target has a key file. */
export const loggedSettingsSchema = since(9, 'refuse', targetSettingsSchema, ({ keyFile }) => keyFile === undefined);

/** The settings with which a host outside of any cluster opens a repository. */
export const fileSettingsSchema = targetSettingsSchema.required({ keyFile: true });

/** The key and credential files of a target, for an update. An omitted file stays unchanged. */
export const targetFilesSchema = targetSettingsSchema.omit({ repository: true }).partial();

/** The fields that name those files. */
export const TARGET_FILES = targetFilesSchema.keyof().options;

/** What a host needs to open a repository. A target keeps each part itself, or names its file in the field `PARTFile`. */
export const targetPartSchema = z.enum(['key', 'credentials', 'ca', 'sshKey', 'knownHosts']);
export type TargetPart = z.infer<typeof targetPartSchema>;
export const TARGET_PARTS = targetPartSchema.options;

/** What the cluster holds of a target's key and login. */
export const targetKeysSchema = z.strictObject({
  /** The secret with the values, and with the target's former keys. Each change stores a new one. */
  secret: targetSecretNameSchema,
  /** Identifies the repository that these keys were tried on. */
  masterHash: z.string().regex(/^[0-9a-f]{16}$/),
  /** The parts that have no file. */
  own: z.array(targetPartSchema).max(TARGET_PARTS.length),
  /** The private parts whose files are delivered secrets, with the versions that `secret` has copies of. */
  copied: z
    .array(z.strictObject({ part: targetPartSchema, name: vmNameSchema, valueIndex: z.int() }))
    .max(TARGET_PARTS.length),
  /** The secret for agent hosts: the login, and a password that opens the repository but none of the secrets in it. */
  forAgents: targetSecretNameSchema.optional(),
  /** Set while nobody has read a key that n3x has generated. */
  unseen: z.literal(true).optional(),
  /**
   * Set after a change of the key, until the repository has a state for the new key, and has lost the passwords of this
   * many former keys.
   */
  retiring: z.int().min(0).optional(),
});
export type TargetKeys = z.infer<typeof targetKeysSchema>;

/** Returns the server part of a repository's address, with the user for SFTP. It is empty for a local path. */
export function serverOf(repository: string): string {
  const login = sftpLogin(repository);
  if (login !== undefined) return `sftp:${login.user ?? ''}@${login.host}:${login.port ?? ''}`;
  return /^(?:rest|s3):(?:https?:\/\/)?[^/]+/.exec(repository)?.[0] ?? '';
}

/** Returns the settings with the given files replaced. */
export function withFiles(settings: TargetSettings, files: z.infer<typeof targetFilesSchema>): TargetSettings {
  const keyFile = files.keyFile ?? settings.keyFile;
  return { ...settings, ...files, ...(keyFile !== undefined && { keyFile }) };
}

/** The result of a job's attempt to store the cluster's state as of the log index `index`. */
export const stateResultSchema = z.strictObject({ index: z.int().min(1), failure: z.string().max(512).optional() });
/** The result of a job's attempt to store the cluster's state. */
export type StateResult = z.infer<typeof stateResultSchema>;

/** Maximum number of unfinished backups that a target keeps. */
export const UNFINISHED_MAX = 256;

/** A check has read `done` of its `total` slices. restic divides a repository into at most 256. */
export const slicesSchema = z.strictObject({ done: z.int().min(1).max(256), total: z.int().min(1).max(256) });
/** How far a check is. */
export type Slices = z.infer<typeof slicesSchema>;

export const backupTargetSchema = z.strictObject({
  kind: z.literal('backuptarget'),
  name: nameSchema,
  settings: targetSettingsSchema,
  /**
   * The public half of a key for secrets. That is derived from the repository, and from the target's key if the cluster
   * holds it. Absent if the target must not be able to open secrets.
   */
  recipient: recipientSchema.optional(),
  /** Absent while the target uses only files that its admin manages. */
  keys: targetKeysSchema.optional(),
  /** Why the leader's last work on its keys has failed. */
  keyFailure: z.string().max(512).optional(),
  /** The last attempt to store a copy of the cluster's state in it. */
  state: stateResultSchema.extend({ atMs: z.number() }).optional(),
  /** Present while the repository may hold data that nothing needs. `hostId` is the host that should prune it. */
  untidy: z.strictObject({ hostId: z.int().min(1).optional() }).optional(),
  /**
   * The VMs whose last backup to this target did not finish, and left steps (partial backups) that the next one can
   * build on. The oldest first.
   */
  unfinished: z
    .array(z.strictObject({ uid: z.string().max(64), hostId: z.int().min(1), atMs: z.number() }))
    .max(UNFINISHED_MAX)
    .optional(),
  /** The progress of the last check, if it did not finish. It began at `atMs`. */
  checked: slicesSchema.extend({ atMs: z.number() }).optional(),
  /** Why its last prune has failed. */
  pruneFailure: z.string().max(512).optional(),
  /** Present since a job could not read its data. `backup` is set while that concerns only one backup. */
  unreadable: z.strictObject({ message: z.string().max(512), backup: backupIdSchema.optional() }).optional(),
  createdAtMs: z.number(),
  modifiedIndex: z.int(),
  /** Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
export type BackupTarget = z.infer<typeof backupTargetSchema>;
