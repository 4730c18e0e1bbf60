/**
 * Serves the web UI on the remote API: its files and its WebSockets. n3xd loads this module on the first request from a
 * browser.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { ROUTES } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { bridge, bridgedAt, type FarEnd, tokenOf } from '@n3x/serve/bridge';
import { readPage } from '@n3x/serve/built-files';
import { Site } from '@n3x/serve/site';
import { knownCaller } from '../access/authenticator.ts';
import { CONSOLE, SCREEN } from './handlers/console.ts';
import { UPLOAD } from './handlers/images.ts';
import { failureOf, type GuestStreams, openUpgrade, refuse, type UpgradeContext } from './handlers/upgrade.ts';

/** Time in ms for which the files stay in memory. */
const CACHE_MS = 60_000;
const KINDS = { openVmConsole: CONSOLE, openVmScreen: SCREEN, openImageUpload: UPLOAD };

let site: Promise<Site> | undefined;

function pathOf({ url = '' }: IncomingMessage): string {
  return url.split('?', 1)[0] ?? '';
}

/** Answers with a file of the page or the manual. Rejects with `N3X_NOT_FOUND`, or `N3X_INTERNAL` if the page is missing. */
export async function answerFile(request: IncomingMessage, response: ServerResponse): Promise<void> {
  if (site === undefined) {
    site = readPage().then((page) => new Site(page));
    setTimeout(() => {
      site = undefined;
    }, CACHE_MS).unref();
  }
  await (await site).answer(pathOf(request), request, response);
}

/**
 * Opens the streams that a WebSocket is bridged to: a console, a VNC console or an upload. They are cut when the caller
 * loses access.
 */
async function openFarEnd(
  { backend }: UpgradeContext,
  request: IncomingMessage,
  disconnected: AbortSignal,
): Promise<FarEnd> {
  const denied = new AbortController();
  let opened: GuestStreams | undefined;
  const cut = (): void => {
    opened?.output.destroy();
    opened?.input?.destroy();
  };
  const kind = KINDS[bridgedAt(pathOf(request))];
  opened = await openUpgrade(backend, kind, request, disconnected, ({ code, message }) => {
    denied.abort(new N3xError(code, `your access has ended: ${message}`));
    cut();
  });
  if (denied.signal.aborted) cut();
  return { ...opened, explainEnd: () => denied.signal.throwIfAborted() };
}

/** Answers a WebSocket, with the checks and the audit line of the API's own upgrade. Never rejects. */
export async function answerWebSocket(
  context: UpgradeContext,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<void> {
  const failed = (error: unknown) => failureOf(context, request, error, 'WebSocket');
  try {
    // A browser cannot set this header on a WebSocket. Copy the key there, where the API's own checks look for it.
    request.headers.authorization = `Bearer ${tokenOf(request)}`;
    const entered = context.enter(request, ROUTES[bridgedAt(pathOf(request))]);
    // A page can read an error only from an open WebSocket. So an authenticated caller who is refused still gets one,
    // with the error. Other clients are refused here.
    await entered.catch((error: unknown) => {
      if (knownCaller(request) === undefined) throw error;
    });
    bridge(request, socket, head, {
      open: (gone) => entered.then(() => openFarEnd(context, request, gone)),
      failureOf: (error) => failed(error).body.error,
    });
  } catch (error) {
    refuse(socket, failed(error));
  }
}
