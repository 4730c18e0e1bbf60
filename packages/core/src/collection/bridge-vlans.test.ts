/** Networks on the VLANs of a bridge, from their commands to what hosts, plans and permissions make of them. */
import t from 'tap';
import { specNeeds } from '../access/needs.ts';
import { hostNetworks } from '../host/networks/host-networks.ts';
import { checkInvariants } from '../machine/invariants.ts';
import { SampleCluster, sampleSpec } from '../machine/sample.ts';
import { said } from '../machine/snapshot/test-cluster.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import type { HostFacts } from '../model/host/host.ts';
import { type NetworkChanges, type NetworkLink, networkSpecSchema } from '../model/network/network.ts';
import { networkNotes } from '../notes/network.ts';
import { stepsTowards } from './steps.ts';

const on = (network: string) => ({
  source: { kind: 'inline' as const, interfaces: [{ type: 'tap' as const, network }] },
});
const specOf = (link: NetworkLink) => networkSpecSchema.parse({ link: { bridge: 'br0', ...link } });

/** n2 has the bridge, and no trunk unless `facts` name one. */
function home(facts: Partial<HostFacts> = {}) {
  const lab = new SampleCluster();
  lab.join('n2', { facts: { bridges: ['br0'], ...facts } });
  lab.members([1, 2]);
  const create = (name: string, link: NetworkLink) => lab.apply({ type: 'networkCreate', name, spec: specOf(link) });
  const set = (name: string, changes: NetworkChanges) => lab.apply({ type: 'networkSet', name, changes });
  const network = (name: string) => lab.state.table('network').get(name);
  create('home', {});
  create('iot', { vlan: 20 });
  create('up', { trunk: [30, 20], untagged: true });
  return { lab, create, set, network };
}

t.test('a bridge has one network for each VLAN, and any trunks', async (t) => {
  const { lab, create } = home();
  t.match(said(create('twin', { vlan: 20 })), 'network iot has VLAN 20 on the bridge br0. Use that network');
  t.match(said(create('twin', {})), 'network home has the bridge br0');
  t.match(create('up', { trunk: [20, 30], untagged: true }), { ok: true, changed: false });
  t.match(create('more', { vlan: 20, trunk: [30] }), { ok: true });
  lab.create('cam', on('iot'));
  t.match(lab.assign('cam', 2), { ok: true }, 'the host needs no trunk');
  const { networks, lans = [] } = hostNetworks(lab.state, 2);
  t.same(networks, []);
  t.same(
    lans.map(({ name, vlan, trunk, untagged, guests }) => [name, vlan, trunk, untagged, guests.length]),
    [
      ['home', undefined, undefined, undefined, 0],
      ['iot', 20, undefined, undefined, 1],
      ['more', 20, [30], undefined, 0],
      ['up', undefined, [20, 30], true, 0],
    ],
  );
  t.match(said(lab.create('x', on('br0'))), 'use --net home');
  t.same(checkInvariants(lab.state), []);
});

t.test("a VLAN on the hosts' trunks would take its frames from the bridge", async (t) => {
  const office = (vlan: number) => networkSpecSchema.parse({ ipv4: { subnet: '172.20.0.0/24' }, link: { vlan } });
  const trunk = (name: string) => ({ trunk: { name, state: 'up' as const, mtu: 1500, vlans: [] } });
  const { lab, create } = home(trunk('eno1'));
  t.match(said(lab.apply({ type: 'networkCreate', name: 'office', spec: office(30) })), 'network up has VLAN 30 on');
  lab.apply({ type: 'networkCreate', name: 'office', spec: office(40) });
  t.match(said(create('lab', { vlan: 40 })), "network office has VLAN 40 on the hosts' trunks");
  t.match(home(trunk('br0')).lab.apply({ type: 'networkCreate', name: 'office', spec: office(30) }), { ok: true });
});

t.test('a host whose bridge lacks the VLAN warns, and gets no VM of that network', async (t) => {
  const { lab } = home({ blockedNetworks: [{ network: 'iot', why: 'eno1 lacks VLAN 20', wayOut: 'add it' }] });
  lab.create('cam', on('iot'));
  lab.create('ha', on('home'));
  t.match(said(lab.assign('cam', 2)), 'eno1 lacks VLAN 20');
  t.match(lab.assign('ha', 2), { ok: true });
  t.match(warningsOf(lab.state, 0).find(({ code }) => code === 'VlanBlocked')?.message, 'VLAN 20: add it');
});

t.test('VLANs change in place, by a command or a file, but no network becomes a trunk', async (t) => {
  const { lab, set, network } = home();
  const apply = (name: string, link: NetworkLink) => {
    const steps = stepsTowards(lab.state, { kind: 'network', name, spec: specOf(link) }, () => 'uid');
    return typeof steps === 'string' ? steps : steps.map((step) => lab.apply(step).ok);
  };
  lab.create('cam', on('iot'));
  const before = network('iot');
  t.same([apply('iot', { vlan: 21 }), apply('iot', { vlan: 21 })], [[true], []]);
  const after = network('iot');
  t.same(after && networkNotes(lab.state, before, after).map(({ code }) => code), ['VlanChanged']);
  t.same([apply('up', { vlan: 10, trunk: [40, 20] }), apply('up', { vlan: 10, trunk: [40, 20] })], [[true], []]);
  t.same(network('up')?.spec.link, { bridge: 'br0', dhcp: 'external', vlan: 10, trunk: [20, 40] });
  t.match(said(set('iot', { vlan: null })), 'network iot cannot be changed: network home has the bridge br0');
  t.match(said(set('up', { untagged: true })), 'untagged frames belong to VLAN 10');
  t.match(said(set('up', { default: 'closed' })), 'a trunk has no rules');
  t.match(said(set('iot', { trunk: [30] })), 'network iot cannot become a trunk');
  t.match(apply('iot', { trunk: [30] }), 'cannot change');
  t.match(apply('up', { vlan: 10 }), 'cannot change');
});

t.test('an approval lets members use a VLAN, but not a trunk', async (t) => {
  const { lab } = home();
  lab.apply({ type: 'projectCreate', name: 'kids', quotas: {} });
  t.match(
    lab.apply({ type: 'projectSet', name: 'kids', quotas: {}, approve: { sources: [], networks: ['iot', 'up'] } }),
    { ok: true },
  );
  const needs = (network: string) => specNeeds(lab.state, 'kids.fw', sampleSpec(on(network)));
  t.same(needs('iot'), []);
  t.match(needs('up'), [{ action: 'vm.privileged', because: 'Its network up is a trunk' }]);
});
