/** What the listeners refuse: web pages, and clients that take too much. */
import { once } from 'node:events';
import { stat } from 'node:fs/promises';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { newKey, PLAIN } from '../../access/test-access.ts';
import { UnauthenticatedConnections } from '../../http/unauthenticated.ts';
import { call } from '../test-cluster.ts';
import { eventually, exchange, head, listening } from './test-remote.ts';

const OK = /^HTTP\/1.1 200/;
const CONSOLE = { connection: 'upgrade', upgrade: 'n3x-console' };
const BODY = { 'content-type': 'application/json', 'content-length': '1000000' };

t.test('foreign names and origins are refused on every listener, also for reads and upgrades', async (t) => {
  const lab = await listening(t);
  await lab.configure(`${lab.on}api.names = ["n1.example.org"]`);
  lab.vm('web', PLAIN, 1);
  const at = (path: string) => (line: string, headers: Record<string, string>) =>
    exchange(connect(path), head(line, headers));
  const foreign = [
    { host: 'other.example:80' },
    { host: '127.0.0.1.example' },
    { origin: 'null' },
    { origin: 'http://n3x:81' },
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site' },
  ];
  const own = [
    { host: 'anything' },
    { host: '192.0.2.9:80' },
    { host: '[::1]:80' },
    { host: 'N1.example.org.:1' },
    { host: 'n3x:443', origin: 'https://n3x', 'sec-fetch-site': 'same-origin' },
  ];
  for (const ask of [lab.ask, at(lab.socket), at(lab.userSocket)]) {
    for (const headers of foreign) {
      const answers = ['GET /v1/health', 'GET /v1/watch', 'DELETE /v1/vms/web'].map((line) => ask(line, headers));
      answers.push(ask('GET /v1/vms/web/console', { ...headers, ...CONSOLE }));
      for (const answer of answers) t.match(await answer, /^HTTP\/1.1 403.*N3X_FORBIDDEN.*api\.names/s);
    }
    for (const headers of own) t.match(await ask('GET /v1/vms/web', headers), OK);
  }
});

t.test('a further socket has the rights of its user', async (t) => {
  const lab = await listening(t);
  for (const path of [lab.socket, lab.userSocket]) t.equal((await stat(path)).mode & 0o777, 0o660);
  t.equal((await call(lab.userSocket, 'GET', '/v1/vms')).status, 200);
  lab.must({ type: 'userRevoke', name: 'ops', grant: { role: 'admin' } });
  t.match(await call(lab.userSocket, 'GET', '/v1/vms'), { status: 403, text: /ops/ });
});

t.test('many silent connections displace only each other', async (t) => {
  const lab = await listening(t);
  lab.vm('web', PLAIN, 1);
  const known = await lab.dial();
  const list = head('GET /v1/vms', lab.ops.headers);
  await exchange(known, list);
  const slow = await lab.dial({ socket: connect({ host: '127.0.0.1', port: lab.port, localAddress: '127.0.0.2' }) });
  const silent = Array.from({ length: 100 }, () => connect(lab.port, '127.0.0.1').on('error', () => undefined));
  await eventually(() => silent.filter(({ destroyed }) => !destroyed).length === 63);
  t.match(await lab.ask('GET /v1/vms'), OK, 'a new user from the same address');
  for (const client of [known, slow, connect(lab.socket)]) t.match(await exchange(client, list), OK);
  t.equal((await call(lab.two.socket, 'GET', '/v1/vms/web/logs')).status, 200, 'a tunnel');
});

t.test('the time of a stranger ends, unless it shows a key', async (t) => {
  const lab = await listening(t, {}, { connections: 64, timeMs: 100 });
  const cut: string[] = [];
  const unauthenticated = new UnauthenticatedConnections({ connections: 2, timeMs: 1 });
  unauthenticated.add('192.0.2.1', () => cut.push('user'))();
  unauthenticated.add('192.0.2.2', () => cut.push('stranger'));
  await once(connect(lab.port, '127.0.0.1'), 'close');
  t.same(cut, ['stranger']);
});

t.test('a body is wanted only after the key, and a stranger gets one answer', async (t) => {
  const lab = await listening(t);
  const expect = '100-continue';
  for (const [request, status] of [
    [head('POST /v1/vms', BODY), 401],
    [head('POST /v1/vms', { ...BODY, expect }), 401],
    [head('GET /v1/health', BODY), 200],
  ] as const) {
    const client = await lab.dial();
    t.match(await exchange(client, request), new RegExp(`^HTTP/1.1 ${status}`));
    await eventually(() => client.destroyed);
  }
  t.match(await lab.ask('POST /v1/vms', { ...BODY, expect }), /^HTTP\/1.1 100/);
  const eager = await lab.dial();
  eager.write(head('GET /v1/watch', lab.ops.headers).repeat(20));
  await eventually(() => eager.destroyed);
  t.same(lab.problems, []);
});

t.test('the time limits of Node apply to connections that it has not accepted itself', async (t) => {
  const lab = await listening(t, { arrivalMs: 300 });
  for (const part of ['', 'GET /v1/vms HTTP/1.1\r\n', head('POST /v1/vms', { ...BODY, ...lab.ops.headers })]) {
    const answers = await Promise.all(
      [await lab.dial(), connect(lab.userSocket)].map((client) => exchange(client, part)),
    );
    t.match(answers, [/^HTTP\/1.1 408/, /^HTTP\/1.1 408/]);
  }
});

t.test('streams: one user leaves some to others, and all users leave some to root', async (t) => {
  const lab = await listening(t, { budgets: { streamsOfUser: 2, streamsOfUsers: 3, streams: 1 } });
  lab.vm('web', PLAIN, 1);
  const dev = lab.user('dev', { role: 'viewer' });
  const key = newKey();
  await lab.ops.ask('POST', '/v1/keys', { name: 'ci', secretHash: key.secretHash, grant: { role: 'viewer' } });
  const watch = await lab.dial();
  const terminal = await lab.dial();
  t.match(await exchange(watch, head('GET /v1/watch', lab.ops.headers)), /^HTTP\/1.1 200.*x-accel-buffering: no/s);
  t.match(
    await exchange(terminal, head('GET /v1/vms/web/console', { ...lab.ops.headers, ...CONSOLE })),
    /^HTTP\/1.1 101/,
  );
  t.match(await lab.ask('GET /v1/watch', lab.bearer(key).headers), /429.*you have 2 streams/s);
  t.match(await lab.ask('GET /v1/vms/web/console', CONSOLE), /429.*you have 2 streams/s);
  t.match(await lab.ask('GET /v1/vms'), OK);
  t.match(await lab.ask('GET /v1/watch', dev.headers), OK);
  t.match(await lab.ask('GET /v1/watch', dev.headers), /429.*too many streams/s);
  t.match(await exchange(connect(lab.socket), head('GET /v1/watch')), OK);
  t.equal((await call(lab.two.socket, 'GET', '/v1/vms/web/logs')).status, 200);
  for (const client of [watch, terminal]) {
    client.destroy();
    await eventually(async () => OK.test(await lab.ask('GET /v1/watch')));
  }
});

t.test('connections: an idle one makes room, and the socket has its own', async (t) => {
  const lab = await listening(t, { budgets: { connections: 2 } });
  const busy = await lab.dial();
  const idle = await lab.dial();
  await exchange(busy, head('GET /v1/watch', lab.ops.headers));
  await exchange(idle, head('GET /v1/vms', lab.ops.headers));
  await eventually(async () => OK.test(await lab.ask('GET /v1/watch')));
  await eventually(() => idle.destroyed);
  t.equal(await lab.ask('GET /v1/vms'), '');
  t.equal(busy.destroyed, false);
  t.equal((await call(lab.socket, 'GET', '/v1/vms')).status, 200);
});

t.test('a tunnel over TLS still answers when the client has ended its direction', async (t) => {
  const lab = await listening(t);
  lab.vm('web', PLAIN, 2);
  const client = await lab.dial();
  client.end(
    `${head('GET /v1/vms/web/tunnel?port=22', { ...lab.ops.headers, ...CONSOLE, upgrade: 'n3x-tunnel' })}last words`,
  );
  t.match(await text(client), /22 of web\nlast words$/);
});
