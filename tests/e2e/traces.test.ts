/** Three real daemons and a guest send their spans to one collector. */
import { hash } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { testCollector } from '@n3x/agent/observe/traces/test-collector';
import { startCli } from '@n3x/cli/testing/run-cli';
import t from 'tap';
import { Http1Connection } from '../bench/adapters/http1-connection.ts';
import { Cluster, until } from './cluster.ts';

const CLIENT = { traceId: '1a'.repeat(16), spanId: '2b'.repeat(8) };
const PRIVATE = 'not-for-the-collector';

const collector = await testCollector();
const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy().finally(collector.close));
const ON = `[trace]\nendpoint = "http://${collector.address}"\n`;
const n2 = cluster.host(1);

/** Runs n3xctl on n2, and returns the trace id that it prints. */
async function traced(line: string, input = ''): Promise<string | undefined> {
  const env = { N3X_SOCKET: n2.socket, TRACEPARENT: `00-${CLIENT.traceId}-${CLIENT.spanId}-01` };
  const { code, stderr } = await startCli([...line.split(' '), '--trace'], { env, stdin: new PassThrough().end(input) })
    .result;
  if (code !== 0) throw new Error(`${line}: ${stderr}`);
  return /^trace: (\w+)$/m.exec(stderr)?.[1];
}

/** Waits until a trace has these spans, each written as `name@host` or `name@`. */
function trace(id: string | undefined, ...wanted: string[]) {
  return until(`trace ${id} has ${wanted}`, 150_000, async () => {
    const spans = collector.spans().filter(({ traceId }) => traceId === id);
    const names = spans.map(({ name, attributes }) => `${name}@${attributes['host.name']}`);
    const roots = spans.filter(({ parentSpanId }) => parentSpanId === undefined);
    if (!wanted.every((one) => names.some((name) => name.startsWith(one)))) throw new Error(`it has ${names}`);
    const isWhole = spans.every(
      (span) => span.parentSpanId === undefined || roots.some(({ spanId }) => spanId === span.parentSpanId),
    );
    return isWhole && { names, roots, links: roots.flatMap(({ links = [] }) => links) };
  });
}

/** The id of the VM's trace that a command begins. */
async function begun(line: string): Promise<string | undefined> {
  return (await trace(await traced(line), 'apply@n2')).links.find(({ traceId }) => traceId !== CLIENT.traceId)?.traceId;
}

await t.test('a reload turns traces on', async (t) => {
  for (const host of cluster.hosts) if (host !== n2) await host.configure(ON);
  await cluster.form();
  t.match(await n2.call(['host', 'cordon', 'n1', '--trace']), { code: 0, stderr: /recorded no trace/ });
  await n2.configure(ON);
  await n2.kill('SIGHUP');
  await until('a change has a trace', 60_000, () => traced('host cordon n2'));
  t.equal(await traced('vm list'), undefined, 'a read has none');
});

await t.test('a request has spans from all hosts, and links to its client and its VM', async (t) => {
  const id = await traced(
    `vm create db --memory 96M --no-ssh --ready process --stop-timeout 1s --volume data:16M:/${PRIVATE}`,
  );
  const everywhere = cluster.hosts.flatMap(({ name }) => ['sync', 'commit', 'apply'].map((span) => `${span}@${name}`));
  const { links } = await trace(id, 'POST /v1/vms@n2', 'wait for leader@n2', ...everywhere);
  t.same(links[0], CLIENT);
  const ofVm = links.find(({ traceId }) => traceId !== CLIENT.traceId)?.traceId;
  const { roots } = await trace(ofVm, 'vm create@', 'decide@', 'create volume@n3', 'build@n3', 'start@n3', 'ready@n3');
  t.match(roots, [{ links: [{ traceId: id }], attributes: { 'n3x.vm': 'db', 'n3x.outcome': 'running' } }]);
});

await t.test('a move is one trace over both hosts', async (t) => {
  await traced('host uncordon n1');
  const { roots } = await trace(
    await begun('vm migrate db --to n1'),
    'vm move@',
    'stop@n3',
    'copy volume@n1',
    'start@n1',
  );
  t.match(roots, [{ attributes: { 'n3x.outcome': 'running' } }]);
  await traced('vm stop db');
});

await t.test('a retry on another host joins the trace, and no span has private text', async (t) => {
  await traced('secret set pw', PRIVATE);
  for (const { socket } of [n2, cluster.host(2)]) {
    const connection = await Http1Connection.open(socket);
    await connection.send(
      'POST',
      '/v1/vms/db/annotations',
      JSON.stringify({ set: { a: PRIVATE } }),
      'n3x-request-id: twice\r\n',
    );
    connection.close();
  }
  const route = 'POST /v1/vms/:name/annotations';
  const { roots, names } = await trace(hash('sha256', 'twice').slice(0, 32), `${route}@n2`, `${route}@n3`, 'apply@n3');
  t.equal(new Set(roots.map(({ spanId }) => spanId)).size, 2);
  t.equal(names.filter((name) => name === 'apply@n3').length, 1);
  for (const text of [PRIVATE, btoa(PRIVATE)]) t.notOk(collector.requests.some(({ body }) => body.includes(text)));
});

await t.test('a silent collector holds up neither requests, nor a reload, nor a stop', async (t) => {
  collector.answer = () => undefined;
  const before = collector.requests.length;
  await traced('project create a');
  await until('all hosts wait for it', 60_000, async () => collector.requests.length >= before + 3);
  t.ok(await traced('project create b'));
  await n2.configure();
  await n2.kill('SIGHUP');
  await until('traces are off', 60_000, async () => (await traced('host cordon n2')) === undefined);
  const n3 = cluster.host(2);
  t.equal(await n3.kill('SIGTERM'), 0, 'it ends in order', { log: (await n3.log()).slice(-2000) });
});
