import t from 'tap';
import { keyIdOf } from '../../model/user/user.ts';
import type { Command } from '../command.ts';
import { SampleCluster } from '../sample.ts';

const REMOVE: Command = { type: 'hostRemove', name: 'n2', force: false, compromised: true };

/** Two hosts, and a key that was used on the second. */
function lab(): { cluster: SampleCluster; id: string } {
  const cluster = new SampleCluster();
  cluster.join('n2');
  const secretHash = 'c'.repeat(64);
  cluster.apply({ type: 'keyCreate', name: 'ci', grant: { role: 'viewer' }, secretHash, ttlSeconds: 1e6 });
  cluster.apply({ type: 'keyUsed', id: keyIdOf(secretHash), hostId: 2 });
  return { cluster, id: keyIdOf(secretHash) };
}

t.test('a host turns out to be compromised after its removal', async (t) => {
  const { cluster, id } = lab();
  cluster.apply({ type: 'hostRemove', name: 'n2', force: true });
  cluster.apply({ type: 'hostRemoved', hostId: 2 });
  cluster.apply({ type: 'keyUsed', id, hostId: 1 });
  t.match(cluster.apply(REMOVE), { changed: true, values: { keys: 1, tokens: 0 } });
  t.equal(cluster.state.table('key').size, 0);
  t.match(cluster.join('n2'), { error: { message: /removed as compromised/ } });
  t.match(cluster.apply({ type: 'hostRekey', hostId: 1, from: 'peer-1', to: 'peer-n2' }), { ok: false });
  t.match(cluster.apply(REMOVE), { changed: false });
  t.match(cluster.apply({ ...REMOVE, name: 'n9' }), { error: { code: 'N3X_NOT_FOUND' } });
  t.match(cluster.apply({ ...REMOVE, name: 'n1' }), { error: { message: /only host/ } });
});

t.test('no other host runs a build that a compromised host has reported', async (t) => {
  const { cluster } = lab();
  cluster.create('web');
  const vm = cluster.state.vm('web');
  const host = cluster.state.host(2);
  if (vm === undefined || host === undefined) throw new Error('missing');
  cluster.state.put({ ...host, membership: 'learner' });
  cluster.assign('web', 2);
  const status = {
    ...vm.status,
    phase: 'running',
    built: { runner: '/x', pins: [], generation: 1, rebuilds: 0 },
  } satisfies typeof vm.status;
  const epoch = cluster.state.vm('web')?.assignment?.epoch ?? 0;
  cluster.apply({ type: 'vmReport', hostId: 2, reports: [{ name: 'web', uid: vm.uid, epoch, status }] });
  t.equal(cluster.state.vm('web')?.status.built?.runner, '/x');
  cluster.apply(REMOVE);
  t.equal(cluster.state.vm('web')?.status.built, undefined);
});
