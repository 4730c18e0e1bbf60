/** This tab's connection to the watch that all tabs share, and the tab's clock. Both pause while the tab is hidden. */
import type { ErrorBody } from '@n3x/core/base/errors';
import { IS_HOSTED } from '../api/request.ts';
import { session } from '../api/session.ts';
import { Cell } from './cell.ts';
import { type Change, HEARTBEAT_MS, type Presence, SharedWatch, type WatchMessage } from './shared-watch.ts';

/** Whether somebody can see this tab. */
export const visible = new Cell(!document.hidden);
/** Grows whenever this tab may have missed changes. It is 0 until the first watch opens. */
export const watchGeneration = new Cell(0);
/** Grows whenever the user's roles change. */
export const rightsGeneration = new Cell(0);
/** The latest batch of changes. */
export const changes = new Cell<readonly Change[]>([]);
/** Why the watch is down. */
export const outage = new Cell<ErrorBody | undefined>(undefined);
/** The time in ms since 1970. It advances every few seconds. */
export const clock = new Cell(Date.now());

function openPort(): MessagePort {
  // A shared worker has no window, so a browser may deny it a certificate that the user has accepted.
  if (!IS_HOSTED && typeof SharedWorker === 'function')
    return new SharedWorker('/assets/watch-worker.js', { type: 'module' }).port;
  // Some mobile browsers have no shared workers. They show one tab at a time anyway.
  const { port1, port2 } = new MessageChannel();
  new SharedWatch().connect(port1);
  return port2;
}

/** Joins the shared watch. Call it once, when the session is open. Resolves when the watch has opened or failed. */
export function connect(): Promise<unknown> {
  const port = openPort();
  port.onmessage = ({ data }: MessageEvent<WatchMessage>) => {
    if (data.type === 'changes') return changes.set(data.changes);
    outage.set(data.type === 'down' ? data.problem : undefined);
    if (data.type === 'open') watchGeneration.set(watchGeneration.value + 1);
  };
  const reportVisibility = (shown: boolean) => {
    visible.set(shown);
    port.postMessage({ token: session.token, visible: shown } satisfies Presence);
    if (shown) clock.set(Date.now());
  };
  document.addEventListener('visibilitychange', () => reportVisibility(!document.hidden));
  addEventListener('pagehide', () => reportVisibility(false));
  setInterval(() => reportVisibility(!document.hidden), HEARTBEAT_MS);
  reportVisibility(!document.hidden);
  // Callers wait for the watch, because a read before it opens would have to be repeated.
  return new Promise((resolve) => {
    port.addEventListener('message', resolve, { once: true });
    setTimeout(resolve, HEARTBEAT_MS);
  });
}
