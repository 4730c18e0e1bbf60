import t from 'tap';
import { SampleCluster, sampleFacts, sampleSettings } from '../machine/sample.ts';
import { ClusterState } from '../machine/state/state.ts';
import { renew } from './renew.ts';

t.test('a host returns to a recovered cluster with a newer key, unless it is compromised', async (t) => {
  const before = new SampleCluster();
  for (const name of ['n2', 'n3', 'n4']) before.join(name);
  before.apply({ type: 'hostRemove', name: 'n3', force: true, compromised: true });
  before.apply({ type: 'hostRemove', name: 'n4', force: true });
  const { meta, records } = renew(before.state, {
    clusterId: 'fe'.repeat(16),
    cause: 'quorumLost',
    atMs: 1,
    lastIndex: before.state.index,
    term: 9,
    successor: { type: 'member', hostId: 4 },
  });
  const cluster = new SampleCluster(undefined, ClusterState.fromRecords(meta.index, records));
  t.equal(cluster.state.host(4)?.removed, undefined, 'the survivor is a full member');
  const tokenId = 'c'.repeat(16);
  const secretHash = 'a'.repeat(64);
  cluster.apply({ type: 'tokenCreate', id: tokenId, secretHash, expiresAtMs: 1e15 });
  const join = (name: string) =>
    cluster.apply({
      type: 'hostJoin',
      tokenId,
      secretHash,
      name,
      uid: name,
      peerId: `new-${name}`,
      formerPeerId: `peer-${name}`,
      addresses: [],
      settings: sampleSettings(),
      facts: sampleFacts(),
    });
  t.match(join('n3'), { error: { message: /compromised/ } });
  t.match(join('n2'), { values: { hostId: 2 } });
  t.equal(cluster.state.host(2)?.peerId, 'new-n2');
});
