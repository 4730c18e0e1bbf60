import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError, DROP, HANG, scratchDirectory } from '../../testing/api-double.ts';
import { makeVm } from '../../testing/objects.ts';
import { ConnectionError } from '../errors/connection-error.ts';
import { ApiClient } from './api-client.ts';
import { Deadline, pause } from './deadline.ts';

const SPEC = { name: 'web', spec: { source: { kind: 'flake' as const, ref: 'a:b', attribute: 'web' } } };
const created = { vm: makeVm(), changed: true, index: 11 };
const list = { items: [], index: 3, stale: false };
const READ = { query: { consistency: 'linearizable' as const } };

t.test('a dead socket is passed over, and the one that answers is kept', async (t) => {
  const alive = await ApiDouble.start(t);
  alive.on('listVms', () => list);
  const client = new ApiClient([join(scratchDirectory(t), 'gone.sock'), alive.socket]);
  t.same(await client.call('listVms', { deadline: new Deadline(5000), ...READ }), list);
  t.same(await client.call('listVms', { deadline: new Deadline(5000), ...READ }), list);
  t.equal(alive.requests.length, 2);
});

t.test('a change keeps its request id through lost connections and other hosts', async (t) => {
  const first = await ApiDouble.start(t);
  const second = await ApiDouble.start(t);
  first.on('createVm', () => DROP);
  let tries = 0;
  second.on('createVm', () => {
    tries += 1;
    if (tries === 1) throw apiError(ERROR_CODES.noQuorum, 'no leader');
    return created;
  });
  const client = new ApiClient([first.socket, second.socket]);
  t.match(await client.call('createVm', { deadline: new Deadline(10_000), body: SPEC }), { index: 11 });
  const ids = [...first.requests, ...second.requests].map((request) => request.requestId);
  t.ok(ids.length >= 3);
  t.equal(new Set(ids).size, 1);
  t.type(ids[0], 'string');
});

t.test('a host that hangs does not hold up the others', async (t) => {
  const hung = await ApiDouble.start(t);
  const alive = await ApiDouble.start(t);
  hung.on('listVms', () => HANG);
  alive.on('listVms', () => list);
  const client = new ApiClient([hung.socket, alive.socket]);
  t.same(await client.call('listVms', { deadline: new Deadline(60_000), ...READ }), list);
  t.equal(hung.requests.length, 1);
});

t.test('no quorum until the deadline is told as such', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('createVm', () => {
    throw apiError(ERROR_CODES.noQuorum, 'no leader with a quorum');
  });
  const client = new ApiClient([api.socket]);
  await t.rejects(client.call('createVm', { deadline: new Deadline(1_500), body: SPEC }), {
    code: ERROR_CODES.noQuorum,
    message: 'no leader with a quorum',
  });
  t.ok(api.requests.length > 1);
  t.ok(api.requests.every((request) => request.timeoutMs >= 100 && request.timeoutMs < 1_500));
});

t.test('a host that never answers is a time-out', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('listVms', () => HANG);
  const client = new ApiClient([api.socket]);
  await t.rejects(client.call('listVms', { deadline: new Deadline(150), ...READ }), {
    code: ERROR_CODES.timeout,
    message: 'no answer from n3xd within 0.15 s',
  });
});

t.test('what cannot be reached at all is told at once', async (t) => {
  const directory = scratchDirectory(t);
  const client = new ApiClient([join(directory, 'a.sock'), join(directory, 'b.sock')]);
  const error = await client.call('listVms', { deadline: new Deadline(3_600_000), ...READ }).catch((e: unknown) => e);
  t.ok(error instanceof ConnectionError);
  t.match(error, { message: /^cannot reach n3xd on .*a.sock, .*b.sock: /, hint: /npm start/ });
});

t.test('a socket of others is no daemon that is down', async (t) => {
  const api = await ApiDouble.start(t);
  chmodSync(api.socket, 0);
  const client = new ApiClient([api.socket]);
  // root may use every socket, so it connects as nobody.
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(65_534);
  const error = await client
    .call('listVms', { deadline: new Deadline(5000), ...READ })
    .catch((e: unknown) => e)
    .finally(() => isRoot && process.seteuid?.(0));
  t.match(error, { message: /: permission denied$/, hint: /^use sudo, or add your user to the group of the socket/ });
});

t.test('a daemon that restarts during the call is waited for', async (t) => {
  const socket = join(scratchDirectory(t), 'n3xd.sock');
  const before = await ApiDouble.start(t, socket);
  before.on('listVms', () => {
    void before.stop().then(async () => {
      const after = await ApiDouble.start(t, socket);
      after.on('listVms', () => list);
    });
    return HANG;
  });
  t.same(await new ApiClient([socket]).call('listVms', { deadline: new Deadline(60_000), ...READ }), list);
});

t.test('a call that means one host does not go to another', async (t) => {
  const first = await ApiDouble.start(t);
  const second = await ApiDouble.start(t);
  const joined = { clusterId: 'x', clusterName: 'home', hostId: 2, name: 'n2' };
  let tries = 0;
  first.on('joinCluster', () => {
    tries += 1;
    return tries === 1 ? DROP : joined;
  });
  const client = new ApiClient([first.socket, second.socket]);
  t.same(
    await client.call('joinCluster', { deadline: new Deadline(10_000), body: { token: 'x' }, pinned: true }),
    joined,
  );
  t.equal(first.requests.length, 2);
  t.equal(first.requests[0]?.requestId, first.requests[1]?.requestId);
  t.equal(second.requests.length, 0);
});

t.test('other errors of the API are not tried again', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getVm', () => {
    throw apiError(ERROR_CODES.notFound, 'no such VM', { name: 'web' });
  });
  const client = new ApiClient([api.socket]);
  const error = await client
    .call('getVm', { deadline: new Deadline(5000), params: { name: 'web' }, ...READ })
    .catch((e: unknown) => e);
  t.ok(error instanceof N3xError);
  t.match(error, { code: ERROR_CODES.notFound, details: { name: 'web' } });
  t.equal(api.requests.length, 1);
});

t.test('an answer that is none of the API is told', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('listVms', ({ response }) => {
    response.writeHead(502);
    response.end('<html>');
    return HANG;
  });
  const client = new ApiClient([api.socket]);
  await t.rejects(client.call('listVms', { deadline: new Deadline(5000), ...READ }), {
    code: ERROR_CODES.internal,
    message: /HTTP status 502/,
  });
});

t.test('a change is said to have had no effect only if none of its attempts can have one', async (t) => {
  for (const [first, outcome] of [
    ['none', 'none'],
    ['unknown', 'unknown'],
    [DROP, 'unknown'],
  ] as const) {
    const api = await ApiDouble.start(t);
    const enough = new AbortController();
    api.on('createVm', () => {
      const now = api.requests.length === 1 ? first : 'none';
      if (now === DROP) return DROP;
      throw new N3xError(ERROR_CODES.noQuorum, 'no quorum', { details: { outcome: now } });
    });
    const answered = () => void (api.requests.length > 1 && enough.abort());
    const ignore = () => undefined;
    const client = new ApiClient([api.socket], () => ({ answered, working: ignore, lost: ignore, end: ignore }));
    const call = client.call('createVm', { deadline: new Deadline(60_000), body: SPEC, signal: enough.signal });
    await t.rejects(call, { code: ERROR_CODES.noQuorum, details: { outcome } });
  }
});

t.test('a slow call outlasts its deadline, but waits no longer than that for a quorum', async (t) => {
  const api = await ApiDouble.start(t);
  const client = new ApiClient([api.socket]);
  const scan = () => client.call('listOrphans', { deadline: new Deadline(300), params: { name: 'n1' } });
  api.on('listOrphans', () => pause(600).then(() => ({ host: 'n1', items: [], left: [] })));
  t.equal((await scan()).host, 'n1');
  for (const code of [ERROR_CODES.timeout, ERROR_CODES.noQuorum]) {
    api.on('listOrphans', () => {
      throw new N3xError(code, 'no');
    });
    await t.rejects(scan(), { code });
    if (code === ERROR_CODES.timeout) t.equal(api.requests.length, 2, 'work that has timed out does not begin again');
  }
});

t.test('the timeout of the user limits a slow call', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('listOrphans', () => HANG);
  const client = new ApiClient([api.socket], undefined, { timeoutMs: 500 });
  await t.rejects(client.call('listOrphans', { deadline: new Deadline(500), params: { name: 'n1' } }), {
    code: ERROR_CODES.timeout,
    message: /within 0.5 s. If searching the disks takes longer, give a longer --timeout/,
  });
});
