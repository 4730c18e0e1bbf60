/**
 * Turns the key and credential files of a backup target into restic's options and environment. Their content goes
 * nowhere else.
 */

import { N3xError } from '@n3x/core/base/errors';
import { sftpLogin, TARGET_PARTS, type TargetPart, type TargetSettings } from '@n3x/core/model/backup/backup-target';
import { open, stat } from '../base/disk.ts';
import { childEnvironment } from '../base/exec.ts';
import { readSmallText } from '../base/small-file.ts';

/** Variables that a credentials file may set, and whether their values are secret. */
const IS_SECRET_VARIABLE: Readonly<Record<string, boolean>> = {
  AWS_ACCESS_KEY_ID: true,
  AWS_SECRET_ACCESS_KEY: true,
  AWS_SESSION_TOKEN: true,
  AWS_DEFAULT_REGION: false,
  RESTIC_REST_USERNAME: false,
  RESTIC_REST_PASSWORD: true,
};
const FILE_NAMES: Readonly<Record<TargetPart, string>> = {
  key: 'key file',
  credentials: 'credentials file',
  ca: 'CA file',
  sshKey: 'ssh key',
  knownHosts: 'file of known hosts',
};
/** Largest key or credentials file, in bytes. */
const FILE_BYTES_MAX = 1_048_576;

/** How restic reaches a repository. */
export interface Access {
  readonly options: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Secret strings to redact from restic's output. */
  readonly secrets: readonly string[];
}

async function checkFile(what: string, path: string, host: string): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  const isUsable = found?.isFile() === true && found.size > 0 && found.size <= FILE_BYTES_MAX;
  const file = isUsable ? await open(path, 'r').catch(() => undefined) : undefined;
  if (file !== undefined) return await file.close();
  const flaw = isUsable ? 'cannot be read' : 'is empty, too large or not a regular file';
  const problem = found === undefined ? 'does not exist' : flaw;
  throw new N3xError('N3X_REFUSED', `the ${what} ${path} ${problem} on host ${host}: put it on every host`);
}

/** Rejects with `N3X_REFUSED` unless this host can read the files of a target, apart from those of the parts in `except`. */
export async function checkTargetFiles(
  settings: TargetSettings,
  host: string,
  except: readonly TargetPart[] = [],
): Promise<void> {
  for (const part of TARGET_PARTS) {
    const path = settings[`${part}File`];
    if (path !== undefined && !except.includes(part)) await checkFile(FILE_NAMES[part], path, host);
  }
}

/** Parses a credentials file. Throws `N3X_REFUSED`, with `where` as the name of the file. */
export function parseVariables(text: string, where: string): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [at, line] of text.split('\n').entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue;
    const [, name = '', , value = ''] = /^(?:export )?(\w+)=(["']?)(\P{Cc}*)\2$/u.exec(line.trim()) ?? [];
    if (!Object.hasOwn(IS_SECRET_VARIABLE, name)) {
      const names = Object.keys(IS_SECRET_VARIABLE).join(', ');
      throw new N3xError('N3X_REFUSED', `line ${at + 1} of ${where} must be NAME=VALUE, with one of ${names}`);
    }
    variables[name] = value;
  }
  return variables;
}

/** The options of ssh and sftp for an SFTP target. */
export function sshOptions({ repository, sshKeyFile, knownHostsFile }: TargetSettings): string[] {
  const { user, port } = sftpLogin(repository) ?? {};
  return [
    '-oBatchMode=yes',
    '-oConnectTimeout=15',
    '-oServerAliveInterval=30',
    ...(sshKeyFile === undefined ? [] : ['-oIdentitiesOnly=yes', '-i', sshKeyFile]),
    ...(knownHostsFile === undefined ? [] : [`-oUserKnownHostsFile=${knownHostsFile}`]),
    ...(user === undefined ? [] : [`-oUser=${user}`]),
    ...(port === undefined ? [] : [`-oPort=${port}`]),
  ];
}

/** The command that reaches an SFTP target. Undefined for other targets. */
export function sshCommand(settings: TargetSettings): string | undefined {
  const host = sftpLogin(settings.repository)?.host?.replace(/[[\]]/g, '');
  return host && `ssh ${sshOptions(settings).join(' ')} ${host} -s sftp`;
}

/**
 * Returns restic's option for an SFTP target, or none for other targets. It replaces the whole ssh command, because
 * restic 0.14 cannot add options to it.
 */
export function sftpCommandOption(settings: TargetSettings): string[] {
  const command = sshCommand(settings);
  return command === undefined ? [] : ['--option', `sftp.command=${command}`];
}

/**
 * Reads the files of a target, and returns how restic reaches it. Rejects with `N3X_REFUSED`, and never quotes a file's
 * content. `host` is this host's name.
 */
export async function accessTo(settings: TargetSettings, host: string): Promise<Access> {
  const { repository, keyFile, credentialsFile, caFile } = settings;
  await checkTargetFiles(settings, host);
  const variables =
    credentialsFile === undefined
      ? {}
      : parseVariables(await readSmallText(credentialsFile), `${credentialsFile} on host ${host}`);
  // Without these keys, restic would ask a cloud's metadata service for the machine's credentials.
  if (repository.startsWith('s3:') && !(variables['AWS_ACCESS_KEY_ID'] && variables['AWS_SECRET_ACCESS_KEY'])) {
    throw new N3xError(
      'N3X_REFUSED',
      'S3 needs --credentials, a file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
    );
  }
  // restic reads these two variables only since 0.16.1. Every version takes them in the URL.
  const { RESTIC_REST_USERNAME: user, RESTIC_REST_PASSWORD: password = '' } = variables;
  const login = user === undefined ? '' : `${encodeURIComponent(user)}:${encodeURIComponent(password)}@`;
  const inherited = Object.entries(childEnvironment()).filter(([name]) => !/^(?:RESTIC|AWS|MINIO)_/.test(name));
  const secrets = Object.entries(variables).flatMap(
    ([name, value]) => (IS_SECRET_VARIABLE[name] === true && value) || [],
  );
  return {
    options: [...sftpCommandOption(settings), ...(caFile === undefined ? [] : ['--cacert', caFile])],
    env: {
      ...Object.fromEntries(inherited),
      ...variables,
      RESTIC_REPOSITORY: repository.replace(/^rest:https?:\/\//, (start) => `${start}${login}`),
      RESTIC_PASSWORD_FILE: keyFile,
      TZ: 'UTC',
    },
    secrets: secrets.flatMap((secret) => [secret, encodeURIComponent(secret)]),
  };
}
