/** A collector on loopback, for tests. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { exportRequest } from './otlp.ts';

/** Starts a collector that keeps every request. Replace `answer` to make it fail. */
export async function testCollector(server: Server = createServer()) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const requests: (Pick<IncomingMessage, 'url' | 'headers'> & { body: string })[] = [];
  const collector = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    answer: (response: ServerResponse): unknown => response.end('{}'),
    spans: () => requests.flatMap(({ body }) => spansIn(body)),
    close: () => server.close().closeAllConnections(),
  };
  server.on('request', (request, response) => {
    let body = '';
    request.on('data', (part) => (body += part));
    request.on('end', () => {
      requests.push({ url: request.url, headers: request.headers, body });
      collector.answer(response);
    });
  });
  return collector;
}

function spansIn(body: string) {
  return (JSON.parse(body) as ReturnType<typeof exportRequest>).resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans
      .flatMap(({ spans }) => spans)
      .map((span) => {
        const all = [...resource.attributes, ...span.attributes];
        return {
          ...span,
          attributes: Object.fromEntries(all.map(({ key, value }) => [key, value.stringValue ?? value.intValue])),
        };
      }),
  );
}
