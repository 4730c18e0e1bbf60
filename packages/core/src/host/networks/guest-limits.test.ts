import t from 'tap';
import { specNeeds } from '../../access/needs.ts';
import { SampleCluster, sampleSpec } from '../../machine/sample.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import type { NetworkRule } from '../../model/network/network-rule.ts';
import { isInRange } from '../../model/network/own-ports.ts';
import type { VmSpecInput } from '../../model/vm/vm.ts';
import { NO_LIMITS, NO_NETWORKS } from '../../ports/networks.ts';
import { hostNetworks } from './host-networks.ts';

function withUserNetworking(...hostPorts: number[]): Pick<VmSpecInput, 'source'> {
  const forwards = hostPorts.map((hostPort) => ({ hostPort, guestPort: hostPort }));
  return { source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } };
}

function lab() {
  const cluster = new SampleCluster();
  cluster.join('n2', { facts: { listeners: { addresses: ['198.51.100.2'], ports: [7420, 9500] } } });
  for (const name of ['shop', 'blog']) cluster.apply({ type: 'projectCreate', name, quotas: {} });
  const add = (name: string, spec: Partial<VmSpecInput>) => {
    cluster.create(name, spec);
    cluster.assign(name);
  };
  return { cluster, add, limits: () => hostNetworks(cluster.state, 1).limits ?? NO_LIMITS };
}

t.test('a host limits the guests to which n3x has given user networking', async (t) => {
  const { cluster, add, limits } = lab();
  add('own', { source: { kind: 'flake', ref: 'github:me/infra', attribute: 'own' } });
  add('bare', { source: { kind: 'inline' } });
  t.equal(hostNetworks(cluster.state, 1), NO_NETWORKS);
  add('web', withUserNetworking());
  add('monitor', { ...withUserNetworking(), hostAccess: true });
  t.same(limits().userGuests, [{ name: 'web', uid: 'uid-web', allowed: [] }]);
  t.same(limits().exempt, [{ name: 'monitor', uid: 'uid-monitor' }]);
});

t.test("n3x's ports are closed on all addresses of all hosts, unless a VM publishes them", async (t) => {
  const { add, limits } = lab();
  add('web', withUserNetworking(6443, 7850));
  const isClosed = (port: number) => limits().ports.some((range) => isInRange(port, range));
  t.same([22, 6443, 7420, 7849, 7850, 7851, 8080, 9420, 9500].filter(isClosed), [7420, 7849, 7851, 9420, 9500]);
  t.ok(limits().hosts.includes('198.51.100.2'));
});

t.test("n3x's ports and host access need vm.privileged", async (t) => {
  const { cluster } = lab();
  const isPrivileged = (spec: Partial<VmSpecInput>) =>
    specNeeds(cluster.state, 'shop.web', sampleSpec(spec)).some(({ action }) => action === 'vm.privileged');
  const own = [2379, 2380, 6440, 6443, 7420, 7850, 8472, 9420, 9500, 10_250, 61_000];
  t.same(
    [...own, 2222, 8000, 8080, 8443].filter((port) => isPrivileged(withUserNetworking(port))),
    own,
  );
  t.ok(isPrivileged({ ...withUserNetworking(), hostAccess: true }));
});

t.test('user networking reaches a closed network only by a rule for its VM', async (t) => {
  const { cluster, add, limits } = lab();
  const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 42 } });
  cluster.apply({ type: 'networkCreate', name: 'lan', spec });
  add('shop.db', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  for (const name of ['shop.web', 'blog.web']) add(name, withUserNetworking());
  t.same(limits().projects, [{ name: 'shop', addresses: ['10.7.0.2'], open: ['10.7.0.2'] }]);
  const admitted = (from: NetworkRule['from']) => {
    cluster.apply({ type: 'networkSet', name: 'lan', changes: { rules: [{ from, to: {} }], force: true } });
    return limits().userGuests.flatMap(({ name, allowed }) => (allowed.length > 0 ? name : []));
  };
  t.same(admitted({}), ['shop.web']);
  t.same(admitted({ project: 'blog' }), ['blog.web']);
  t.same(admitted({ vm: 'shop.db' }), []);
  t.same(limits().projects[0]?.open, []);
});
