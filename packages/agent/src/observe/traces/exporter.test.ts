import { generateKeyPairSync } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { anchorCertificate, serverCertificate } from '@n3x/serve/certificate';
import t, { type Test } from 'tap';
import { eventually } from '../../api/remote/test-remote.ts';
import type { TraceConfig } from '../../config/config.ts';
import { fileSchema } from '../../config/schema.ts';
import { EXPORT_LIMITS, Exporter } from './exporter.ts';
import { childOf } from './span.ts';
import { testCollector } from './test-collector.ts';

const ROOT = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16) };

async function start(t: Test, limits: Partial<typeof EXPORT_LIMITS> = {}) {
  const collector = await testCollector();
  const warnings: string[] = [];
  const counts = { sent: 0, dropped: 0 };
  const config: TraceConfig = {
    endpoint: `http://${collector.address}`,
    headersFile: null,
    caFile: null,
    sampleChanges: 1,
    sampleReads: 0,
  };
  const exporter = new Exporter(
    config,
    {
      counts,
      resource: () => ({ a: 'b' }),
      journal: { log: (_level, _event, fields) => void warnings.push(JSON.stringify(fields)) },
    },
    { ...EXPORT_LIMITS, queue: 10, batch: 4, gatherMs: 1, pauseMaxMs: 10, ...limits },
  );
  t.teardown(() => exporter.close().then(collector.close));
  const add = (count: number): void => {
    for (let at = 0; at < count; at++) exporter.add(childOf(ROOT, 'x', [1, 2], { at, none: undefined }, 'Code'));
  };
  return { collector, warnings, counts, config, exporter, add };
}

t.test('closing sends the rest, in the encoding of OTLP', async (t) => {
  const { collector, exporter, add } = await start(t, { gatherMs: 600_000, closeMs: 60_000 });
  add(1);
  await exporter.close();
  const span = {
    traceId: ROOT.traceId,
    parentSpanId: ROOT.spanId,
    spanId: /^[\da-f]{16}$/,
    name: 'x',
    kind: 1,
    startTimeUnixNano: /^\d{19}$/,
    endTimeUnixNano: /^\d{19}$/,
    status: { code: 2, message: 'Code' },
    attributes: [{ key: 'at', value: { intValue: 0 } }],
  };
  const resource = { attributes: [{ key: 'a', value: { stringValue: 'b' } }] };
  t.match(JSON.parse(collector.requests[0]?.body ?? ''), {
    resourceSpans: [{ resource, scopeSpans: [{ scope: { name: 'n3xd' }, spans: [span] }] }],
  });
  t.same(
    collector.spans().map(({ attributes }) => attributes),
    [{ a: 'b', at: '0' }],
  );
});

const FAULTS: Record<string, Awaited<ReturnType<typeof testCollector>>['answer']> = {
  'is busy': (response) => response.writeHead(503, { 'retry-after': '99999' }).end(),
  'cuts the connection': (response) => response.destroy(),
  'is silent': () => undefined,
  'stops in its answer': (response) => response.write('{'),
};
for (const [name, fault] of Object.entries(FAULTS)) {
  t.test(`a collector that ${name} gets the queue later`, async (t) => {
    const { collector, counts, warnings, add } = await start(t, { answerMs: 200 });
    const { answer } = collector;
    collector.answer = fault;
    add(25);
    await eventually(() => collector.requests.length >= 2);
    t.same(counts, { sent: 0, dropped: 15 });
    collector.answer = answer;
    await eventually(() => counts.sent === 10);
    t.matchOnly(warnings, [/"dropped":15/]);
  });
}

t.test('rejected spans count as dropped, and are not sent again', async (t) => {
  const { collector, counts, add } = await start(t);
  const statuses = [401, 307, 200];
  collector.answer = (response) =>
    response.writeHead(statuses.shift() ?? 500, { location: '/other' }).end('{"partialSuccess":{"rejectedSpans":"1"}}');
  add(10);
  await eventually(() => counts.sent + counts.dropped === 10);
  t.same([counts, collector.requests.length], [{ sent: 1, dropped: 9 }, 3]);
});

t.test('closing gives a silent collector up', async (t) => {
  const { collector, counts, exporter, add } = await start(t, { answerMs: 600_000, closeMs: 10 });
  collector.answer = () => undefined;
  add(9);
  await eventually(() => collector.requests.length === 1);
  await exporter.close();
  t.same(counts, { sent: 0, dropped: 9 });
});

t.test('the library opens no socket for a retry after closing', async (t) => {
  const { collector, exporter, add } = await start(t, { closeMs: 200 });
  collector.answer = (response) => response.writeHead(503, { 'retry-after': '1' }).end();
  add(1);
  await eventually(() => collector.requests.length > 0);
  await exporter.close();
  let sockets = 0;
  const count = () => sockets++;
  subscribe('net.client.socket', count);
  await sleep(1500);
  unsubscribe('net.client.socket', count);
  t.equal(sockets, 0);
});

t.test('the warning about a busy collector says so', async (t) => {
  const { collector, warnings, add } = await start(t);
  collector.answer = (response) => response.writeHead(429, { 'retry-after': '60' }).end();
  add(1);
  await eventually(() => warnings.length > 0);
  t.match(warnings[0], 'the collector or its proxy is busy or down');
});

t.test('headers come from a file, and go only to a trusted collector', async (t) => {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
  const secure = await testCollector(createServer({ key, cert: await serverCertificate(privateKey, ['127.0.0.1']) }));
  const directory = await mkdtemp(join(tmpdir(), 'n3x-trace-'));
  t.teardown(() => rm(directory, { recursive: true }).then(secure.close));
  const headersFile = join(directory, 'headers');
  const caFile = join(directory, 'ca');
  const { config, counts, exporter, warnings, add } = await start(t, { warnEveryMs: 0 });
  const warns = (pattern: RegExp) => eventually(() => warnings.some((line) => pattern.test(line)));
  exporter.reconfigure({ ...config, endpoint: `https://${secure.address}`, headersFile });
  add(1);
  await warns(/no such file/);
  writeFileSync(headersFile, '\nAuthorization=hunter2');
  await warns(/headers:2: write a header as/);
  writeFileSync(headersFile, '\ufeff# token\r\nAuthorization: Bearer hunter2\r\n');
  await warns(/certificate/);
  t.same(secure.requests, []);
  writeFileSync(caFile, await anchorCertificate(privateKey));
  exporter.reconfigure({ ...exporter.config, caFile });
  await eventually(() => counts.sent === 1);
  t.match(secure.requests[0]?.headers, { authorization: 'Bearer hunter2', 'content-type': 'application/json' });
  t.notMatch(warnings.join(), 'hunter2');
});

t.test('an endpoint gets the path for traces, and has no credentials', async (t) => {
  const read = (endpoint: string) => fileSchema.safeParse({ trace: { endpoint } });
  for (const path of ['', '/', '/v1/traces', '/v1/traces/'])
    t.equal(read(`http://c:4318${path}`).data?.trace.endpoint, 'http://c:4318/v1/traces');
  t.equal(read('https://c/otlp').data?.trace.endpoint, 'https://c/otlp/v1/traces');
  for (const wrong of ['', 'c:4318', 'grpc://c']) t.match(read(wrong).error?.message, 'not an http or https URL');
  for (const wrong of ['https://a:b@c', 'https://c/?key=1']) t.match(read(wrong).error?.message, 'headers_file');
});
