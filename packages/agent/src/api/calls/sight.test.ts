/** Stale reads on a host without a leader show its own view, not the last word of a lost leader. */
import t from 'tap';
import { call, FLAKE_SPEC, serve, TestCluster } from '../test-cluster.ts';

t.test('without a leader a host shows whom it reaches, and what runs on it', async (t) => {
  const cluster = TestCluster.of(2);
  const { socket, host } = await serve(t, { cluster });
  for (const [name, hostId] of [
    ['here', 1],
    ['ended', 1],
    ['there', 2],
  ] as const) {
    await call(socket, 'POST', '/v1/vms', { name, spec: FLAKE_SPEC });
    cluster.assign(name, hostId);
    const { uid = '', assignment } = cluster.state?.vm(name) ?? {};
    const status = {
      phase: 'running' as const,
      reason: '',
      message: '',
      sinceMs: 0,
      observedGeneration: 1,
      observedRestarts: 0,
    };
    const report = { name, uid, epoch: assignment?.epoch ?? 0, status };
    cluster.apply({ type: 'vmReport', hostId, reports: [report] });
  }
  const read = async (path: string) => (await call(socket, 'GET', `${path}?consistency=stale`)).json;
  const phases = async () => {
    const { items } = (await read('/v1/vms')) as { items: { name: string; phase: string }[] };
    return Object.fromEntries(items.map(({ name, phase }) => [name, phase]));
  };
  t.same(await phases(), { here: 'running', ended: 'running', there: 'running' });

  cluster.quorum = false;
  host.seen = {
    hostId: 1,
    contact: () => ({ connected: false, sinceMs: 5_000 }),
    endedSinceMs: (vm) => (vm === 'here' ? null : 7_000),
    frozenSinceMs: () => null,
  };
  t.same(await phases(), { here: 'running', ended: 'stopped', there: 'lost' });
  t.match(await read('/v1/vms/ended'), { status: { reason: 'NoQuorum', sinceMs: 7_000 } });
  t.match(await read('/v1/hosts/n2'), { reachable: false, reachableSinceMs: 5_000 });
  t.match(await read('/v1/cluster'), {
    leader: null,
    hosts: [
      { name: 'n1', reachable: true },
      { name: 'n2', reachable: false },
    ],
    vmsByPhase: { running: 1, stopped: 1, lost: 1 },
  });
  const { hosts } = (await read('/v1/vms/here/placement')) as { hosts: { host: string; fits: boolean }[] };
  t.same(
    hosts.map(({ host: name, fits }) => [name, fits]),
    [
      ['n1', true],
      ['n2', false],
    ],
    'explanations go by it too',
  );
  t.equal(cluster.state?.host(2)?.reachable, true, 'the recorded state stays');

  host.seen = { ...host.seen, frozenSinceMs: () => 8_000 };
  t.match(await read('/v1/vms/here'), { phase: 'unhealthy', status: { reason: 'Frozen', sinceMs: 8_000 } });
  t.match(await read('/v1/vms/there'), { phase: 'lost' });

  for (const one of [...(cluster.state?.hosts() ?? [])]) {
    cluster.state?.put({ ...one, reachable: false, trouble: 'link', shutdownIndex: 3 });
  }
  const { items } = (await read('/v1/hosts')) as { items: Record<string, unknown>[] };
  t.same(
    items.map(({ reachable, trouble, shutdownIndex }) => [reachable, trouble, shutdownIndex]),
    [
      [true, undefined, undefined],
      [false, undefined, 3],
    ],
    "a former leader's verdict is dropped, and a host that answers is not off",
  );
});
