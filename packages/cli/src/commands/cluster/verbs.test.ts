import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Situation } from '@n3x/core/api/situation-schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError, scratchDirectory } from '../../testing/api-double.ts';
import { makeHost, makeStatus } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';
import { TOKEN } from '../../testing/token.ts';

const membership = { clusterId: '0123456789abcdef0123456789abcdef', clusterName: 'home', hostId: 1, name: 'n1' };

t.test('init and join', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('initCluster', () => membership).on('joinCluster', () => membership);
  const made = await runCli(['cluster', 'init', '--name', 'home', '--socket', api.socket]);
  t.same(made, { code: 0, stdout: `host n1 created cluster home (${membership.clusterId})\n`, stderr: '' });
  t.same(api.seen('initCluster')[0]?.body, { name: 'home' });
  const joined = await runCli(['cluster', 'join', TOKEN, '--socket', api.socket, '-o', 'json']);
  t.same(JSON.parse(joined.stdout), membership);
  const stdin = new PassThrough();
  stdin.end(`${TOKEN}\n`);
  t.equal((await runCli(['cluster', 'join', '-', '--socket', api.socket], { stdin })).code, 0);
  t.same(
    api.seen('joinCluster').map((request) => request.body),
    [
      { token: TOKEN, abandon: false },
      { token: TOKEN, abandon: false },
    ],
  );
});

t.test('refused tokens', async (t) => {
  const api = await ApiDouble.start(t);
  for (const [code, exit] of [
    [ERROR_CODES.tokenInvalid, 7],
    [ERROR_CODES.tokenUsed, 7],
    [ERROR_CODES.tokenExpired, 7],
    [ERROR_CODES.identity, 7],
    [ERROR_CODES.alreadyMember, 4],
    [ERROR_CODES.unreachable, 1],
  ] as const) {
    api.on('joinCluster', () => {
      throw apiError(code, `because ${code}`);
    });
    const result = await runCli(['cluster', 'join', TOKEN, '--socket', api.socket]);
    t.equal(result.code, exit, code);
    t.match(result.stderr, new RegExp(`^n3xctl: because ${code}\n`));
  }
  const asked = api.requests.length;
  for (const wrong of [' ', 'foo', `${TOKEN}x`]) {
    t.equal((await runCli(['cluster', 'join', wrong, '--socket', api.socket])).code, 2, wrong);
  }
  t.equal(api.requests.length, asked, 'n3xd is not asked');
});

t.test('status begins with the situation', async (t) => {
  const api = await ApiDouble.start(t);
  const cause = { code: 'HostDown', severity: 'error', fact: 'n1 is down' } as const;
  const next = { message: 'web starts on n3', inMs: 115_500 };
  const situations: Situation[] = [
    { ...cause, kind: 'host', name: 'n1', actions: [{ name: 'switchOn', target: 'n1' }] },
    { ...cause, kind: 'vm', name: 'web', next, actions: [{ name: 'failover', target: 'web' }] },
    {
      ...cause,
      kind: 'vm',
      name: 'db',
      next: { message: 'db waits for n1' },
      detail: 'No other host has its data.',
      actions: [],
    },
  ];
  api.on('getCluster', () => makeStatus({ situations }));
  const { stdout } = await runCli(['cluster', 'status', '--socket', api.socket]);
  t.same(stdout.replaceAll(/: +/g, ': ').split('\n').slice(0, 5), [
    'Situation: n1 is down. web starts on n3 in 1:56.',
    'Fail over now: n3xctl vm failover web',
    'Switch on: n3xctl host power n1 on',
    'Also: db waits for n1.',
    'Detail: No other host has its data.',
  ]);
});

t.test('status says how the quorum is', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('getCluster', () => makeStatus());
  const healthy = await runCli(['cluster', 'status', '--socket', api.socket]);
  t.match(healthy.stdout, /Cluster: +home \(0123/);
  t.match(healthy.stdout, /Leader: +n1\n/);
  t.match(healthy.stdout, /Quorum: +held: 3 of 3 voters reachable, tolerates 1 more failure\n/);
  t.match(healthy.stdout, /VMs: +3: 2 running, 1 pending\n/);
  t.match(healthy.stdout, /NAME +STATE +ROLE(?:.|\n)*n1 +up +server +leader +1 +1\/4 +512M\/7\.5G/);
  api.on('getCluster', () =>
    makeStatus({
      leader: null,
      quorum: { voters: 3, needed: 2, reachable: 1, note: null },
      hosts: [makeHost({ leader: false, reachable: false })],
      stale: true,
    }),
  );
  const lost = await runCli(['cluster', 'status', '--stale', '--socket', api.socket]);
  t.match(lost.stdout, /Quorum: +none: /);
  t.match(lost.stdout, /Leader: +none/);
  t.match(lost.stdout, /n1 +unreachable/);
  t.match(lost.stderr, /^stale: as of index 12/);
});

t.test('leave names its host, and refuses to guess among several', async (t) => {
  const api = await ApiDouble.start(t);
  const other = await ApiDouble.start(t);
  api.on('leaveCluster', () => ({ changed: true, index: 4 }));
  const one = await runCli(['cluster', 'leave', '--socket', api.socket]);
  t.same(one, { code: 0, stdout: 'this host: leaves the cluster\n', stderr: '' });
  const named = await runCli(['cluster', 'leave', 'n2', '--socket', api.socket]);
  t.same(named.stdout, 'host n2: leaves the cluster\n');
  t.same(
    api.seen('leaveCluster').map((request) => request.body),
    [{}, { host: 'n2' }],
  );
  const cwd = scratchDirectory(t);
  mkdirSync(join(cwd, '.n3x'));
  writeFileSync(join(cwd, '.n3x', 'dev-cluster.json'), JSON.stringify({ sockets: [api.socket, other.socket] }));
  const several = await runCli(['cluster', 'leave'], { cwd });
  t.equal(several.code, 2);
  t.match(several.stderr, /^n3xctl: several n3xd .*\nhint: /);
});

t.test('the cluster says how long a restart may take, and how its host reads', async (t) => {
  const api = await ApiDouble.start(t);
  let status = makeStatus();
  api.on('getCluster', () => status);
  const shown = async () => (await runCli(['cluster', 'status', '--socket', api.socket])).stdout;
  t.match(await shown(), /Restarts: +n3xd may be down for \d+\w /);
  t.match(await shown(), /Reads: +.*majority/);
  const settings = { ...status.cluster.settings, restartLeaseSeconds: 0 };
  status = { ...status, cluster: { ...status.cluster, settings }, local: { ...status.local, reads: 'lease' } };
  t.match(await shown(), /Restarts: +VMs with a lease are frozen /);
  t.match(await shown(), /Reads: +.*lease of n1/);
});

t.test('the cluster is told how VMs are placed', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('setCluster', () => ({ changed: true, index: 9 }));
  const set = (...args: string[]) => runCli(['cluster', 'set', ...args, '--socket', api.socket]);
  t.equal((await set('strategy=round-robin')).code, 0);
  t.match(api.seen('setCluster')[0]?.body, { strategy: 'round-robin' });
  t.match(await set('strategy=best'), { code: 2, stderr: /^n3xctl: strategy: "best" .*most-available, / });
});

t.test('the cluster is told how many shall vote', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('setCluster', () => ({ changed: true, index: 9 }));
  const set = (...args: string[]) => runCli(['cluster', 'set', ...args, '--socket', api.socket]);
  t.same(await set('voters=5', 'replace-after=2m'), { code: 0, stdout: 'cluster: set\n', stderr: '' });
  t.same(await set('restart-lease=0'), { code: 0, stdout: 'cluster: set\n', stderr: '' });
  t.same(await set('restart-lease=90s'), { code: 0, stdout: 'cluster: set\n', stderr: '' });
  t.same(api.seen('setCluster')[0]?.body, { voters: 5, replaceAfterSeconds: 120 });
  t.same(api.seen('setCluster')[1]?.body, { restartLeaseSeconds: 0 });
  t.same(api.seen('setCluster')[2]?.body, { restartLeaseSeconds: 90 });
  const wrong: [string, RegExp][] = [
    ['voters=4', /^n3xctl: voters: "4" is not 1, 3, 5 or 7: /],
    ['voter=3', /^n3xctl: "voter" .*did you mean voters\?\n$/],
    ['voters', /^n3xctl: "voters" has no value: write voters=VALUE\n$/],
    ['restart-lease=2h', /^n3xctl: restart-lease: "2h" is out of range: up to 1h, or 0 for none\n$/],
    ['replace-after=soon', /^n3xctl: replace-after: "soon" is not a duration/],
    ['replace-after=1s', /^n3xctl: replace-after: "1s" is out of range: 5s to 7d\n$/],
    ['replace-after=8d', /^n3xctl: replace-after: "8d" is out of range: 5s to 7d\n$/],
  ];
  for (const [text, answer] of wrong) {
    const result = await set(text);
    t.equal(result.code, 2);
    t.match(result.stderr, answer);
  }
  t.match((await set('voters=3', 'voters=5')).stderr, /"voters" is given twice/);
  api.on('getCluster', () => {
    const quorum = { voters: 3, needed: 2, reachable: 2, note: 'n3 is unreachable: n4 can take over after 60 s' };
    return makeStatus({ quorum });
  });
  const status = await runCli(['cluster', 'status', '--socket', api.socket]);
  t.match(status.stdout, /Voters: +3 wanted; /);
  t.match(status.stdout, /Note: +n3 is unreachable: n4 can take over after 60 s\n/);
});
