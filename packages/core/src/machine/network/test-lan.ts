/** A cluster with a network on a bridge, for tests. */
import { assert } from '../../base/assert.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import { SampleCluster, sampleFacts } from '../sample.ts';

/** Reports a lease, and returns the type of that command if it had an effect. */
export function playLan(cluster = new SampleCluster()): string[] {
  const settings = cluster.state.host(1)?.settings;
  assert(settings !== undefined, 'the first host exists');
  cluster.apply({ type: 'hostReport', hostId: 1, addresses: [], settings, facts: sampleFacts({ bridges: ['br0'] }) });
  cluster.apply({ type: 'networkCreate', name: 'home', spec: networkSpecSchema.parse({ link: { bridge: 'br0' } }) });
  cluster.create('ha', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'home' }] } });
  const { index: epoch } = cluster.assign('ha');
  const seen = [{ position: 0, network: 'home', leased: '192.0.2.50' }];
  const result = cluster.apply({ type: 'vmAddressesSeen', hostId: 1, name: 'ha', uid: 'uid-ha', epoch, seen });
  return result.ok && result.changed ? ['vmAddressesSeen'] : [];
}
