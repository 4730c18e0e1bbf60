/** Sets and reads the ssh keys of a guest through its agent. */

import { createHash } from 'node:crypto';
import { GUEST_LIST_MAX, type GuestReport } from '@n3x/core/api/guest-routes';
import { KEYS_PREFIX } from '@n3x/core/guest/login';
import { keysText, SSH_KEY } from '@n3x/core/model/user/ssh-key';
import { keysWithout, type WantedKeys } from '@n3x/core/model/vm/guest-keys';
import { KEYS_TOO_EARLY, keysScript } from '@n3x/core/runner/seed-keys';
import { type GuestAgent, unlessRefused } from './client.ts';
import { guestText, ITEMS_MAX } from './commands.ts';
import { type GuestProcess, withAgent } from './port.ts';

/** Time limits in ms: for starting the script in the guest, and for its end. */
const START_TIMEOUT_MS = 15_000;
const SCRIPT_TIMEOUT_MS = 60_000;

/**
 * Sets the ssh keys with a script, and resolves once the guest has confirmed them. qemu-ga's own key commands are not
 * used: they know no other account, and keep no record.
 */
export async function setKeys(guest: GuestProcess, uid: string, wanted: WantedKeys): Promise<void> {
  // The start and the wait are separate calls. A freeze of the guest's file systems interrupts a call, which is then
  // repeated. A repeated wait must not start a second script.
  const pid = await withAgent(guest, START_TIMEOUT_MS, (agent) => agent.start(keysScript(uid, wanted)));
  const { code, said } = await withAgent(guest, SCRIPT_TIMEOUT_MS, (agent) => agent.ended(pid));
  if (code === KEYS_TOO_EARLY) throw new Error('cloud-init has not finished');
  if (code !== 0) throw new Error(said || 'the script for the keys has failed');
}

/**
 * Returns the key in a line of authorized_keys, without its options, as a list of one. Empty if the line has no key.
 */
function parseKeyLine(line: string): string[] {
  const words = line.trim().split(/\s+/, 64);
  const at = words.findIndex((word, index) => SSH_KEY.test(`${word} ${words[index + 1]}`));
  if (at < 0 || words[0]?.startsWith('#')) return [];
  return [`${words[at]} ${words[at + 1]} ${guestText(words.slice(at + 2).join(' '))}`.trim()];
}

/**
 * Returns root's authorised ssh keys, or undefined if the agent cannot read them. Agents before 5.2 have no command for
 * this, so the file is read instead. NixOS has two further files: one from its configuration, and one with the VM's
 * keys from n3x.
 */
export async function readRootKeys(agent: GuestAgent, isNixos: boolean): Promise<string[] | undefined> {
  const linesOf = async (path: string) => (await unlessRefused(agent.read(path)))?.split('\n', ITEMS_MAX);
  const linesInHome = async () => {
    const home = (await linesOf('/etc/passwd'))?.find((line) => line.startsWith('root:'))?.split(':')[5];
    return home === undefined ? undefined : await linesOf(`${home}/.ssh/authorized_keys`);
  };
  const listed = await unlessRefused(agent.execute('guest-ssh-get-authorized-keys', { username: 'root' }));
  const homeLines = listed?.keys ?? (await linesInHome());
  const nixosLines = isNixos ? await linesOf('/etc/ssh/authorized_keys.d/root') : undefined;
  const n3xLines = nixosLines && (await linesOf(`${KEYS_PREFIX}root`));
  // In a guest of an older n3x, the last two files are the same, so drop duplicates.
  return (
    (homeLines ?? nixosLines) &&
    [...(homeLines ?? []), ...new Set([...(nixosLines ?? []), ...(n3xLines ?? [])])].flatMap(parseKeyLine)
  );
}

/** Converts keys to their form in a report. The fingerprint is that of `ssh-keygen -l`. */
export function shownKeys(found: readonly string[], { keys }: WantedKeys): GuestReport['rootKeys'] {
  return found.slice(0, GUEST_LIST_MAX).map((key) => {
    const [, , blob = '', comment = ''] = SSH_KEY.exec(key) ?? [];
    const digest = createHash('sha256').update(blob, 'base64').digest('base64').replace(/=+$/, '');
    return { fingerprint: `SHA256:${digest}`, comment, isInSpec: keysWithout([key], keys).length === 0 };
  });
}

/** The result of the last attempt of {@link setKeys} to set the wanted keys. */
export interface KeysResult {
  readonly isConfirmed: boolean;
  readonly problem?: string | undefined;
}

/**
 * Returns why the wanted keys cannot count as confirmed, or undefined if they can. `isSet`: the script has reported
 * success.
 */
function whyUnconfirmed(
  wanted: WantedKeys,
  rootKeys: readonly string[] | undefined,
  isSet: boolean,
): string | undefined {
  if (rootKeys === undefined) return isSet ? undefined : 'no guest agent reports its ssh keys';
  // The removed keys that root still has.
  const stillAccepted = keysWithout(wanted.removed, keysWithout(wanted.removed, rootKeys));
  if (stillAccepted.length > 0) return `root still accepts ${keysText(stillAccepted)}`;
  const lacking = keysWithout(wanted.keys, rootKeys);
  if (lacking.length > 0) return `root lacks ${keysText(lacking)}`;
  return isSet || wanted.removed.length === 0 ? undefined : 'root has them, but a removed key may open another account';
}

/** Decides whether the guest has the wanted keys, according to what the guest itself reports. */
export function judgeLogin(
  wanted: WantedKeys,
  rootKeys: readonly string[] | undefined,
  last: KeysResult,
): GuestReport['login'] {
  const why = [whyUnconfirmed(wanted, rootKeys, last.isConfirmed), last.problem].filter(Boolean).join('; ');
  if (why === '') return { isConfirmed: true, message: 'confirmed by the guest' };
  return { isConfirmed: false, message: guestText(`not confirmed by the guest: ${why}`) };
}
