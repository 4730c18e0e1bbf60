import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { workOf } from '../../sdk/texts/work.ts';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeHost, makeStatus } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('hosts', async (t) => {
  const api = await ApiDouble.start(t);
  const two = makeHost({ id: 2, name: 'n2', leader: false, reachable: false, membership: 'learner' });
  const { facts: _, ...unreported } = makeHost({ id: 3, name: 'n3', membership: 'joining', leader: false });
  api.on('listHosts', ({ query }) => ({
    items: [makeHost(), two, unreported],
    index: 8,
    stale: query['consistency'] === 'stale',
  }));
  api.on('getHost', ({ params }) => {
    if (params['name'] === 'n1') return makeHost();
    if (params['name'] === 'n2') return two;
    throw apiError(ERROR_CODES.notFound, `host ${params['name']} does not exist`);
  });
  const socket = ['--socket', api.socket];
  const lines = (await runCli(['host', 'list', ...socket])).stdout.split('\n');
  t.match(lines[0], /^NAME +STATE +ROLE +RAFT +VMS +VCPU +MEMORY +FREE +RESERVED +DISK +AGE$/);
  t.match(lines[1], /^n1 +up +server +leader +1 +1\/4 +512M\/7\.5G +\d/);
  t.match(lines[2], /^n2 +unreachable +server +learner/);
  t.match(lines[3], /^n3 +joining +server +joining/);
  t.match(
    (await runCli(['host', 'list', '-o', 'wide', ...socket])).stdout,
    /x86_64-linux +kvm, nix +works +0.1.0 +\/ip4/,
  );
  const shown = await runCli(['host', 'show', 'n1', ...socket]);
  t.match(shown.stdout, /Fence: +works: watchdog process\n/);
  t.match(shown.stdout, /Capacity: +4 vcpu, 7\.5G\nUsed: +1 vcpu, 512M\nFree: +3 vcpu, 7G\nReserved: +0 vcpu, 512M\n/);
  t.match(JSON.parse((await runCli(['host', 'show', 'n1', '-o', 'json', ...socket])).stdout), { name: 'n1', id: 1 });
  t.match(JSON.parse((await runCli(['host', 'show', 'n2', '--stale', '-o', 'json', ...socket])).stdout), {
    name: 'n2',
    stale: true,
  });
  t.equal((await runCli(['host', 'show', 'n9', ...socket])).code, 3);
});

t.test('a host shows why its firewall stops VMs', async (t) => {
  const api = await ApiDouble.start(t);
  const host = makeHost();
  if (host.facts === undefined) throw new Error('it has no facts');
  const facts = { ...host.facts, firewall: 'table ip filter drops packets' };
  api.on('getHost', () => makeHost({ facts }));
  const { stdout } = await runCli(['host', 'show', 'n1', '--socket', api.socket]);
  t.match(stdout, /^Firewall: +table ip filter drops packets$/m);
});

t.test('a host that restarts its n3xd says until when its VMs wait for it', async (t) => {
  const api = await ApiDouble.start(t);
  const restarting = { index: 7, bootId: 'b1', sinceMs: Date.now() - 5_400_000, holdMs: 56_490, waitMs: 63_010 };
  const { bootId: _, ...unknown } = restarting;
  api.on('listHosts', () => ({ items: [makeHost({ restarting, reachable: false })], index: 8, stale: false }));
  api.on('getHost', ({ params }) =>
    params.name === 'n1'
      ? makeHost({ restarting, reachable: false })
      : makeHost({ name: 'n2', membership: 'lost', reachable: false, restarting: unknown }),
  );
  const ctl = async (...args: string[]) => (await runCli([...args, '--socket', api.socket])).stdout;
  t.match(await ctl('host', 'list'), /^n1 +restarting/m);
  t.match(
    await ctl('host', 'show', 'n1'),
    /Restart: +n3xd was stopped 90m ago; its fenced VMs may run on, and fail over if it is not back by \d{4}-/,
  );
  t.match(
    await ctl('host', 'show', 'n2'),
    /Restart: +it may have been promised a longer lease before the cluster was recovered; its fenced VMs fail over/,
  );
});

t.test('lists and the status name why a host is away', async (t) => {
  const api = await ApiDouble.start(t);
  const lease = { index: 7, bootId: 'b1', sinceMs: Date.now(), holdMs: 56_490, waitMs: 63_010 };
  const hosts = [
    makeHost({ name: 'n1', reachable: false, trouble: 'disk' }),
    makeHost({ name: 'n2', reachable: false, trouble: 'link' }),
    makeHost({ name: 'n3', shutdownIndex: 7, restarting: { ...lease, cause: 'shutdown' } }),
    makeHost({ name: 'n4', shutdownIndex: 7, reachable: false }),
    makeHost({ name: 'n5', restarting: { ...lease, cause: 'switch' } }),
    makeHost({ name: 'n6', restarting: { ...lease, cause: 'quorum' } }),
    makeHost({ name: 'n7', reachable: false, trouble: 'load' }),
  ];
  api.on('listHosts', () => ({ items: hosts, index: 8, stale: false }));
  api.on('getHost', ({ params }) => hosts.find(({ name }) => name === params['name']) ?? makeHost());
  api.on('getCluster', () => makeStatus({ hosts }));
  const ctl = async (...args: string[]) => (await runCli([...args, '--socket', api.socket])).stdout;
  const rows = (await ctl('host', 'list')).trim().split('\n').slice(1);
  t.same(
    rows.map((row) => row.split(/ {2,}/)[1]),
    ['slow disk', 'bad link', 'shutting down', 'off', 'up', 'up', 'overloaded'],
  );
  t.match(await ctl('host', 'show', 'n5'), /^Longer lease: +it activates another system/m);
  t.match(workOf({ host: hosts }), { length: 1, 0: { name: 'n3', work: 'shutting down' } });
});
