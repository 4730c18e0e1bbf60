import { connect } from 'node:net';
import { N3xError } from '@n3x/core/base/errors';
import { sampleRolloutSpec, sampleSystem } from '@n3x/core/machine/sample-rollout';
import { NIXOS } from '@n3x/core/model/host/host';
import t from 'tap';
import { type Teardown, TestCluster, TestHost } from '../test-cluster.ts';
import { REQUEST_BYTES_MAX } from './protocol.ts';
import { startFleetlock } from './server.ts';

const ID = 'c988d2509fdf5cdcbed39037c56406fb';
const OTHER = 'f'.repeat(32);

/** What a client gets. `value` is the text of a refusal. */
interface Answer {
  readonly status: number;
  readonly kind?: string;
  readonly value?: string;
}

/** A cluster of `hosts` voters, and a client of the server of its first host. */
async function lab(t: Teardown, hosts = 1) {
  const cluster = TestCluster.of(hosts);
  const host = new TestHost(cluster, 1);
  const logged: string[] = [];
  const server = await startFleetlock(
    host,
    { listen: { host: '127.0.0.1', port: 0 }, groups: { default: 1, workers: 2 }, lifetimeSeconds: 3600 },
    { log: (_level, event) => void logged.push(event) },
  );
  t.teardown(() => server.close());
  const url = `http://127.0.0.1:${server.port}`;
  const send = async (path: string, init: RequestInit): Promise<Answer> => {
    const answer = await fetch(url + path, init);
    const text = await answer.text();
    return { status: answer.status, ...(text === '' ? {} : JSON.parse(text)) };
  };
  const ask = (verb: 'pre-reboot' | 'steady-state', id = ID, group = 'default'): Promise<Answer> =>
    send(`/v1/${verb}`, {
      method: 'POST',
      headers: { 'fleet-lock-protocol': 'true' },
      // Like Zincati, without a content type of JSON.
      body: JSON.stringify({ client_params: { id, group } }, null, 2),
    });
  const holders = (name = 'default') =>
    cluster.state
      ?.table('lock')
      .get(name)
      ?.holders.map(({ holder }) => holder);
  return { cluster, host, server, send, ask, holders, logged };
}

t.test('one machine after the other reboots', async (t) => {
  const { cluster, ask, holders } = await lab(t);
  t.match(await ask('steady-state'), { status: 200 }, 'a machine that starts has no slot');
  t.match(await ask('pre-reboot'), { status: 200 });
  t.match(await ask('pre-reboot'), { status: 200 }, 'it asks again');
  t.same(holders(), [`fleetlock/${ID}`]);
  t.match(cluster.state?.table('lock').get('default')?.holders, [{ reason: 'reboot', ttlMs: 3_600_000 }]);
  const refused = await ask('pre-reboot', OTHER);
  t.match(refused, { status: 423, kind: 'lock_held' });
  t.match(refused.value, new RegExp(`^lock default is held by fleetlock/${ID} since 1970-01-01T`));
  t.match(await ask('steady-state', OTHER), { status: 200 }, 'it takes nothing from another machine');
  t.same(holders(), [`fleetlock/${ID}`]);
  t.match(await ask('steady-state'), { status: 200 });
  t.match(await ask('steady-state'), { status: 200 });
  t.match(await ask('pre-reboot', OTHER), { status: 200 });
});

t.test('a group is a lock with its own slots, which others use too', async (t) => {
  const { cluster, ask, holders } = await lab(t);
  const claim = { type: 'lockAcquire', name: 'workers', holder: 'ci', reason: '', ttlMs: 60_000, wait: false } as const;
  t.match(await ask('pre-reboot', ID, 'workers'), { status: 200 });
  t.ok(cluster.apply(claim).ok, 'the second slot');
  t.match(await ask('pre-reboot', OTHER, 'workers'), { status: 423, value: /fleetlock\/c98.* since .*, ci since / });
  t.match(await ask('pre-reboot', OTHER), { status: 200 }, 'another group');
  cluster.apply({ type: 'lockBreak', name: 'workers', holder: `fleetlock/${ID}`, reason: 'lost' });
  cluster.apply({ type: 'lockBreak', name: 'workers', holder: 'ci', reason: 'gone' });
  cluster.apply({ ...claim, slots: 3 });
  t.match(await ask('pre-reboot', ID, 'workers'), { status: 200 }, 'a lock in use keeps its number of slots');
  t.same(holders('workers'), ['ci', `fleetlock/${ID}`]);
});

t.test('a member whose vote is needed has to wait', async (t) => {
  const { cluster, ask, holders } = await lab(t, 3);
  t.match(await ask('pre-reboot', 'n2', 'workers'), { status: 200 });
  t.match(cluster.state?.table('lock').get('workers')?.holders, [{ hostId: 2 }]);
  t.match(await ask('pre-reboot', '3', 'workers'), {
    status: 423,
    kind: 'refused',
    value: 'n3 votes, and n2 is away: one more failure would stop the cluster',
  });
  t.match(await ask('pre-reboot', ID, 'workers'), { status: 200 }, 'a machine without a vote');
  t.match(await ask('steady-state', 'n2', 'workers'), { status: 200 });
  t.match(await ask('pre-reboot', '3', 'workers'), { status: 200 });
  t.same(holders('workers'), [`fleetlock/${ID}`, 'fleetlock/3']);
});

t.test('a refusal has a kind and a reason', async (t) => {
  const { cluster, host, send, ask, logged } = await lab(t);
  const headers = { 'fleet-lock-protocol': 'true' };
  const body = JSON.stringify({ client_params: { id: ID, group: 'default' } });
  const post = { method: 'POST', headers, body };
  const path = '/v1/pre-reboot';
  const params = (client_params: object) => ({ ...post, body: JSON.stringify({ client_params }) });
  const cases: readonly (readonly [path: string, init: RequestInit, status: number, kind: string])[] = [
    ['/v1/locks', post, 404, 'not_found'],
    ['//', post, 404, 'not_found'],
    [path, { ...post, headers: { ...headers, origin: 'http://other.example' } }, 403, 'forbidden'],
    [path, { headers: { 'sec-fetch-site': 'cross-site' } }, 403, 'forbidden'],
    [path, { headers }, 405, 'method_not_allowed'],
    [path, { ...post, headers: {} }, 400, 'missing_header'],
    [path, { ...post, headers: { 'fleet-lock-protocol': 'yes' } }, 400, 'missing_header'],
    [path, { ...post, body: '{' }, 400, 'decode_error'],
    [path, { ...post, body: 'x'.repeat(REQUEST_BYTES_MAX + 1) }, 413, 'decode_error'],
    [path, { ...post, body: '[]' }, 400, 'invalid_client_identity'],
    [path, params({ id: '', group: 'default' }), 400, 'invalid_client_identity'],
    [path, params({ id: ID }), 400, 'invalid_client_identity'],
    [path, params({ id: 'a b', group: 'default' }), 400, 'invalid_client_identity'],
    [path, params({ id: ID, group: 'deploy' }), 400, 'unknown_group'],
    [path, params({ id: ID, group: 'toString' }), 400, 'unknown_group'],
    ['/v1/steady-state', params({ id: ID, group: 'deploy' }), 400, 'unknown_group'],
  ];
  for (const [where, init, status, kind] of cases) {
    const answer = await send(where, init);
    t.match(answer, { status, kind, value: /^.{10,}$/ }, `${kind}: ${answer.value}`);
  }
  t.equal(cluster.state?.table('lock').size, 0);
  cluster.quorum = false;
  for (const verb of ['pre-reboot', 'steady-state'] as const) {
    t.match(await ask(verb), { status: 503, kind: 'no_quorum', value: /^no leader with a quorum/ });
  }
  host.failWith = new N3xError('N3X_VERSION', 'install this n3x version on n2 first');
  t.match(await ask('pre-reboot'), { status: 503, kind: 'unavailable' });
  host.failWith = new TypeError('secret of n3xd');
  t.match(await ask('pre-reboot'), { status: 500, kind: 'internal_error', value: /^a bug in n3xd/ });
  t.same(logged, ['fleetlock.listening', 'fleetlock.failed']);
});

t.test('a host begins its part in a rollout when the machine is back', async (t) => {
  const { cluster, ask } = await lab(t);
  const found = cluster.state?.host(1);
  if (found?.facts === undefined) throw new Error('the host has no facts');
  const { addresses, settings, facts } = found;
  cluster.apply({ type: 'hostReport', hostId: 1, addresses, settings, facts: { ...facts, features: [NIXOS] } });
  await ask('pre-reboot');
  const spec = sampleRolloutSpec({ action: 'reboot', lock: 'default' });
  const made = cluster.apply({ type: 'rolloutCreate', name: 'r', spec, plan: false });
  const about = { name: 'r', createdIndex: made.index };
  const report = {
    type: 'built',
    from: sampleSystem('a'),
    to: sampleSystem('b'),
    way: 'reboot',
    changes: '',
    unchanged: false,
  } as const;
  cluster.apply({ type: 'rolloutReport', ...about, hostId: 1, report });
  const begin = () => cluster.apply({ type: 'rolloutControl', ...about, step: { type: 'begin', hostId: 1, lost: [] } });
  t.match(begin(), { ok: false, error: { message: `lock default is held by fleetlock/${ID} (reboot)` } });
  await ask('steady-state');
  t.match(begin(), { ok: true });
  t.match(await ask('pre-reboot'), { status: 423, value: /held by r\/n1 since / });
});

t.test('clients that disconnect early leave nothing behind', async (t) => {
  const { server, ask, logged } = await lab(t);
  const head = 'POST /v1/pre-reboot HTTP/1.1\r\nhost: n3xd\r\nfleet-lock-protocol: true\r\ncontent-length: 99\r\n\r\n{';
  const socket = connect(server.port, '127.0.0.1');
  await new Promise<void>((resolve) => socket.write(head, () => resolve()));
  socket.resetAndDestroy();
  t.match(await ask('pre-reboot', OTHER), { status: 200 });
  t.same(logged, ['fleetlock.listening']);
});

t.test('an address in use is named, and open connections do not keep the server', async (t) => {
  const { server, host } = await lab(t);
  const listen = { host: '127.0.0.1', port: server.port };
  const config = { listen, groups: { default: 1 }, lifetimeSeconds: 60 };
  await t.rejects(startFleetlock(host, config, { log: () => undefined }), {
    code: 'N3X_CONFIG',
    message: `fleetlock.listen: cannot listen at 127.0.0.1 port ${server.port}`,
  });
  const idle = connect(server.port, '127.0.0.1');
  const closed = new Promise((resolve) => idle.once('close', resolve));
  idle.on('error', () => undefined);
  await new Promise((resolve) => idle.once('connect', resolve));
  await server.close();
  await closed;
});
