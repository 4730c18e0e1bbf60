import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { RequestListener, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import { createServer as createTcpServer, type Server } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { anchorCertificate, pinOf, serverCertificate } from '@n3x/serve/certificate';
import t, { type Test } from 'tap';
import { testPort } from '../../../../agent/src/transport/test-port.ts';
import { readContexts } from '../../contexts/file.ts';
import { encodeInvitation } from '../../contexts/invitation.ts';
import { keySecret } from '../../contexts/key-secret.ts';
import { changeContexts, withContext } from '../../contexts/store.ts';
import { scratchDirectory } from '../../testing/api-double.ts';
import { runCli, until } from '../../testing/run-cli.ts';

const N3X_TOKEN = keySecret().text;
const CLUSTER = { id: 'ab'.repeat(16), name: 'lab', endpoints: [] };
/** Serves as a list and as the answer of `whoami`. */
const ANSWER = JSON.stringify({ items: [], principal: 'ops', grants: [], key: null, cluster: CLUSTER });
const LINES = [
  ['vm', 'list'],
  ['vm', 'logs', 'web'],
  ['vm', 'console', 'web'],
];

async function listen(t: Test, server: Server): Promise<string> {
  const port = await testPort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  return `https://127.0.0.1:${port}`;
}

async function host(t: Test, answer: RequestListener = (_, response) => response.end(ANSWER), name = '127.0.0.1') {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
  const server = createServer({ key, cert: await serverCertificate(privateKey, [name]) }, answer);
  const seen = { bytes: 0, closed: 0, paths: [] as (string | undefined)[] };
  server.on('request', ({ url }) => seen.paths.push(url));
  server.on('connection', (socket) => socket.once('close', () => seen.closed++));
  server.on('secureConnection', (socket) => socket.on('data', (chunk) => (seen.bytes += chunk.length)));
  const url = await listen(t, server);
  const pin = pinOf(privateKey);
  const ca = join(scratchDirectory(t), 'ca.pem');
  writeFileSync(ca, await anchorCertificate(privateKey));
  return {
    url,
    pin,
    ca,
    seen,
    known: { host: url, urls: [url], pins: [pin] },
    env: { N3X_TOKEN, N3X_URL: url, N3X_PIN: pin },
  };
}

function refuse(response: ServerResponse, status: number, code: string, details = {}): void {
  response.writeHead(status).end(JSON.stringify({ error: { code, message: 'no', details } }));
}

t.test('no byte of a request goes to a peer with a wrong pin, CA or name', async (t) => {
  const one = await host(t, undefined, 'elsewhere');
  const other = await host(t);
  const trusts = [{ N3X_PIN: other.pin }, {}, { N3X_CA_FILE: other.ca }, { N3X_CA_FILE: one.ca }];
  for (const trust of trusts) {
    const env = { N3X_TOKEN, N3X_URL: one.url, ...trust };
    for (const line of LINES) t.match(await runCli(line, { env }), { code: 8, stderr: /no request was sent/ });
  }
  await until(() => one.seen.closed === trusts.length * LINES.length);
  t.equal(one.seen.bytes, 0);
  t.match(await runCli(['vm', 'list'], { env: one.env }), { code: 0 });
  t.ok(one.seen.bytes > 0, 'the count works');
  await runCli(['vm', 'list'], { env: { N3X_TOKEN, N3X_URL: `${other.url}/n3x/`, N3X_CA_FILE: other.ca } });
  t.match(other.seen.paths, [/^\/n3x\/v1\/vms\?/]);
});

t.test('it passes a silent host, one without a quorum and a lonely proxy, and remembers the good one', async (t) => {
  const silent = await listen(
    t,
    createTcpServer((socket) => socket.on('error', () => socket.destroy()).resume()),
  );
  const alone = await host(t, (_, response) => refuse(response, 503, 'N3X_NO_QUORUM'));
  const proxy = await host(t, (_, response) => response.writeHead(502).end('<html>'));
  const good = await host(t);
  const endpoints = [{ host: 'silent', urls: [silent], pins: [] }, alone.known, proxy.known, good.known];
  const env = { HOME: scratchDirectory(t), N3X_CONTEXT: 'lab' };
  for (const line of LINES.slice(0, 2)) {
    await changeContexts(env, (file) => withContext(file, { name: 'lab', pins: [], endpoints, refreshedAtMs: 0 }));
    t.match(await runCli(line, { env }), { code: 0 });
    t.equal(readContexts(env).contexts[0]?.lastUrl, good.url);
  }
  good.seen.paths.length = 0;
  await runCli(['vm', 'list'], { env });
  t.equal(good.seen.paths.length, 1, 'a fresh context costs no further request');
});

t.test('401 and 403 are final, and so is a 429 beyond the time limit', async (t) => {
  for (const [status, error, code] of [
    [401, 'N3X_UNAUTHENTICATED', 9],
    [403, 'N3X_FORBIDDEN', 10],
    [429, 'N3X_OVERLOADED', 1],
  ] as const) {
    const { env, seen } = await host(t, (_, response) => refuse(response, status, error, { retryAfterSeconds: 60 }));
    for (const line of LINES) t.match(await runCli(line, { env }), { code, stderr: /^n3xctl: no\n$/ });
    t.equal(seen.paths.length, LINES.length);
  }
});

t.test('a short 429 is waited out', async (t) => {
  let requests = 0;
  const { env } = await host(t, (_, response) =>
    requests++ % 2 === 0 ? refuse(response, 429, 'N3X_OVERLOADED', { retryAfterSeconds: 0.1 }) : response.end(ANSWER),
  );
  for (const line of LINES.slice(0, 2)) t.match(await runCli(line, { env }), { code: 0 });
  t.equal(requests, 4);
});

t.test('a login without an answer is repeated with the same key, even after the invitation has expired', async (t) => {
  const bodies: unknown[] = [];
  const { known } = await host(t, async (request, response) => {
    if (request.url === '/v1/whoami') response.end(ANSWER);
    else if (bodies.push(await json(request)) === 1) response.writeHead(500).end();
    else refuse(response, 403, 'N3X_TOKEN_EXPIRED');
  });
  const text = encodeInvitation({ secret: keySecret().secret, cluster: CLUSTER.id, user: 'ops', endpoints: [known] });
  const env = { HOME: scratchDirectory(t), N3X_CONTEXT: 'lab' };
  t.match(await runCli(['login', text], { env }), { code: 1 });
  const [stored] = readContexts(env).pending;
  t.match(await runCli(['login', text], { env }), { code: 0 });
  t.same(bodies[1], bodies[0]);
  const { contexts, pending } = readContexts(env);
  t.same([contexts.map(({ key }) => key), pending], [[stored?.key], []]);
});

t.test('a host that shows its next key makes a fresh context ask for the one after it', async (t) => {
  const one = await host(t);
  const former = await host(t);
  const env = { HOME: scratchDirectory(t), N3X_CONTEXT: 'lab' };
  const endpoints = [{ ...one.known, pins: [former.pin, one.pin] }];
  const fresh = { cluster: { id: CLUSTER.id, name: 'lab' }, lastUrl: one.url, refreshedAtMs: Date.now() };
  await changeContexts(env, (file) => withContext(file, { name: 'lab', pins: [], endpoints, ...fresh }));
  await runCli(['vm', 'list'], { env });
  t.equal(one.seen.paths.at(-1), '/v1/whoami');
});

t.test('the removal of a compromised host sends nothing to it, and the context forgets it', async (t) => {
  const bad = await host(t);
  const good = await host(t);
  const env = { HOME: scratchDirectory(t), N3X_CONTEXT: 'lab' };
  const endpoints = [
    { ...bad.known, host: 'n1' },
    { ...good.known, host: 'n2' },
  ];
  await changeContexts(env, (file) =>
    withContext(file, { name: 'lab', url: bad.url, pins: [bad.pin, good.pin], endpoints, refreshedAtMs: 0 }),
  );
  t.match(await runCli(['host', 'remove', 'n1', '--compromised', '--yes'], { env }), {
    code: 0,
    stdout: /recovery-key/,
  });
  t.same([bad.seen.bytes, good.seen.paths.length], [0, 1]);
  t.notOk(JSON.stringify(readContexts(env)).includes(bad.pin));
});
