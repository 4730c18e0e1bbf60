/** Hands a message to the host's `sendmail`, which Postfix, Exim, msmtp and others provide. */
import { constants } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { N3xError } from '@n3x/core/base/errors';
import { Redactor } from '@n3x/core/base/redaction';
import type { ChannelSettings } from '@n3x/core/model/channel/channel';
import { type NotifyAction, SEND_LIMIT_MS } from '@n3x/core/ports/notify';
import { access } from '../../base/disk.ts';
import { childEnvironment, commandPath, exec } from '../../base/exec.ts';
import { textOf, titleOf } from './message.ts';

type MailSettings = Extract<ChannelSettings, { type: 'mail' }>;

/** NixOS puts the `sendmail` that its configuration has chosen here. Other packages on the host may bring one too. */
const NIXOS_WRAPPERS = '/run/wrappers/bin';

function mailPath(): string {
  return [process.env['PATH'], NIXOS_WRAPPERS, commandPath()].filter(Boolean).join(':');
}

/** The path of `sendmail`. Rejects with `N3X_REFUSED`. */
export async function findSendmail(): Promise<string> {
  for (const directory of mailPath().split(':')) {
    const path = join(directory, 'sendmail');
    const isThere = await access(path, constants.X_OK).then(
      () => true,
      () => false,
    );
    if (isThere) return path;
  }
  throw new N3xError('N3X_REFUSED', 'there is no sendmail: install one on every server, for example msmtp or Postfix');
}

/**
 * Formats the whole mail. The body is in base64, so no line of it can be too long, end the mail, or count as a header.
 */
function formatMail({ to, from }: MailSettings, action: NotifyAction): string {
  const body = Buffer.from(`${textOf(action)}\n`.replaceAll('\n', '\r\n')).toString('base64');
  return [
    ...(from === undefined ? [] : [`From: ${from}`]),
    `To: ${to.join(',\n ')}`,
    `Subject: ${titleOf(action)}`,
    `Date: ${new Date().toUTCString().replace('GMT', '+0000')}`,
    'Auto-Submitted: auto-generated',
    'MIME-Version: 1.0',
    'Content-Type: text/plain; charset=utf-8',
    'Content-Transfer-Encoding: base64',
    '',
    body.replaceAll(/.{1,76}/g, '$&\n'),
  ].join('\n');
}

/** Resolves when `sendmail` has accepted the mail. Rejects with one line. */
export async function sendMail(settings: MailSettings, action: NotifyAction, signal: AbortSignal): Promise<void> {
  const { to, from } = settings;
  const program = await findSendmail();
  const { code, stderr, spawnError } = await exec([program, '-i', ...(from === undefined ? [] : ['-f', from]), ...to], {
    input: Readable.from([formatMail(settings, action)]),
    signal,
    timeoutMs: 2 * SEND_LIMIT_MS,
    keepBytes: 4096,
    // msmtp may run a command of the admin for its password.
    env: childEnvironment({ PATH: mailPath() }),
  });
  if (code === 0) return;
  const errorText = new Redactor().clean(stderr.trim()).replaceAll(/\p{Cc}+/gu, ' ');
  throw new Error(`sendmail ended with ${spawnError ?? code ?? 'a signal'}${errorText === '' ? '' : `: ${errorText}`}`);
}
