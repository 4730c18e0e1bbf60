/** Notes about secrets that hosts get as the files of a backup target. A target knows only their paths. */
import { firstFew } from '../base/first-few.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { BackupTarget } from '../model/backup/backup-target.ts';
import type { Note } from '../model/note.ts';
import type { Secret } from '../model/secret/secret.ts';

/** Hosts write secrets into the folder `secrets` beside their API socket. */
function isFileOf({ name }: Secret, path: string | undefined): boolean {
  return path?.endsWith(`/secrets/${name}`) === true;
}

function usesSecret({ settings }: BackupTarget, secret: Secret): boolean {
  const { keyFile, credentialsFile, caFile, sshKeyFile, knownHostsFile } = settings;
  return [keyFile, credentialsFile, caFile, sshKeyFile, knownHostsFile].some((path) => isFileOf(secret, path));
}

function isDeliveredTo(hosts: Secret['hosts'], host: string): boolean {
  return hosts === 'all' || hosts.includes(host);
}

/**
 * Returns a warning for each backup target whose repository key is this secret, after the secret's value has changed.
 */
export function changedKeyNotes(state: ClusterState, secret: Secret): Note[] {
  if (secret.hosts.length === 0) return [];
  return [...state.table('backuptarget').all()]
    .filter(({ settings }) => isFileOf(secret, settings.keyFile))
    .map(({ name }) => ({
      code: 'BackupKeyChanged',
      message: `it is the key of backup target ${name}, and n3x does not change the password of that repository: backups and restores fail until \`restic key add\` has added the new value there, or you set the old value again. Keep your copy of the old key`,
    }));
}

/**
 * Returns a warning for each backup target that needs this secret as a file, if some hosts lose it because it now goes
 * only to `hosts`.
 */
export function withdrawnFileNotes(state: ClusterState, secret: Secret, hosts: Secret['hosts']): Note[] {
  const hostsLosingFile = [...state.hosts()]
    .map(({ name }) => name)
    .filter((name) => isDeliveredTo(secret.hosts, name) && !isDeliveredTo(hosts, name));
  if (hostsLosingFile.length === 0) return [];
  return [...state.table('backuptarget').all()]
    .filter((target) => usesSecret(target, secret))
    .map(({ name }) => ({
      code: 'BackupFileWithdrawn',
      message: `backup target ${name} needs this secret as a file, so its backups and restores fail on ${firstFew(hostsLosingFile, 4)}: deliver the secret again, or name another file with \`n3xctl backup target set ${name}\``,
    }));
}
