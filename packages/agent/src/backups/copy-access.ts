/**
 * Gives one restic process access to both targets of a copy. That needs workarounds, because a process has only one ssh
 * command, one list of certificate authorities (CAs) and one S3 login.
 */
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { sftpLogin, type TargetSettings } from '@n3x/core/model/backup/backup-target';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { mkdir, readFile } from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';
import { type Access, accessTo, sftpCommandOption, sshCommand } from './credentials.ts';
import type { ResticHost } from './restic-host.ts';

const S3_LOGIN = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN', 'AWS_DEFAULT_REGION'];

/** The system's CA bundle on NixOS and Debian. */
const SYSTEM_AUTHORITIES = '/etc/ssl/certs/ca-certificates.crt';

/**
 * A script that takes the place of ssh in restic's PATH. It runs the source's ssh command if restic asks for the
 * placeholder host `from.invalid`, and otherwise the destination's.
 */
const SSH_SWITCH = `#!/bin/sh
set -f
PATH=$N3X_PATH
case " $* " in
  *' from.invalid '*) exec $N3X_SSH_FROM ;;
  *) exec $N3X_SSH_TO ;;
esac
`;

/** Rewrites an SFTP repository address to name `server`, and drops its user and port. */
function withServer(server: string, { repository }: TargetSettings): string {
  return repository.startsWith('sftp://')
    ? repository.replace(/^sftp:\/\/[^/]+/, `sftp://${server}`)
    : repository.replace(/^sftp:[^:]+/, `sftp:${server}`);
}

/**
 * Installs {@link SSH_SWITCH}, and returns the environment that routes each repository to its own ssh command through a
 * placeholder host name.
 */
async function switchedSsh(from: TargetSettings, to: TargetSettings, host: ResticHost, path = '') {
  const bin = join(host.directory, 'bin');
  await mkdir(bin, { recursive: true, mode: 0o700 });
  if ((await unlessMissing(readFile(join(bin, 'ssh'), 'utf8'))) !== SSH_SWITCH)
    await writeFileAtomically(join(bin, 'ssh'), SSH_SWITCH, 0o700);
  return {
    PATH: `${bin}:${path}`,
    N3X_PATH: path,
    N3X_SSH_FROM: sshCommand(from),
    N3X_SSH_TO: sshCommand(to),
    RESTIC_FROM_REPOSITORY: withServer('from.invalid', from),
    RESTIC_REPOSITORY: withServer('to.invalid', to),
  };
}

/**
 * Returns the `--cacert` options for both targets. With any `--cacert`, restic no longer trusts the system's CAs, so a
 * target without a CA file gets the system's bundle.
 */
function authorityOptions(both: readonly TargetSettings[], system = SYSTEM_AUTHORITIES): string[] {
  const withTls = both.filter(({ repository }) => /^(?:rest:https:|s3:(?!http:))/.test(repository));
  if (withTls.every(({ caFile }) => caFile === undefined)) return [];
  return withTls.flatMap(({ caFile = system }) => ['--cacert', caFile]);
}

/** How restic reaches both targets of a copy. Rejects with `N3X_REFUSED`. */
export async function copyAccess(from: TargetSettings, to: TargetSettings, host: ResticHost): Promise<Access> {
  const source = await accessTo(from, host.name);
  const target = await accessTo(to, host.name);
  const both = [from, to];
  if (
    both.every(({ repository }) => repository.startsWith('s3:')) &&
    S3_LOGIN.some((name) => source.env[name] !== target.env[name])
  )
    throw new N3xError(
      'N3X_REFUSED',
      'restic cannot copy between S3 targets with different credentials: use one credentials file',
    );
  // Take the environment of the source if that is S3, for its keys, and otherwise that of the destination. Drop the
  // REST login: each one is already in its URL, and restic would send these two variables to a server whose URL has
  // none.
  const {
    RESTIC_REST_USERNAME: _user,
    RESTIC_REST_PASSWORD: _password,
    ...env
  } = from.repository.startsWith('s3:') ? source.env : target.env;
  const bothSftp = both.every(({ repository }) => sftpLogin(repository) !== undefined);
  return {
    options: [...(bothSftp ? [] : both.flatMap(sftpCommandOption)), ...authorityOptions(both, env['SSL_CERT_FILE'])],
    env: {
      ...env,
      RESTIC_FROM_REPOSITORY: source.env['RESTIC_REPOSITORY'],
      RESTIC_FROM_PASSWORD_FILE: from.keyFile,
      RESTIC_REPOSITORY: target.env['RESTIC_REPOSITORY'],
      RESTIC_PASSWORD_FILE: to.keyFile,
      ...(bothSftp && (await switchedSsh(from, to, host, env['PATH']))),
    },
    secrets: [...source.secrets, ...target.secrets],
  };
}
