/** Starts the page: opens the session and the watch, and draws the frame. */
import { h, render } from 'preact';
import { IS_HOSTED } from './api/request.ts';
import { openSession } from './api/session.ts';
import { App } from './frame/app.ts';
import { Login, noSessionPage } from './frame/door.ts';
import { handleKeys } from './frame/keys.ts';
import { handleLinks } from './live/address.ts';
import { identify, watchCaller } from './live/caller.ts';
import { watchCluster } from './live/cluster.ts';
import { connect, rightsGeneration } from './live/connection.ts';
import { watchVms } from './live/vms.ts';

const root = document.getElementById('app') ?? document.body;

// A new link differs from an open page only in its fragment, so the browser would not reload by itself.
addEventListener('hashchange', () => /^#(code|login)=/.test(location.hash) && location.reload());

async function start(): Promise<void> {
  await openSession();
  await Promise.all([identify(), connect()]);
  watchCaller();
  watchVms();
  watchCluster();
  handleLinks();
  handleKeys();
  const draw = () => render(h(App, null), root);
  rightsGeneration.listen(draw);
  draw();
}

const invitation = IS_HOSTED ? new URLSearchParams(location.hash.slice(1)).get('login') : null;
if (invitation === null) await start().catch((error) => render(noSessionPage(error), root));
else render(h(Login, { invitation }), root);
