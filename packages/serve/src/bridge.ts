/**
 * Bridges a WebSocket of the web UI to a console, a screen or an upload (the "far end"), because a browser cannot use
 * the API's own upgrades. Binary frames carry bytes, and text frames carry JSON.
 */
import type { IncomingMessage } from 'node:http';
import type { Duplex, Readable, Writable } from 'node:stream';
import { ROUTES } from '@n3x/core/api/routes';
import { CONSOLE_INPUT_HEADER, CONSOLE_OTHERS_HEADER } from '@n3x/core/api/schemas';
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { type WebSocket, WebSocketServer } from 'ws';

const OPERATIONS = ['openVmConsole', 'openVmScreen', 'openImageUpload'] as const;
const FRAME_BYTES_MAX = 2 * 1024 * 1024;

/** An operation that has a WebSocket. */
export type BridgedOperation = (typeof OPERATIONS)[number];

/** Returns the part of the page's bytes that the guest gets. Undefined ends the connection. */
export type Filter = (bytes: Buffer) => Buffer | undefined;

/** The far end of a bridge. */
export interface FarEnd {
  readonly output: Readable;
  readonly input: Writable | null;
  /** The headers of the API's answer. */
  readonly headers?: IncomingMessage['headers'];
  /** Set if the page has read-only access. */
  readonly filter?: Filter | undefined;
  /** Called when the far end has closed. Throws the reason, if there is one that the user must see. */
  explainEnd(): Promise<void> | void;
}

/** How a server reaches the far end. */
export interface FarEndOpener {
  /** The signal fires when the page has left. */
  open(signal: AbortSignal): Promise<FarEnd>;
  failureOf(error: unknown): ErrorBody;
}

/** The token or key of a request. A browser cannot set headers here, so it is the second subprotocol. */
export function tokenOf({ headers }: IncomingMessage): string {
  return headers['sec-websocket-protocol']?.split(',')[1]?.trim() ?? '';
}

/** The operation at a path. Throws `N3X_NOT_FOUND`. */
export function bridgedAt(path: string): BridgedOperation {
  const pattern = path.replace(/^(\/v1\/\w+\/)[^/]+/, '$1:name');
  const found = OPERATIONS.find((operation) => ROUTES[operation].path === pattern);
  if (found !== undefined) return found;
  throw new N3xError('N3X_NOT_FOUND', 'only serial consoles, VNC consoles and uploads have a WebSocket');
}

/** Pipes bytes both ways, with backpressure. Resolves when either side has ended. */
function relayBytes(page: WebSocket, { output, input, filter }: FarEnd, pageClosed: AbortSignal): Promise<unknown> {
  return new Promise((end) => {
    output.on('data', (bytes: Buffer) => {
      output.pause();
      page.send(bytes, { binary: true }, () => output.resume());
    });
    output.once('end', end).once('close', end).on('error', end).resume();
    input?.once('close', end).on('error', end);
    input?.on('drain', () => page.resume());
    page.on('message', (bytes, isBinary) => {
      if (!isBinary || !Buffer.isBuffer(bytes) || input?.writable !== true) return;
      const passed = filter === undefined ? bytes : filter(bytes);
      if (passed === undefined) input.destroy();
      else if (passed.length > 0 && !input.write(passed)) page.pause();
    });
    page.resume();
    pageClosed.addEventListener('abort', end);
    if (pageClosed.aborted || output.destroyed || input?.destroyed) end(undefined);
  });
}

/** Opens the far end, sends the first JSON frame, and relays bytes until either side closes. */
async function runBridge(page: WebSocket, opener: FarEndOpener): Promise<void> {
  const pageClosed = new AbortController();
  const { signal } = pageClosed;
  page.on('error', () => page.terminate());
  page.once('close', () => pageClosed.abort());
  // Hold back early frames until the far end is open.
  page.pause();
  try {
    const far = await opener.open(signal);
    const input = far.filter === undefined && far.headers?.[CONSOLE_INPUT_HEADER] !== 'none';
    page.send(JSON.stringify({ input, others: far.headers?.[CONSOLE_OTHERS_HEADER] }));
    await relayBytes(page, far, signal);
    far.output.destroy();
    far.input?.destroy();
    if (!signal.aborted) await far.explainEnd();
  } catch (error) {
    if (!signal.aborted) page.send(JSON.stringify({ error: opener.failureOf(error) }));
  } finally {
    page.resume();
    page.close(1000);
  }
}

/**
 * Accepts the WebSocket. It sends `{input, others}` and then bytes, until either side closes. `input` says whether the
 * user may type, and `others` names who else has the console open. A failure is `{error}`.
 */
export function bridge(request: IncomingMessage, socket: Duplex, head: Buffer, opener: FarEndOpener): void {
  const protocols = OPERATIONS.map((operation) => ROUTES[operation].answer.protocol);
  new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: FRAME_BYTES_MAX,
    // One message in each turn of the event loop. Handling many in a row can outlast a busy leader's election timeout.
    allowSynchronousEvents: false,
    handleProtocols: (offered) => protocols.find((protocol) => offered.has(protocol)) ?? false,
  }).handleUpgrade(request, socket, head, (page) => void runBridge(page, opener));
}
