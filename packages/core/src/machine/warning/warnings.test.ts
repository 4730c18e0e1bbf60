import t from 'tap';
import { MirrorLab } from '../mirror/test-cluster.ts';
import { LiveCluster } from '../move/test-live.ts';
import { SampleCluster } from '../sample.ts';
import { vmWarnings, warningsOf } from './warnings.ts';

t.test('a mirror is degraded while its peer is behind', async (t) => {
  const lab = new MirrorLab();
  const degraded = () => warningsOf(lab.state, 0).filter(({ code }) => code === 'MirrorDegraded');
  lab.running();
  t.same(degraded(), []);
  lab.apply({ type: 'mirrorBehind', hostId: 1, name: lab.mirror().name, ask: 'first' });
  t.match(degraded(), [{ name: 'db', message: 'the second image of volume data on n2 is out of date' }]);
});

t.test('the cluster and each VM say that they wait for an agent, for just as long as they do', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2', { settings: { role: 'agent' } });
  cluster.members([1], [2]);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  cluster.create('web', { source: { kind: 'inline' } });
  cluster.assign('web', 2);
  const lost = { type: 'hostReachable', hostId: 2, reachable: false } as const;
  const told = () => warningsOf(cluster.state, 0).filter(({ message }) => /outage-wait.*host evacuate/.test(message));
  for (const reachable of [true, false]) {
    cluster.apply({ ...lost, inOutage: true });
    t.same(
      told().map(({ code }) => code),
      ['AgentsLost', 'VmLost'],
    );
    cluster.apply({ ...lost, reachable });
    t.same(told(), []);
  }
  cluster.apply({ ...lost, inOutage: true });
  cluster.apply({ type: 'hostDrain', name: 'n2', mode: 'evacuate', parallel: 1, deadlineMs: 2e12, isOff: true });
  cluster.apply(lost);
  t.ok(cluster.state.host(2)?.drain?.isOff, 'the end of the wait is no sign of life');
});

t.test('a guest with its earlier keys, or with a late clock, has a warning', async (t) => {
  const lab = new LiveCluster();
  const codes = () => vmWarnings(lab.state, lab.db, 0).map(({ code }) => code);
  t.same(codes(), []);
  lab.status({ reason: 'KeysPending', message: 'its earlier ssh keys still open it', clockNotSet: true });
  t.same(codes(), ['KeysPending', 'ClockNotSet']);
});
