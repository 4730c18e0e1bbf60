/** A socket in front of a test's n3xd that records each change, as n3xd reads it. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { connect } from 'node:net';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';

/** A listening recorder. */
export interface Recorder {
  readonly socket: string;
  readonly changes: unknown[];
  close(): void;
}

function changeOf(method: string | undefined, url: string, body: string): unknown {
  const fits = ({ path }: Route) => new RegExp(`^${path.replaceAll(/:\w+/g, '[^/]+')}(\\?|$)`).test(url);
  const route = Object.values<Route>(ROUTES).find((one) => one.method === method && fits(one));
  // A request with `accept` repeats one that is recorded already.
  if (!route?.changes || /[?&](dryRun=true|accept=)/.test(url)) return undefined;
  return { method, url, body: route.body?.safeParse(JSON.parse(body || '{}')).data ?? body };
}

/** Listens at `socket`. With `refuses`, only reads reach n3xd. */
export async function record(socket: string, socketPath: string, refuses: boolean): Promise<Recorder> {
  const changes: unknown[] = [];
  const server = createServer(async (asked, answer) => {
    const { method, url: path = '', headers } = asked;
    const body = await text(asked).catch(() => '');
    const change = changeOf(method, path, body);
    if (change) changes.push(change);
    if (change && refuses)
      return void answer.writeHead(409).end('{"error":{"code":"N3X_REFUSED","message":"recorded"}}');
    const onward = request({ socketPath, method, path, headers, agent: false }, (got) => {
      answer.writeHead(got.statusCode ?? 500, got.headers).flushHeaders();
      got.pipe(answer);
    });
    answer.once('close', () => onward.destroy());
    onward.on('error', () => answer.destroy()).end(body);
  });
  server.on('upgrade', ({ url, headers }, near) => {
    const far = connect(socketPath);
    far.write([`GET ${url} HTTP/1.1`, ...Object.entries(headers).map((pair) => pair.join(': ')), '', ''].join('\r\n'));
    pipeline(near, far, near, () => far.destroy());
  });
  await once(server.listen(socket), 'listening');
  return { socket, changes, close: () => server.close().closeAllConnections() };
}
