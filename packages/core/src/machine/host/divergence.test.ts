import t from 'tap';
import type { SampleCluster } from '../sample.ts';
import { clusterWarnings } from '../warning/warnings.ts';
import { resyncSources } from './divergence.ts';
import { clusterOf, compared } from './test-divergence.ts';

/** The sources of the host, or the refusal. */
function resync(cluster: SampleCluster, name: string, from?: string): string | number[] {
  const result = cluster.apply({ type: 'hostResync', name, from });
  if (!result.ok) return `${result.error.code} ${result.error.message}`;
  return resyncSources(cluster.state, cluster.state.hostByName(name));
}

function warned({ state }: SampleCluster): string[] {
  return [...clusterWarnings(state)].map(({ code, name }) => `${code} ${name}`);
}

t.test('only a comparison ends the warning', async (t) => {
  const cluster = clusterOf(3);
  t.same(resync(cluster, 'n3'), [], 'a host that is not known to differ gets nothing');
  cluster.apply(compared([1, 2], [3]));
  t.same(resync(cluster, 'n3'), [1, 2]);
  const { index } = cluster.state;
  t.has(cluster.apply({ type: 'hostResync', name: 'n3' }), { changed: false });
  t.has(cluster.apply({ type: 'hostResynced', hostId: 3, index: index - 1 }), { changed: false });
  t.has(cluster.apply({ type: 'hostResynced', hostId: 3, index }), { changed: true });
  t.same(warned(cluster), ['StateDiffers n3']);
  cluster.apply(compared([1, 2, 3], [], [3]));
  t.same(warned(cluster), []);
});

t.test('a source must have had the state of the majority', async (t) => {
  const cluster = clusterOf(5, 1);
  cluster.apply(compared([1, 2, 3], [4, 6]));
  t.match(resync(cluster, 'n9'), /^N3X_NOT_FOUND host n9/);
  t.match(resync(cluster, 'n4', 'n9'), /^N3X_NOT_FOUND host n9/);
  t.match(resync(cluster, 'n4', 'n4'), /^N3X_REFUSED .* its own source/);
  t.match(resync(cluster, 'n4', 'n5'), /^N3X_REFUSED .* n5 is not known to have/);
  t.match(resync(cluster, 'n4', 'n6'), /^N3X_REFUSED .* n6 is not a server/);
  t.match(resync(cluster, 'n6'), /^N3X_REFUSED .* host resync n4/);
  t.same(resync(cluster, 'n4', 'n3'), [3, 1, 2]);
  cluster.apply(compared([1, 2, 5], [3]));
  t.same(resyncSources(cluster.state, cluster.state.host(4)), [1, 2], 'a witness that differs later sends nothing');
  for (const hostId of [1, 2]) cluster.apply({ type: 'hostReachable', hostId, reachable: false });
  t.match(resync(cluster, 'n4'), /^N3X_REFUSED .* is reachable/);
});

t.test('without a majority, a user must choose, and two hosts cannot swap their states', async (t) => {
  const cluster = clusterOf(2);
  cluster.apply(compared([], [1, 2]));
  t.same(warned(cluster), ['StateDiffers n1', 'StateDiffers n2']);
  t.match(resync(cluster, 'n1'), /^N3X_REFUSED .* no majority .* --from SERVER/);
  t.same(resync(cluster, 'n1', 'n2'), [2]);
  t.match(resync(cluster, 'n2', 'n1'), /^N3X_REFUSED .* n1 waits for a fresh state/);
});
