import t from 'tap';
import { whyMacPrivileged, whyPrivileged } from '../../access/privileged.ts';
import { assert } from '../../base/assert.ts';
import { networkFiles } from '../../guest/network.ts';
import { misfits } from '../../machine/placement/fit.ts';
import { describeMisfit } from '../../machine/placement/fit-text.ts';
import { SampleCluster, sampleFacts, sampleSettings, sampleSpec } from '../../machine/sample.ts';
import { addressTexts } from '../../model/network/allocated-texts.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import type { Interface, VmSpec } from '../../model/vm/vm.ts';
import type { Sighting } from '../../ports/networks.ts';
import { AddressReports } from './address-reports.ts';
import { hostNetworks } from './host-networks.ts';

const HOME = { type: 'tap', network: 'home' } as const;
const USER = { type: 'user' } as const;
const refused = (message: RegExp) => ({ error: { message } });

function spec(one: Interface, ...ports: number[]): VmSpec {
  const forwards = ports.map((clusterPort) => ({ clusterPort, guestPort: 80 }));
  return sampleSpec({ source: { kind: 'inline', interfaces: [one], forwards } });
}

/** n1 has the bridge, n2 has none, and n3 does not say. VM ha runs on n1, with port 443 of the cluster. */
function lab() {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.join('n2', { facts: { bridges: [], api: { urls: ['https://n2:8443'], pins: [], certificates: '' } } });
  cluster.join('n3');
  cluster.members([1, 2, 3]);
  const n1 = {
    addresses: ['/ip4/192.0.2.1/tcp/9000'],
    settings: sampleSettings(),
    facts: sampleFacts({ bridges: ['br0'] }),
  };
  cluster.apply({ type: 'hostReport', hostId: 1, ...n1 });
  const network = (name: string, bridge: string) =>
    cluster.apply({ type: 'networkCreate', name, spec: networkSpecSchema.parse({ link: { bridge } }) });
  network('home', 'br0');
  cluster.apply({ type: 'clusterSet', settings: { address: '192.0.2.200' } });
  cluster.create('ha', spec(HOME, 443));
  cluster.assign('ha');
  const vm = (name = 'ha') => {
    const found = state.vm(name);
    assert(found !== undefined, `${name} exists`);
    return found;
  };
  const who = { name: 'ha', uid: vm().uid, epoch: vm().assignment?.epoch ?? 0 };
  cluster.apply({
    type: 'vmReport',
    hostId: 1,
    reports: [{ ...who, status: { ...vm().status, phase: 'running', pid: 7 } }],
  });
  const reports = new AddressReports();
  /** Returns the number of reports. */
  const see = (atSeconds: number, found: Omit<Sighting, 'tap'>): number => {
    const sightings = [{ tap: vm().allocation.interfaceNames[0] ?? '', ...found }];
    const observed = new Map([['home', { name: 'home', createdIndex: 1, problem: '', sightings }]]);
    return reports.due(state, 1, observed, atSeconds * 1000).map((one) => cluster.apply(one)).length;
  };
  const update = (name: string, next: VmSpec) => cluster.apply({ type: 'vmUpdate', name, spec: next, rebuild: false });
  return { cluster, state, network, vm, who, see, update };
}

t.test('a bridge must exist, has one network, and leaves the addresses to the router', async (t) => {
  const { cluster, network, vm } = lab();
  t.match(network('home', 'br0'), { changed: false });
  t.match(network('other', 'br0'), refused(/network home has the bridge br0/));
  t.match(network('other', 'vmbr0'), refused(/no host has a bridge vmbr0.*or use br0/));
  t.match(cluster.create('a', spec({ ...HOME, ipv4: '192.0.2.9' })), refused(/Reserve it there/));
  t.match(cluster.create('a', spec({ ...HOME, routed: true })), refused(/write only --net home/));
  const {
    spec: { source },
    allocation,
  } = vm();
  assert(source.kind === 'inline', 'it is a generated VM');
  t.match(
    Object.values(networkFiles(source, allocation)).flat().join(' '),
    '[Network] DHCP=ipv4 [DHCPv4] ClientIdentifier=mac SendRelease=false',
  );
});

t.test('a host without the bridge is no candidate, unless it cannot say so about a plain bridge', async (t) => {
  const { cluster, state, vm } = lab();
  cluster.create('plain', spec({ type: 'bridge', bridge: 'br0' }));
  const lacks = (name: string) =>
    [...state.hosts()].map((host) =>
      misfits(vm(name), host, state.indexes).map(describeMisfit).join().includes('it has no bridge br0'),
    );
  t.same(lacks('ha'), [false, true, true]);
  t.same(lacks('plain'), [false, true, false]);
});

t.test('a VM can come to the bridge and leave it in place', async (t) => {
  const { cluster, state, vm, see, update } = lab();
  see(0, { leased: '192.0.2.50', claimed: [] });
  t.match(update('ha', spec(USER)), { changed: true });
  t.strictSame([vm().seenAddresses, state.indexes.networkUses('home')], [undefined, 0]);
  t.match(update('ha', spec(HOME)), { changed: true });
  t.equal(state.indexes.networkUses('home'), 1);
  t.match(update('ha', spec({ ...HOME, network: 'hmoe' })), refused(/network hmoe does not exist/));
  cluster.create('far');
  cluster.assign('far', 2);
  t.match(update('far', spec(HOME)), refused(/it has no bridge br0/));
});

t.test('only a lease leads anywhere, and only the host of a VM reports one', async (t) => {
  const { cluster, state, vm, who, see } = lab();
  see(0, { leased: '192.0.2.1', claimed: ['127.0.0.1', '192.0.2.200', '192.0.2.9'] });
  t.same([addressTexts(vm()), hostNetworks(state, 1).ports], [['192.0.2.9 (claimed)'], []]);
  see(100, { leased: '192.0.2.50', claimed: [] });
  t.same(addressTexts(vm()), ['192.0.2.50']);
  t.equal(see(200, { claimed: [] }) + see(300, { claimed: ['192.0.2.9', '192.0.2.50'] }), 0);
  const targets = (hostId: number) => hostNetworks(state, hostId).clusterPorts?.[0]?.targets;
  t.same(targets(1), [{ address: '192.0.2.50', port: 80 }]);
  const addresses = ['/ip4/192.0.2.2/tcp/9000'];
  cluster.apply({ type: 'hostReport', hostId: 2, addresses, settings: sampleSettings(), facts: sampleFacts() });
  t.same(targets(2), [{ address: '192.0.2.1', port: vm().allocation.hostPorts[0] }]);
  const report = (hostId: number, leased: string) =>
    cluster.apply({ type: 'vmAddressesSeen', hostId, ...who, seen: [{ position: 0, network: 'home', leased }] });
  t.match(report(2, '192.0.2.51'), { changed: false });
  t.match(report(1, '127.0.0.1'), refused(/cannot have the address/));
});

t.test('a guest that always changes its address gets few entries', async (t) => {
  const { see } = lab();
  let entries = 0;
  for (let step = 0; step < 720; step++) entries += see(step * 5, { claimed: [`10.0.${step >> 8}.${step % 256}`] });
  t.equal(entries, 11, 'in the first hour');
});

t.test("a port of the cluster's address has one VM, and is none of n3x", async (t) => {
  const { cluster, update } = lab();
  t.match(cluster.create('web', spec(USER, 443)), refused(/443\/tcp .* because VM ha has it/));
  t.match(cluster.create('web', spec(USER, 80, 80)), refused(/twice/));
  for (const port of [7443, 8443, 9000]) t.match(cluster.create('web', spec(USER, port)), refused(/n3x itself/));
  t.match(update('ha', spec(HOME, 444)), { changed: true });
  t.match(cluster.create('web', spec(USER, 443)), { changed: true });
  t.match(update('ha', spec(HOME, 443)), refused(/VM web has it/));
});

t.test('the bridge needs an approval, and a MAC or a port of the cluster needs more', async (t) => {
  const approved = { sources: [], networks: ['home'] };
  t.match(whyPrivileged(spec(HOME), 'kids', undefined), '--network home');
  t.equal(whyPrivileged(spec(HOME), 'kids', approved), undefined);
  t.match(whyPrivileged(spec(HOME, 8080), 'kids', approved), "cluster's virtual IP");
  t.ok(whyMacPrivileged(lab().state, spec({ ...HOME, mac: '52:54:00:12:ab:cd' })));
});

t.test('a rule for outside limits only its VMs, and neither opens nor closes the way in', async (t) => {
  const { cluster, state } = lab();
  cluster.create('free', spec(HOME));
  cluster.assign('free');
  const addRule = { from: { vm: 'ha' }, to: {}, outside: 'internet' };
  cluster.apply({ type: 'networkSet', name: 'home', changes: { addRule } });
  const lan = () => hostNetworks(state, 1).lans?.[0];
  const outside = (name: string) => lan()?.guests.find(({ vm }) => vm === name)?.outside;
  t.strictSame([outside('ha'), outside('free')], [[{ to: 'internet', ports: undefined }], undefined]);
  t.strictSame(lan()?.allowed, [{ from: undefined, to: undefined, ports: undefined }]);
  cluster.apply({ type: 'networkSet', name: 'home', changes: { rules: [{ ...addRule, outside: 'none' }] } });
  t.strictSame([outside('ha'), lan()?.allowed], [[], []]);
});
