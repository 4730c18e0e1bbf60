/**
 * The OpenTofu resource `n3x_backup_target`. The provider never reads a key or a login from the cluster. A destroyed
 * target leaves its repository and its key.
 */

import type { TargetView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { TARGET_PARTS, targetSettingsSchema } from '@n3x/core/model/backup/backup-target';
import { nameSchema } from '@n3x/core/model/names';
import { z } from 'zod';
import { ACCEPT, callAccepting } from './consent.ts';
import { existsAlready, type Resource, showNotes, type Task, type Written } from './resource.ts';

/** `Wo` means write-only: tofu passes such a value to the provider, but does not store it. */
const value = z.string().optional();

const schema = targetSettingsSchema
  .extend({
    name: nameSchema,
    ...ACCEPT,
    /** Whether its key opens the cluster's secrets. */
    secrets: z.boolean().default(true),
    keyWo: value,
    credentialsWo: value,
    caWo: value,
    sshKeyWo: value,
    knownHostsWo: value,
    /** A plan cannot see the write-only values, so the user changes this number to have new ones written. */
    valuesWoVersion: z.int().optional(),
  })
  .refine((one) => one.valuesWoVersion !== undefined || TARGET_PARTS.every((part) => one[`${part}Wo`] === undefined), {
    path: ['valuesWoVersion'],
    message: 'is missing: begin with 1, and raise it for each new value',
  });
type Settings = z.infer<typeof schema>;

async function viewOf({ cluster, id }: Task): Promise<TargetView | undefined> {
  return (await cluster.targets()).items.find(({ name }) => name === id);
}

async function find(task: Task): Promise<Settings | undefined> {
  const target = await viewOf(task);
  if (target === undefined) return undefined;
  const { name, settings, recipient } = target;
  if (settings === undefined) throw new N3xError(ERROR_CODES.forbidden, `only admins manage backup target ${name}`);
  const { valuesWoVersion: version } = task.state;
  return {
    name,
    ...settings,
    secrets: recipient !== undefined,
    valuesWoVersion: typeof version === 'number' ? version : undefined,
  };
}

function filesOf({ keyFile, credentialsFile, caFile, sshKeyFile, knownHostsFile }: Settings) {
  return { keyFile, credentialsFile, caFile, sshKeyFile, knownHostsFile };
}

function valuesOf({ keyWo, credentialsWo, caWo, sshKeyWo, knownHostsWo }: Settings) {
  return { key: keyWo, credentials: credentialsWo, ca: caWo, sshKey: sshKeyWo, knownHosts: knownHostsWo };
}

async function write(task: Task, settings: Settings, isNew: boolean): Promise<Written> {
  const { cluster, id } = task;
  const { accept = [] } = settings;
  const request = { params: { name: id }, accept };
  const about = `backup target ${id}`;
  cluster.clearCache();
  const actual = await find(task);
  if (isNew && actual !== undefined) throw existsAlready('backup target', id);
  const { repository, secrets } = settings;
  if (actual === undefined) {
    const values = valuesOf(settings);
    const hasValues = Object.values(values).some((value) => value !== undefined);
    const body = { repository, secrets, ...filesOf(settings), ...(hasValues && { values }) };
    showNotes(task, about, await callAccepting(cluster, about, 'addBackupTarget', { ...request, body }));
    cluster.clearCache();
    return {};
  }
  const dropped = TARGET_PARTS.filter(
    (part) => actual[`${part}File`] !== undefined && settings[`${part}File`] === undefined,
  );
  if (dropped.some((part) => settings[`${part}Wo`] === undefined))
    throw new N3xError(
      ERROR_CODES.invalid,
      `${about}: a file can only give way to the write-only value of the same name`,
    );
  const writesValues = dropped.length > 0 || settings.valuesWoVersion !== actual.valuesWoVersion;
  const { key, ...login } = valuesOf(settings);
  const body = { secrets, ...filesOf(settings), ...(writesValues && { values: login }) };
  showNotes(task, about, await callAccepting(cluster, about, 'setBackupTarget', { ...request, body }));
  if (writesValues && key !== undefined)
    showNotes(task, about, await callAccepting(cluster, about, 'rotateBackupKey', { ...request, body: { key } }));
  cluster.clearCache();
  return {};
}

export const BACKUP_TARGET: Resource<Settings> = {
  kind: 'backuptarget',
  schema,
  fixed: ['name', 'repository'],
  find,
  expected: (settings) => {
    const { name, repository, secrets, valuesWoVersion } = settings;
    return { name, repository, secrets, valuesWoVersion, ...filesOf(settings) };
  },
  write,
  delete: ({ cluster, id }) => cluster.context.call('removeBackupTarget', { params: { name: id } }),
};
