/** The browser's session with `n3xctl ui`, or its login at a host. */
import { N3xError } from '@n3x/core/base/errors';
import { IS_HOSTED, problemOf, request } from './request.ts';

/**
 * The localStorage key of the token. A cookie would also be sent to other ports of the same host, where guests may
 * answer.
 */
export const STORAGE_KEY = 'n3x-session';

interface Session {
  readonly token: string;
  readonly readOnly: boolean;
  /** The context and the default project of n3xctl. */
  readonly context?: string | null;
  readonly project?: string | null;
}

/** The session. It has no token until {@link openSession} succeeds. */
export let session: Session = { token: '', readOnly: true };

async function resumeLogin(): Promise<void> {
  // Reload when another tab logs in or out.
  addEventListener('storage', ({ key }) => key === STORAGE_KEY && location.reload());
  const token = localStorage.getItem(STORAGE_KEY);
  if (token === null) throw new N3xError('N3X_UNAUTHENTICATED', 'This browser is not logged in at this address.');
  await request(token, '/v1/whoami').catch((error: unknown) => {
    // Other errors do not block the login. The page shows them itself, and waits until they clear.
    if (problemOf(error).code === 'N3X_UNAUTHENTICATED') throw error;
  });
  session = { token, readOnly: false };
}

/** Revokes the key of this browser, and forgets it. If that rejects, the key stays for another attempt. */
export async function logOut(): Promise<void> {
  await request(session.token, '/v1/logout', { method: 'POST' }).catch((error: unknown) => {
    if (problemOf(error).code !== 'N3X_UNAUTHENTICATED') throw error;
  });
  localStorage.removeItem(STORAGE_KEY);
  location.reload();
}

/** Continues the stored session, or exchanges the link's code for a new one. Throws if neither works. */
export async function openSession(): Promise<void> {
  if (IS_HOSTED) return resumeLogin();
  const code = new URLSearchParams(location.hash.slice(1)).get('code');
  history.replaceState(null, '', location.pathname + location.search);
  const resume = () => request(localStorage.getItem(STORAGE_KEY) ?? '', '/session');
  const exchange = () => request('', '/session', { method: 'POST', body: JSON.stringify({ code }) });
  // A used link still works in the browser that used it.
  const response = await (code === null ? resume() : exchange().catch(resume));
  session = await response.json();
  localStorage.setItem(STORAGE_KEY, session.token);
}
