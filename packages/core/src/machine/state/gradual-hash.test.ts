import t from 'tap';
import { SampleCluster } from '../sample.ts';
import { GradualHash, SLICES } from './gradual-hash.ts';
import { hashWithoutWording } from './record-hash.ts';
import { ClusterState } from './state.ts';

t.test('it gives the hash of the state at its creation', async (t) => {
  const cluster = new SampleCluster();
  for (let vm = 0; vm < SLICES / 2; vm++) cluster.create(`vm${vm}`);
  for (const name of ['vm1', 'vm2']) {
    const expected = cluster.state.hash();
    const hash = new GradualHash(cluster.state);
    cluster.assign(name);
    t.equal(hash.advance(SLICES - 1), undefined);
    t.equal(hash.advance(5), expected);
    t.not(cluster.state.hash(), expected);
  }
});

t.test("codes, the presence of a text and users' texts count, and wording does not", async (t) => {
  const counts = (record: (text: string) => object) =>
    hashWithoutWording('k', record('a')) !== hashWithoutWording('k', record('b'));
  t.notOk(counts((message) => ({ revisions: [{ message }] })));
  t.notOk(counts((risk) => ({ result: { error: { details: { risk } } } })));
  t.ok(counts((code) => ({ result: { error: { code } } })));
  t.ok(counts((reason) => ({ status: { reason } })));
  t.ok(counts((message) => ({ annotations: { message } })));
  t.ok(counts((failure) => (failure === 'a' ? { failure } : {})));
});

t.test('a restart keeps the hash of a text with byte order marks', async (t) => {
  const cluster = new SampleCluster();
  const note = `\uFEFF\uFEFF${'x'.repeat(100)}`;
  t.ok(cluster.apply({ type: 'annotate', kind: 'host', name: 'n1', set: { note } }).ok);
  const { state } = cluster;
  t.equal(ClusterState.fromRecords(state.index, state.records()).hash(), state.hash());
});
