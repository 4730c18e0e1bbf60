import t from 'tap';
import { hostCapacity } from '../../model/host/host.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { JudgedCluster } from '../test-judged.ts';

t.test("the cluster's factor reaches present and new hosts, unless they configure their own", async (t) => {
  const lab = new JudgedCluster();
  const capacities = () => [...lab.state.hosts()].map((host) => hostCapacity(host).vcpu);
  t.same(capacities(), [8], 'a cluster without the setting');
  lab.apply({ type: 'clusterSet', settings: { vcpuOvercommit: 4 } });
  for (const name of ['n2', 'n3', 'n4']) lab.join(name);
  for (const [at, own] of [{ overcommit: { vcpu: 1 } }, { capacity: { vcpu: 6 } }].entries()) {
    lab.apply({
      type: 'hostReport',
      hostId: at + 3,
      addresses: [],
      settings: sampleSettings(own),
      facts: sampleFacts(),
    });
  }
  t.same(capacities(), [32, 32, 8, 6]);
});
