/** Starts the page: opens the session and the watch, and draws the frame. */
import { h, render } from 'preact';
import { problemOf } from './api/request.ts';
import { openSession } from './api/session.ts';
import { App } from './frame/app.ts';
import { handleKeys } from './frame/keys.ts';
import { handleLinks } from './live/address.ts';
import { identify } from './live/caller.ts';
import { followCluster } from './live/cluster.ts';
import { connect } from './live/connection.ts';
import { followVms } from './live/vms.ts';
import { empty } from './parts/page.ts';

const root = document.getElementById('app') ?? document.body;

// A new link to an open page differs only in its fragment, which loads nothing.
addEventListener('hashchange', () => location.hash.startsWith('#code=') && location.reload());

try {
  await openSession();
  await Promise.all([identify(), connect()]);
  followVms();
  followCluster();
  handleLinks();
  handleKeys();
  render(h(App, null), root);
} catch (error) {
  render(
    h(
      'main',
      { class: 'door' },
      h('h1', { class: 'logo' }, 'n3x'),
      empty('Open this page with a new link', problemOf(error).message, 'n3xctl ui'),
    ),
    root,
  );
}
