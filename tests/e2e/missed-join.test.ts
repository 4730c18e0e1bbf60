/** After a power cut, a new host reaches only a member that was off when it joined. */
import type { ClusterStatus } from '@n3x/core/api/schemas';
import t from 'tap';
import { Cluster, until } from './cluster.ts';

const WAIT_MS = 120_000;

await t.test('it is not told that it was removed, and keeps its copy of the cluster', async (t) => {
  const cluster = await Cluster.formed(3);
  t.teardown(() => cluster.destroy());
  const n1 = cluster.host(0);
  const n2 = cluster.host(1);
  const behind = cluster.host(2);
  await behind.kill('SIGTERM');
  const added = await cluster.add('n4');
  await added.start();
  await added.json(['cluster', 'join', await n1.token('--role', 'agent')]);
  const hasQuorum = async () => (await added.ctl(['host', 'list'])).code === 0;
  await until('it follows', WAIT_MS, hasQuorum);
  for (const host of [n1, n2]) await host.kill('SIGKILL');
  await behind.start();
  // A host logs its refusals of one peer every 10 s.
  await until('it is refused for long', WAIT_MS, async () => (await behind.log()).split('streamRefused').length > 2);

  t.notOk((await added.json<ClusterStatus>(['cluster', 'status', '--stale'])).local.takenOut);
  t.match((await added.ctl(['cluster', 'leave'])).stderr, /no quorum/);
  await n1.start();
  await until('it follows again', WAIT_MS, hasQuorum);
});
