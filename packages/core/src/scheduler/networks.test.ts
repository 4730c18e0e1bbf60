/** VMs on VLANs go to hosts whose trunk can carry them. */
import t from 'tap';
import { hostNetworks } from '../host/networks/host-networks.ts';
import { checkInvariants } from '../machine/invariants.ts';
import { SampleCluster } from '../machine/sample.ts';
import { networkSpecSchema } from '../model/network/network.ts';
import type { Trunk } from '../model/network/trunk.ts';
import { schedule } from './schedule.ts';

const TRUNK: Trunk = { name: 'eno1', state: 'up', mtu: 1500, vlans: [] };
const ON_OFFICE = { source: { kind: 'inline' as const, interfaces: [{ type: 'tap' as const, network: 'office' }] } };

/** n1 has no trunk, and n2 has this one. */
function hosts(trunk?: Trunk): SampleCluster {
  const cluster = new SampleCluster();
  cluster.join('n2', { facts: trunk === undefined ? {} : { trunk } });
  cluster.members([1, 2]);
  return cluster;
}

function office(cluster: SampleCluster, name = 'office', subnet = '172.20.0.0/24') {
  const spec = networkSpecSchema.parse({ ipv4: { subnet }, link: { vlan: 20, gateway: 'external' } });
  return cluster.apply({ type: 'networkCreate', name, spec });
}

t.test('a VLAN that no host can carry is refused', async (t) => {
  for (const [trunk, message] of [
    [undefined, /Host n1: it has no trunk; set network\.trunk/],
    [{ ...TRUNK, state: 'missing' }, /Host n2: its trunk eno1 does not exist/],
    [{ ...TRUNK, state: 'down' }, /eno1 is down/],
    [{ ...TRUNK, vlans: [{ id: 20, name: 'mine' }] }, /it has VLAN 20 already, as mine/],
    [{ ...TRUNK, mtu: 1400 }, /up to 1400 bytes, not 1500; use --mtu 1400/],
  ] satisfies [Trunk | undefined, RegExp][]) {
    t.match(office(hosts(trunk)), { ok: false, error: { code: 'N3X_REFUSED', message } });
  }
  const cluster = hosts(TRUNK);
  t.match([office(cluster), office(cluster)], [{ changed: true }, { changed: false }]);
  t.match(office(cluster, 'twin', '172.21.0.0/24'), { error: { message: /network office has VLAN 20/ } });
});

t.test('VMs that differ only in their network have different candidates', async (t) => {
  const cluster = hosts(TRUNK);
  office(cluster);
  cluster.create('a', { source: { kind: 'inline' } });
  for (const name of ['b', 'c', 'd']) cluster.create(name, ON_OFFICE);
  t.match(cluster.assign('b', 1), { error: { message: /cannot connect VMs to network office: it has no trunk/ } });
  for (const command of schedule(cluster.state, 1)) t.match(cluster.apply(command), { ok: true });
  for (const name of ['b', 'c', 'd']) t.equal(cluster.state.vm(name)?.assignment?.hostId, 2);
});

t.test('with an external gateway, hosts leave its address alone and serve names at another', async (t) => {
  const cluster = hosts(TRUNK);
  office(cluster);
  const createdIndex = cluster.state.index;
  cluster.create('web', ON_OFFICE);
  t.match(cluster.state.vm('web')?.allocation.addresses, [
    { ipv4: { address: '172.20.0.3', gateway: '172.20.0.1' }, dns: ['172.20.0.2'], mtu: 1500, vlan: 20 },
  ]);
  const onN2 = () => {
    cluster.apply({ type: 'networkHosts', name: 'office', createdIndex });
    t.same(checkInvariants(cluster.state), []);
    return hostNetworks(cluster.state, 2).networks[0];
  };
  const { own, gateways, external } = onN2() ?? {};
  t.same([own, gateways], [['172.20.0.5/24'], []]);
  t.same(external, { routers: ['172.20.0.1'], nameServers: ['172.20.0.2/24'], members: ['172.20.0.4', '172.20.0.3'] });
  t.same(hostNetworks(cluster.state, 1).networks, [], 'a host without a trunk');
  cluster.apply({ type: 'networkSet', name: 'office', changes: { exclude: ['172.20.0.5-172.20.0.9'] } });
  t.same(onN2()?.own, ['172.20.0.10/24'], 'a host gives up an excluded address');
});
