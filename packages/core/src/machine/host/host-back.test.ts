import t from 'tap';
import { SampleCluster } from '../sample.ts';

const source = { kind: 'flake', ref: 'github:me/vms', attribute: 'web' } as const;

t.test('a removed host that is back under its name brings the data of its VM', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2');
  cluster.members([1], [2]);
  cluster.create('web', { source, failover: 'stay' });
  t.match(cluster.assign('web', 2), { ok: true });
  cluster.apply({ type: 'hostRemove', name: 'n2', force: true });
  t.match(cluster.apply({ type: 'hostRemoved', hostId: 2 }), { ok: true });
  t.match(cluster.state.vm('web'), { assignment: null, home: { hostId: 2, host: 'n2' } });

  cluster.join('n3');
  const found = { type: 'vmDataFound', name: 'web', uid: 'uid-web' } as const;
  t.match(cluster.apply({ ...found, hostId: 3 }), { ok: true, changed: false }, 'another host has none of it');
  cluster.join('n2');
  t.match(cluster.apply({ ...found, hostId: 4, uid: 'other' }), { ok: true, changed: false }, 'another VM of the name');
  t.match(cluster.apply({ ...found, hostId: 4 }), { ok: true, changed: true });
  t.match(cluster.state.vm('web')?.home, { hostId: 4, host: 'n2' });
});
