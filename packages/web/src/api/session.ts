/** The browser's session with `n3xctl ui`. */
import { request } from './request.ts';

/** Unlike a cookie, local storage is not shared with other ports of this computer. */
const STORAGE_KEY = 'n3x-session';

interface Session {
  readonly token: string;
  readonly readOnly: boolean;
  /** The context and the default project of n3xctl. */
  readonly context?: string | null;
  readonly project?: string | null;
}

/** The session. It has no token until {@link openSession} succeeds. */
export let session: Session = { token: '', readOnly: true };

/** Continues the stored session, or exchanges the link's code for a new one. Throws if neither works. */
export async function openSession(): Promise<void> {
  const code = new URLSearchParams(location.hash.slice(1)).get('code');
  history.replaceState(null, '', location.pathname + location.search);
  const resume = () => request(localStorage.getItem(STORAGE_KEY) ?? '', '/session');
  const exchange = () => request('', '/session', { method: 'POST', body: JSON.stringify({ code }) });
  // A used link still works in the browser that used it.
  const response = await (code === null ? resume() : exchange().catch(resume));
  session = await response.json();
  localStorage.setItem(STORAGE_KEY, session.token);
}
