import t from 'tap';
import { SampleCluster } from '../../machine/sample.ts';
import { type NetworkChanges, networkSpecSchema } from '../../model/network/network.ts';
import type { NetworkRule } from '../../model/network/network-rule.ts';
import { NO_NETWORKS } from '../../ports/networks.ts';
import { hostNetworks, networkBlocker } from './host-networks.ts';

/** Two hosts with these addresses, and a VM on n1. */
function lab(...addresses: readonly (readonly string[])[]): SampleCluster {
  const cluster = new SampleCluster();
  cluster.join('n2');
  for (const [at, host] of [...cluster.state.hosts()].entries()) {
    const { settings, facts } = host;
    if (facts === undefined) continue;
    cluster.apply({ type: 'hostReport', hostId: host.id, addresses: [...(addresses[at] ?? [])], settings, facts });
  }
  const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 42 } });
  cluster.apply({ type: 'networkCreate', name: 'lan', spec });
  cluster.apply({
    type: 'networkCreate',
    name: 'old',
    spec: networkSpecSchema.parse({ ipv4: { subnet: '10.8.0.0/24' } }),
  });
  cluster.apply({
    type: 'networkHosts',
    name: 'lan',
    createdIndex: cluster.state.table('network').get('lan')?.createdIndex ?? 1,
  });
  const interfaces = [
    { type: 'tap' as const, network: 'lan' },
    { type: 'tap' as const, network: 'old' },
  ];
  cluster.create('web', { source: { kind: 'inline', interfaces } });
  cluster.assign('web');
  return cluster;
}

t.test('a host has the networks that n3x connects, with its own guests and the names of all', (t) => {
  const { state } = lab(
    ['/ip6/::1/tcp/7420', '/ip4/192.0.2.1/tcp/7420'],
    ['/ip4/127.0.0.1/tcp/1', '/ip4/192.0.2.2/tcp/7420'],
  );
  const found = hostNetworks(state, 1);
  t.match(found, {
    local: '192.0.2.1',
    peers: ['192.0.2.2'],
    networks: [
      {
        name: 'lan',
        carrier: { kind: 'vxlan', id: 42 },
        mtu: 1430,
        subnets: ['10.7.0.0/24'],
        own: ['10.7.0.2/24'],
        gateways: ['10.7.0.1/24'],
        guests: [{ vm: 'web', tap: /^n3-t/, addresses: ['10.7.0.4'] }],
      },
    ],
  });
  t.same(
    found.names.map(({ name }) => name),
    ['n1.lan', 'n2.lan', 'web.lan', 'web.old'],
  );
  const other = hostNetworks(state, [...state.hosts()][1]?.id);
  t.match(other, {
    local: '192.0.2.2',
    peers: ['192.0.2.1'],
    networks: [{ own: ['10.7.0.3/24'], guests: { length: 0 } }],
  });
  t.end();
});

t.test('a guest keeps the gateway that it knows', (t) => {
  const cluster = lab(['/ip4/192.0.2.1/tcp/7420']);
  cluster.apply({ type: 'networkSet', name: 'lan', changes: { gateways: ['10.7.0.9'] } });
  t.same(hostNetworks(cluster.state, 1).networks[0]?.gateways, ['10.7.0.1/24', '10.7.0.9/24']);
  t.end();
});

t.test('a host without the programs is no candidate', (t) => {
  const cluster = lab();
  const [, second] = cluster.state.hosts();
  if (second?.facts === undefined) throw new Error('it has reported');
  const { id, addresses, settings, facts } = second;
  cluster.apply({ type: 'hostReport', hostId: id, addresses, settings, facts: { ...facts, features: [] } });
  cluster.create('db', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  t.match(cluster.assign('db', id), { ok: false, error: { message: /cannot connect VMs to network lan/ } });
  t.match(cluster.assign('db'), { ok: true });
  t.end();
});

t.test('rules have the addresses of the VMs that fit', (t) => {
  const cluster = lab(['/ip4/192.0.2.1/tcp/7420']);
  cluster.create('db', {
    source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] },
    labels: { role: 'db' },
  });
  const allowed = () => hostNetworks(cluster.state, 1).networks[0]?.allowed;
  const set = (rules: NetworkRule[] | null) =>
    cluster.apply({ type: 'networkSet', name: 'lan', changes: { rules, force: true } });
  t.equal(allowed(), undefined);
  const ports = [{ protocol: 'tcp' as const, first: 5432, last: 5432 }];
  t.match(set([{ from: { vm: 'web' }, to: { labels: { role: 'db' } }, ports }]), { ok: true, changed: true });
  t.same(allowed(), [
    { from: ['10.7.0.2', '10.7.0.3'], to: undefined, ports: undefined },
    { from: undefined, to: ['10.7.0.2', '10.7.0.3'], ports: undefined },
    { from: ['10.7.0.4'], to: ['10.7.0.5'], ports },
  ]);
  set([{ from: { project: 'shop' }, to: {} }]);
  t.match(allowed()?.[2], { from: { length: 0 }, to: undefined });
  t.match(set(null), { changed: true });
  t.equal(allowed(), undefined);
  const refused = cluster.apply({ type: 'networkSet', name: 'old', changes: { rules: [] } });
  t.match(refused, {
    ok: false,
    error: { message: /network old: only a network with --vxlan, --vlan or --bridge can have rules/ },
  });
  t.end();
});

t.test('hosts speak the IP version that this host has', (t) => {
  const { state } = lab(['/ip6/2001:db8::1/tcp/7420'], ['/ip4/192.0.2.2/tcp/7420', '/ip6/2001:db8::2/tcp/7420']);
  t.match(hostNetworks(state, 1), { local: '2001:db8::1', peers: ['2001:db8::2'] });
  t.match(hostNetworks(lab(['/ip4/127.0.0.1/tcp/7420']).state, 1), { local: undefined, peers: { length: 0 } });
  t.same(hostNetworks(new SampleCluster().state, 1), NO_NETWORKS);
  t.end();
});

t.test('a tap that two flakes name belongs to the VM that runs', (t) => {
  const cluster = lab(['/ip4/192.0.2.1/tcp/7420']);
  const taps = [{ name: 'vm-own', mac: '02:00:00:00:0a:01' }];
  for (const name of ['one', 'two']) {
    const networks = [{ network: 'lan' }];
    cluster.create(name, { source: { kind: 'flake', ref: 'github:a/b', attribute: 'x', networks } });
    cluster.assign(name);
    const vm = cluster.state.vm(name);
    if (vm?.assignment === undefined || vm.assignment === null) throw new Error('it has a host');
    const evaluated = { vcpu: 1, memoryMib: 128, taps };
    const status = { ...vm.status, evaluated, ...(name === 'two' ? { phase: 'running' as const, pid: 7 } : {}) };
    const report = { name, uid: vm.uid, epoch: vm.assignment.epoch, status };
    t.match(cluster.apply({ type: 'vmReport', hostId: 1, reports: [report] }), { ok: true });
  }
  const guests = hostNetworks(cluster.state, 1).networks[0]?.guests.filter(({ tap }) => tap === 'vm-own');
  t.match(guests, [{ vm: 'two' }]);
  t.end();
});

t.test('the start of a VM leaves the networks of its host as they are', (t) => {
  const cluster = lab(['/ip4/192.0.2.1/tcp/7420']);
  cluster.create('www', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  cluster.assign('www', 1);
  const before = hostNetworks(cluster.state, 1);
  t.equal(before.networks[0]?.guests.length, 2);
  const vm = cluster.state.vm('www');
  if (vm?.assignment === undefined || vm.assignment === null) throw new Error('it has a host');
  const status = { ...vm.status, phase: 'running' as const, pid: 7 };
  const report = { name: vm.name, uid: vm.uid, epoch: vm.assignment.epoch, status };
  t.match(cluster.apply({ type: 'vmReport', hostId: 1, reports: [report] }), { ok: true });
  t.equal(JSON.stringify(hostNetworks(cluster.state, 1)), JSON.stringify(before));
  t.end();
});

t.test('a VM waits for its networks', (t) => {
  const { state } = lab();
  const vm = state.vm('web');
  const network = state.table('network').get('lan');
  if (vm === undefined || network === undefined) throw new Error('they were created');
  const seen = (problem: string, createdIndex = network.createdIndex) =>
    new Map([['lan', { name: 'lan', createdIndex, problem }]]);
  t.match(networkBlocker(state, vm, new Map()), { phase: 'building', reason: 'ConnectingNetwork' });
  t.match(networkBlocker(state, vm, seen('', 1)), { phase: 'building' }, 'an earlier network of that name');
  t.match(networkBlocker(state, vm, seen('busy')), {
    phase: 'failed',
    reason: 'NetworkFailed',
    message: /lan .*: busy/,
  });
  t.equal(networkBlocker(state, vm, seen('')), undefined);
  t.end();
});

t.test('rules come and go one at a time, and an open network keeps them', async (t) => {
  const cluster = lab();
  const set = (changes: NetworkChanges) => cluster.apply({ type: 'networkSet', name: 'lan', changes });
  // The first two are for the hosts.
  const enforced = () => hostNetworks(cluster.state, 1).networks[0]?.allowed?.slice(2).length;
  const web = { from: {}, to: { vm: 'web' } };
  const typo = { from: { labels: { role: 'wbe' } }, to: {} };
  t.match(set({ addRule: typo }), { error: { message: /no VM on network lan matches label:role=wbe: .* --force/ } });
  t.match(set({ rules: [web, typo] }), { error: { message: /matches label:role=wbe/ } });
  t.match(set({ removeRule: web }), { error: { message: /has no rule "from=any to=vm:web"/ } });
  t.equal(enforced(), undefined);
  t.match([set({ addRule: web }), set({ addRule: web })], [{ changed: true }, { changed: false }]);
  t.equal(enforced(), 1);
  set({ default: 'open' });
  set({ addRule: typo, force: true });
  t.equal(enforced(), undefined);
  set({ default: 'closed' });
  t.equal(enforced(), 2);
  for (const removeRule of [web, typo]) set({ removeRule });
  t.equal(enforced(), 0, 'it stays closed');
});

t.test('networks and VMs are shaped without a restart', async (t) => {
  const cluster = lab();
  const shapes = () =>
    hostNetworks(cluster.state, 1).networks.flatMap(({ shape, guests }) => [shape, guests[0]?.shape]);
  cluster.apply({ type: 'networkSet', name: 'lan', changes: { shape: 'lossy' } });
  cluster.apply({ type: 'vmShape', name: 'web', shape: 'satellite' });
  t.same(shapes(), ['lossy', 'satellite']);
  t.equal(cluster.state.vm('web')?.generation, 1);
  cluster.apply({ type: 'networkSet', name: 'lan', changes: { shape: null } });
  cluster.apply({ type: 'vmShape', name: 'web', shape: null });
  t.strictSame(shapes(), [undefined, undefined]);
  cluster.create('alone');
  t.match(cluster.apply({ type: 'vmShape', name: 'alone', shape: 'lossy' }), { error: { code: 'N3X_REFUSED' } });
  t.match(cluster.apply({ type: 'networkSet', name: 'old', changes: { shape: 'lossy' } }), {
    error: { code: 'N3X_INVALID' },
  });
});
