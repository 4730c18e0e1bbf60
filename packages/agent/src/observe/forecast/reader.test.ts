import { clusterWith } from '@n3x/core/forecast/test-cluster';
import t from 'tap';
import { guarded, PLAIN } from '../../access/test-access.ts';
import { inSlices, readCoverage } from './reader.ts';

t.test('the coverage of a small cluster follows every change', async (t) => {
  const cluster = clusterWith(3, [['web', 1]]);
  t.same((await readCoverage(cluster.state)).uncovered, []);
  for (const name of ['n2', 'n3']) cluster.apply({ type: 'hostSet', name, cordoned: true });
  t.same((await readCoverage(cluster.state)).uncovered, ['n1']);
});

t.test('long work lets other work run, and ends when its client is gone', async (t) => {
  const gone = new AbortController();
  function* endless(): Generator<void, void> {
    setImmediate(() => gone.abort());
    for (;;) yield;
  }
  await t.rejects(inSlices(endless(), gone.signal), { code: 'N3X_TIMEOUT' });
});

t.test('a forecast leaves out the projects that a policy hides', async (t) => {
  const { user, vm, root } = await guarded(t);
  for (const name of ['shop.web', 'blog.web']) vm(name, PLAIN, 1);
  const text = 'forbid(principal, action, resource in Project::"blog");';
  t.match(await root('PUT', '/v1/policies/hide', { text }), { status: /^20/ });
  const { ask } = user('ann', { role: 'viewer' });
  const seen = JSON.stringify(await ask('GET', '/v1/hosts/n1/forecast'));
  t.match(seen, /shop\.web/);
  t.notMatch(seen, /blog/);
  t.match(JSON.stringify(await ask('GET', '/v1/cluster/coverage')), /; 1 VM would be down/);
});
