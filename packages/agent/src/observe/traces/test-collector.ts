/** A collector on loopback, for tests. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { SpanContext } from './span.ts';

type KeyValues = { key: string; value: { stringValue?: string; intValue?: number } }[];

/** A span in OTLP's JSON. */
interface SentSpan extends SpanContext {
  parentSpanId?: string;
  name: string;
  kind: number;
  startTimeUnixNano: string;
  endTimeUnixNano: string;
  attributes: KeyValues;
  links?: SpanContext[];
  status: { code: number; message?: string };
}

interface Sent {
  resourceSpans: { resource: { attributes: KeyValues }; scopeSpans: { spans: SentSpan[] }[] }[];
}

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
  return (JSON.parse(body) as Sent).resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans
      .flatMap(({ spans }) => spans)
      .map((span) => {
        const all = [...resource.attributes, ...span.attributes];
        return {
          ...span,
          links: (span.links ?? []).map(({ traceId, spanId }) => ({ traceId, spanId })),
          attributes: Object.fromEntries(
            all.map(({ key, value }) => [key, value.stringValue ?? String(value.intValue)]),
          ),
        };
      }),
  );
}
