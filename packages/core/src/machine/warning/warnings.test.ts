import t from 'tap';
import { MirrorLab } from '../mirror/test-cluster.ts';
import { SampleCluster } from '../sample.ts';
import { warningsOf } from './warnings.ts';

t.test('a mirror is degraded while its peer is behind', async (t) => {
  const lab = new MirrorLab();
  const degraded = () => warningsOf(lab.state, 0).filter(({ code }) => code === 'MirrorDegraded');
  lab.running();
  t.same(degraded(), []);
  lab.apply({ type: 'mirrorBehind', hostId: 1, name: lab.mirror().name, ask: 'first' });
  t.match(degraded(), [{ name: 'db', message: 'the second image of volume data on n2 is out of date' }]);
});

t.test('the loss of most agents says why their VMs wait, and names the setting', async (t) => {
  const cluster = new SampleCluster();
  const ids = Array.from({ length: 20 }, (_, at) => at + 2);
  for (const id of ids) cluster.join(`n${id}`, { settings: { role: 'agent' } });
  cluster.members([1], ids);
  const without = (count: number) => {
    for (const [at, hostId] of ids.entries()) cluster.apply({ type: 'hostReachable', hostId, reachable: at >= count });
    return warningsOf(cluster.state, 0).find(({ code }) => code === 'AgentsLost')?.message;
  };
  t.equal(without(14), undefined);
  t.match(without(15), /^15 of 20 agents .* first 180 s, .*outage-wait/);
  cluster.apply({ type: 'clusterSet', settings: { outageWaitSeconds: 0 } });
  t.equal(without(20), '20 of 20 agents are unreachable: check the link of the servers');
});
