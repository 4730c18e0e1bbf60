/** Exchanges the invitation in a link for a key. The browser makes the secret, as n3xctl does. */
import { KEY_SECRET_BYTES, keyText, parseKey } from '@n3x/core/api/key-text';
import { type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { problemOf, request } from './request.ts';
import { STORAGE_KEY } from './session.ts';

const REFUSALS: Partial<Record<ErrorCode, string>> = {
  N3X_TOKEN_USED: 'This link was used already. If that was not you, revoke that login: "n3xctl key list" shows it.',
  N3X_TOKEN_EXPIRED: 'This link has expired.',
  N3X_TOKEN_INVALID: 'This link has no invitation.',
  N3X_UNAUTHENTICATED: 'This link was revoked, or is for another cluster.',
};
/**
 * The localStorage key of the random seed of an unfinished login. With the same seed, a link yields the same API key
 * again if the first answer was lost.
 */
const SEED_KEY = 'n3x-login-seed';

/** Bytes in hex. */
export const hex = (bytes: ArrayBuffer) =>
  Array.from(new Uint8Array(bytes), (one) => one.toString(16).padStart(2, '0')).join('');

/** The name in `n3xctl key list`. */
function deviceName(): string {
  const systems = ['Android', 'iPhone', 'iPad', 'Windows', 'Mac', 'Linux'];
  return `browser@${systems.find((name) => navigator.userAgent.includes(name)) ?? 'other'}`;
}

/** Logs in, and stores the key. Rejects with `N3X_TOKEN_INVALID` if another attempt cannot help. */
export async function logIn(invitation: string): Promise<void> {
  if (parseKey(invitation) === undefined) {
    throw new N3xError('N3X_TOKEN_INVALID', 'This link has a typo, or is cut short.');
  }
  const seed = localStorage.getItem(SEED_KEY) ?? hex(crypto.getRandomValues(new Uint8Array(KEY_SECRET_BYTES)).buffer);
  // A browser that cannot store anything fails here, and the link stays valid.
  localStorage.setItem(SEED_KEY, seed);
  const secret = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(seed + invitation));
  const secretHash = hex(await crypto.subtle.digest('SHA-256', secret));
  const body = JSON.stringify({ secretHash, device: deviceName() });
  const answer = await request(invitation, '/v1/login', { method: 'POST', body }).catch((error: unknown) => {
    const refusal = REFUSALS[problemOf(error).code];
    throw refusal === undefined ? error : new N3xError('N3X_TOKEN_INVALID', refusal);
  });
  const { key: made }: { key: { id: string } } = await answer.json();
  const former = localStorage.getItem(STORAGE_KEY);
  const key = keyText({ id: made.id, secret: hex(secret) });
  localStorage.setItem(STORAGE_KEY, key);
  localStorage.removeItem(SEED_KEY);
  // Revoke the former key, which is no longer stored anywhere. Usually it is invalid already.
  if (former !== null && former !== key) await Promise.allSettled([request(former, '/v1/logout', { method: 'POST' })]);
}
