/** The pages that a browser sees before it has a session: the login, and the explanation that it needs a new link. */
import type { ErrorBody } from '@n3x/core/base/errors';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { IS_HOSTED, problemOf } from '../api/request.ts';
import { STORAGE_KEY } from '../api/session.ts';
import { button, type View } from '../parts/elements.ts';
import { empty } from '../parts/page.ts';

const frame = (...children: View[]): View =>
  h(
    'main',
    { class: 'door' },
    h('h1', { class: 'logo' }, 'n3x'),
    ...children,
    IS_HOSTED && h('p', null, h('a', { href: '/manual/guides/logins.html' }, 'About logins')),
  );

const needsLink = ({ message }: ErrorBody): View =>
  empty('Open the web UI with a new link', message, IS_HOSTED ? 'n3xctl user link' : 'n3xctl ui');

/** Renders the page that explains why the browser has no session. */
export const noSessionPage = (error: unknown): View => frame(needsLink(problemOf(error)));

/**
 * The login page of an invitation link. It uses the link only after a click, because some link previews run scripts.
 */
export function Login({ invitation }: { invitation: string }): View {
  const [problem, setProblem] = useState<ErrorBody>();
  const [isBusy, setBusy] = useState(false);
  // Reloads the page without the invitation, which is in the fragment of the URL.
  const openApp = () => location.replace(location.pathname + location.search);
  const submit = () => {
    if (isBusy) return;
    setBusy(true);
    import('../api/login.ts')
      .then(({ logIn }) => logIn(invitation))
      .then(openApp, (error) => {
        setProblem(problemOf(error));
        setBusy(false);
      });
  };
  const isLinkInvalid = problem?.code === 'N3X_TOKEN_INVALID';
  const text = problem?.message ?? 'The link works once. This browser then stays logged in.';
  return frame(
    h('div', { role: 'status' }, isLinkInvalid ? needsLink(problem) : empty('Log in with this browser', text)),
    !isLinkInvalid && button(isBusy ? 'Logging in…' : 'Log in', submit, 'primary'),
    localStorage.getItem(STORAGE_KEY) !== null && button('Keep my current login', openApp),
  );
}
