/**
 * Warnings about API keys and certificates that are about to expire or have expired. Logins need none, because they
 * last while they are used. Nor does a host's own certificate, which never expires.
 */
import type { Host } from '../../model/host/host.ts';
import { DAY_MS, fullKeyName, type Key } from '../../model/user/user.ts';
import type { Warning, WarningCode } from '../../model/warning/warning.ts';
import type { ClusterState } from '../state/state.ts';

/** The maximum time before an expiry at which its warning begins. */
const NOTICE_MS = 14 * DAY_MS;
/**
 * A key counts as in use if it was used within this time before the notice period. That is long enough to include
 * monthly jobs.
 */
const IN_USE_MS = 32 * DAY_MS;
/**
 * A key with a lifetime under a week was made for one job, and gets no warning. The warning of an expired key also
 * lasts this long.
 */
const WEEK_MS = 7 * DAY_MS;

/** A warning about a credential that must be replaced. */
export interface Expiry extends Pick<Warning, 'name' | 'message'> {
  readonly kind: 'key' | 'host';
  /** `expiring` or `expired`. The topics differ so that a channel sends a second notification at the expiry. */
  readonly topic: string;
  readonly code: WarningCode;
}

function expiryText(endMs: number, wallMs: number): string {
  const days = Math.ceil((endMs - wallMs) / DAY_MS);
  return days <= 0 ? 'has expired' : `expires within ${days === 1 ? 'a day' : `${days} days`}`;
}

/**
 * Whether a certificate should have been renewed: less than a quarter of its lifetime is left, and less than
 * {@link NOTICE_MS}. Clients of a CA renew one when a third is left.
 */
export function isRenewalLate({ fromMs, toMs }: { fromMs: number; toMs: number }, wallMs: number): boolean {
  return toMs - wallMs < Math.min(NOTICE_MS, (toMs - fromMs) / 4);
}

function certificateExpiry({ name, facts }: Host, wallMs: number): Expiry[] {
  const validity = facts?.certificate;
  if (validity === undefined || !isRenewalLate(validity, wallMs)) return [];
  const code = validity.toMs <= wallMs ? 'CertificateExpired' : 'CertificateExpiring';
  const message = `the certificate of its remote API ${expiryText(validity.toMs, wallMs)}: renew api.certificate_file`;
  return [{ kind: 'host', name, topic: code === 'CertificateExpired' ? 'expired' : 'expiring', code, message }];
}

/**
 * Returns the warning for a program's API key (type `machine`) that is in use, and is about to expire or has just
 * expired.
 */
function keyExpiry(state: ClusterState, key: Key, wallMs: number): Expiry | undefined {
  const { id, type, user, createdAtMs, expiresAtMs, usedAtMs } = key;
  const lifeMs = expiresAtMs - createdAtMs;
  const leftMs = expiresAtMs - wallMs;
  if (type !== 'machine' || lifeMs < WEEK_MS) return undefined;
  if (leftMs > Math.min(NOTICE_MS, lifeMs / 2) || leftMs < -WEEK_MS) return undefined;
  // Skips the key of a user who is disabled or no longer exists.
  if (user !== undefined && state.table('user').get(user)?.disabled !== false) return undefined;
  const follow = [...state.table('follow').all()].find((one) => one.key.id === id);
  const isUsed = usedAtMs !== undefined && expiresAtMs - usedAtMs < NOTICE_MS + IN_USE_MS;
  if (follow === undefined && !isUsed) return undefined;
  const installAdvice =
    follow === undefined ? 'give it to the program' : `run \`n3xctl follow set ${follow.name} --key KEY\``;
  const message = `the API key ${fullKeyName(key)} ${expiryText(expiresAtMs, wallMs)}: create another, ${installAdvice}, and then run \`n3xctl key revoke ${id}\``;
  return leftMs <= 0
    ? { kind: 'key', name: id, topic: 'expired', code: 'KeyExpired', message }
    : { kind: 'key', name: id, topic: 'expiring', code: 'KeyExpiring', message };
}

/** The API keys in use that expire soon, or have just expired, at the wall-clock time `wallMs`. */
export function keyExpiries(state: ClusterState, wallMs: number): Expiry[] {
  return [...state.table('key').all()].flatMap((key) => keyExpiry(state, key, wallMs) ?? []);
}

/** Returns the hosts' CA-issued certificates that are overdue for renewal or have expired. */
export function certificateExpiries(state: ClusterState, wallMs: number): Expiry[] {
  return [...state.hosts()].flatMap((host) => certificateExpiry(host, wallMs));
}
