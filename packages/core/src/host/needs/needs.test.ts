import t from 'tap';
import { liveObstacle } from '../../machine/move/obstacles.ts';
import { LARGE, LiveCluster } from '../../machine/move/test-live.ts';
import { sampleFacts } from '../../machine/sample.ts';
import { DataCluster } from '../../machine/snapshot/test-cluster.ts';
import type { Host } from '../../model/host/host.ts';
import type { Attachment, Setup } from '../../model/needs/setup.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { FoundNeeds, HostLink } from '../../ports/needs.ts';
import { standInNetworks } from '../networks/carried.ts';
import { setupOf } from './attachments.ts';
import { connectionsOf } from './connections.ts';
import { lacksOf } from './lacks.ts';
import { NeedsWorker } from './worker.ts';

const MAC = '02:00:00:00:00:01';
const TAP = { taps: [{ name: 'vm-db', mac: MAC }], guest: { addresses: ['10.1.0.10'] } };
const NAT: Attachment = {
  type: 'private',
  link: 'vm-db',
  bridge: 'br0',
  addresses: ['10.1.0.1/24'],
  mtu: 1500,
  forwards: true,
  outside: 'any',
};
const LAN: Attachment = { type: 'lan', link: 'vm-db', bridge: 'br0', addresses: ['192.168.1.0/24'] };

const link = (name: string, kind: HostLink['kind'], more: Partial<HostLink> = {}): HostLink => ({
  name,
  kind,
  isUp: true,
  mtu: 1500,
  addresses: [],
  ...more,
});
const host = (links: HostLink[], more: Partial<FoundNeeds> = {}): FoundNeeds => ({
  links,
  routes: [],
  neighbours: [],
  nat: [],
  filters: false,
  tokens: [],
  paths: {},
  overrides: {},
  problems: {},
  cables: [],
  ...more,
});

/** A cluster whose VM `db` runs on n1. */
function running(more: object = TAP, setup?: Partial<Setup>): DataCluster {
  const lab = new DataCluster({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' }, failover: 'off' });
  const { name, uid, assignment, generation, status: before } = lab.db;
  const evaluated = { vcpu: 1, memoryMib: 512, places: [], ...more };
  const status = {
    ...before,
    phase: 'running' as const,
    reason: '',
    pid: 7,
    observedGeneration: generation,
    evaluated,
  };
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  if (setup)
    lab.run({ type: 'vmSetupSeen', hostId: 1, name, uid, setup: { attachments: [], overrides: [], ...setup } });
  return lab;
}

/** Moves `db` to n2. */
function moveAway(lab: DataCluster): void {
  const { name, uid, assignment } = lab.db;
  lab.run({ type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 0, cause: 'migrate', targetId: 2 });
  const index = lab.state.index;
  lab.run({ type: 'vmMoveBuilt', hostId: 2, name, uid, index });
  lab.run({ type: 'vmRemoved', hostId: 1, name, uid, epoch: assignment?.epoch ?? 0, moveIndex: index });
}

/** Adds the VM `twin`, whose tap has the name of `db`'s. */
function addTwin(lab: DataCluster, hostId: number) {
  lab.create('twin', { source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'twin' }, failover: 'off' });
  lab.must(lab.assign('twin', hostId));
  const { name, uid, assignment, status: before } = lab.state.vm('twin') as Vm;
  const evaluated = { vcpu: 1, memoryMib: 64, places: [], taps: [{ name: 'vm-db', mac: '02:00:00:00:00:02' }] };
  const status = { ...before, phase: 'building' as const, observedGeneration: 1, evaluated };
  lab.run({ type: 'vmReport', hostId, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  return lab.state.vm('twin') as Vm;
}

const lacks = (lab: DataCluster, found: FoundNeeds) =>
  lacksOf({ state: lab.state, hostId: 2, found }, lab.db).map(({ why }) => why);

t.test('the origin tells the kinds of networks apart', async (t) => {
  const seen = (found: FoundNeeds, lab = running(), isSettled = true) =>
    setupOf(lab.db, 1, found, () => isSettled)?.attachments;
  const tap = link('vm-db', 'tap', { master: 'br0' });
  const bridge = link('br0', 'bridge', { addresses: ['10.1.0.1/24'], forwards: true });
  t.same(seen(host([tap, bridge], { nat: ['br*'] })), [NAT]);
  t.has(seen(host([tap, bridge], { nat: ['10.0.0.0/8'], filters: true })), [{ outside: 'internet' }]);
  t.equal(seen(host([tap, bridge], { nat: ['172.17.0.0/16'] }))?.[0]?.outside, undefined);
  const lan = [
    tap,
    link('br0', 'bridge', { addresses: ['192.168.1.7/24'] }),
    link('eno1', 'uplink', { master: 'br0' }),
  ];
  t.same(seen(host(lan)), [LAN]);
  const routed = host([link('vm-db', 'tap', { addresses: ['10.1.0.0/32'] })], {
    routes: [{ to: '10.1.0.10/32', link: 'vm-db' }],
  });
  t.has(seen(routed), [{ type: 'routed', routes: ['10.1.0.10/32'] }]);
  t.equal(seen(host([link('vm-db', 'tap')])), undefined, 'a loose tap needs nothing');

  const known = running(TAP, { attachments: [NAT] });
  t.same(seen(host([]), known), [NAT], 'a stopped guest keeps its attachment');
  t.same(seen(host(lan), known, false), [NAT], 'so does a tap that is still being connected');
  t.same(seen(host(lan), known), [LAN]);
  const neighbours = ['10.1.0.1', '8.8.8.8', '10.1.0.77'].map((address) => ({ address, mac: MAC, link: 'br0' }));
  t.has(seen(host([tap, bridge], { neighbours }), running({ taps: TAP.taps })), [{ leased: '10.1.0.77' }]);
});

t.test('a guest migrates offline where its receiver could not make its tap', async (t) => {
  const lab = new LiveCluster({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' }, failover: 'off' });
  lab.status({ evaluated: { vcpu: 1, memoryMib: 512, places: [], ...TAP }, bootState: { processor: LARGE.id } });
  const obstacles = (attachment: Attachment, hostId: number) => {
    const vm = { ...lab.db, setup: { hostId, attachments: [attachment], overrides: [] } };
    return [2, 3].map((id) => liveObstacle(lab.state, vm, lab.state.host(id)));
  };
  t.same(obstacles(NAT, 1), [undefined, undefined]);
  t.same(obstacles(NAT, 2), ['n2 uses the name of its tap vm-db to carry its network', undefined]);
  const named = 'its tap-up needs the bridge br0, which follows only after the move';
  t.same(obstacles({ ...NAT, isNamed: true }, 1), [named, named]);
  t.same(obstacles({ ...LAN, isNamed: true }, 2), [undefined, undefined]);
});

t.test('a bridge to the same network counts under any name', async (t) => {
  const lab = running(TAP, { attachments: [LAN] });
  const bridged = (name: string, address?: string) =>
    host([link(name, 'bridge', { addresses: address ? [address] : [] }), link('eno1', 'uplink', { master: name })]);
  const lacking = ['has no bridge like the bridge br0 (192.168.1.0/24) of n1'];
  t.same(lacks(lab, bridged('lan', '192.168.1.9/24')), []);
  t.same(lacks(lab, bridged('br0')), []);
  t.same(lacks(lab, bridged('lan')), lacking);
  t.same(lacks(lab, bridged('br0', '192.168.2.9/24')), lacking, 'another site');
  t.same(lacks(lab, host([link('br0', 'bridge')])), lacking, 'no uplink');
});

t.test('a host must not use the addresses of a carried network for something else', async (t) => {
  const lab = running(TAP, { attachments: [NAT] });
  const what = 'but the tap vm-db leads to the NAT bridge br0 (10.1.0.1/24) of n1';
  const twin = link('vbr', 'bridge', { addresses: ['10.1.0.1/24'] });
  const uplink = link('wg0', 'uplink');
  t.same(lacks(lab, host([])), []);
  t.same(lacks(lab, host([twin])), []);
  t.same(lacks(lab, host([uplink], { routes: [{ to: '10.0.0.0/8', link: 'wg0' }] })), []);
  t.same(lacks(lab, host([uplink], { routes: [{ to: '10.1.0.0/24', link: 'wg0' }] })), [
    `routes 10.1.0.0/24 into wg0, ${what}`,
  ]);
  t.same(lacks(lab, host([link('eno1', 'uplink', { addresses: ['10.1.0.9/16'] })])), [
    `has 10.1.0.0/16 on eno1, ${what}`,
  ]);
  const neighbours = [{ address: '10.1.0.10', mac: '02:00:00:00:00:02', link: 'vbr' }];
  t.same(lacks(lab, host([twin], { neighbours })), [
    'has another guest at 10.1.0.10, on vbr, which is the address of db',
  ]);
});

t.test('a route through the origin means the same guests', async (t) => {
  const lab = running(TAP, { attachments: [NAT] });
  const listeners = { ports: [], addresses: ['192.168.1.1', '100.64.0.1', '10.1.0.1'] };
  const { settings, facts } = lab.state.host(1) as Required<Host>;
  lab.run({
    type: 'hostReport',
    hostId: 1,
    addresses: [],
    settings,
    facts: { ...facts, ...sampleFacts({ listeners }) },
  });
  const links = [link('eno1', 'uplink'), link('tailscale0', 'uplink', { isTunnel: true })];
  const subnet = { to: '10.1.0.0/24', link: 'tailscale0' };
  const sites = {
    lan: host(links, { routes: [{ ...subnet, link: 'eno1', via: '192.168.1.1' }] }),
    tailnet: host(links, { routes: [subnet, { to: '100.64.0.1/32', link: 'tailscale0' }] }),
    otherTailnet: host(links, { routes: [subnet, { to: '100.64.0.9/32', link: 'tailscale0' }] }),
    hub: host(links, { routes: ['10.0.0.0/8', '100.64.0.1/32'].map((to) => ({ to, link: 'tailscale0' })) }),
  };
  t.same(
    Object.values(sites).map((found) => lacks(lab, found).length),
    [0, 0, 1, 0],
  );
  moveAway(lab);
  const reaches = (found: FoundNeeds) =>
    connectionsOf({ state: lab.state, hostId: 2, found }).cables[0]?.reaches !== undefined;
  t.same([sites.lan, sites.tailnet, sites.hub].map(reaches), [false, false, true]);
});

t.test('a firewall that would drop what the guest sends is a lack', async (t) => {
  const bridged = [link('br0', 'bridge'), link('eno1', 'uplink', { master: 'br0' })];
  const count = (attachment: Attachment, judgesBridges: boolean, ...links: string[]) =>
    lacks(
      running(TAP, { attachments: [attachment] }),
      host(bridged, { barriers: [{ table: 'ip filter', links, judgesBridges }] }),
    ).length;
  const { outside: _, ...hostOnly } = NAT;
  t.same([count(NAT, false), count(hostOnly, false), count(LAN, false)], [1, 0, 0]);
  t.same([count(NAT, true, 'br0'), count(hostOnly, true), count(LAN, true, 'n3-*')], [1, 1, 1]);
  t.same([count(NAT, true, 'n3-br*'), count(hostOnly, true, 'n3-*'), count(LAN, true, 'br0')], [0, 0, 0]);
});

t.test('a bridge that a guest names in its tap-up has that name on each host', async (t) => {
  const links = [link('vm-db', 'tap', { master: 'br0' }), link('br0', 'bridge', { addresses: ['10.1.0.1/24'] })];
  const setup = setupOf(running().db, 1, host(links, { namedBridges: { db: ['br0'] } }), () => true);
  const lab = running(TAP, setup);
  moveAway(lab);
  const on = (found: FoundNeeds) => connectionsOf({ state: lab.state, hostId: 2, found });
  t.same(on(host([])).altnames, [{ link: on(host([])).plugs[0]?.bridge, name: 'br0' }]);
  t.same(on(host([link('br0', 'bridge')])).altnames, []);
});

t.test('no host has two taps of one name', async (t) => {
  const lab = running(TAP, { attachments: [NAT] });
  const { name, uid } = addTwin(lab, 2);
  lab.run({ type: 'vmSetupSeen', hostId: 2, name, uid, setup: { attachments: [LAN], overrides: [] } });
  t.same(lacks(lab, host([])), ['has the VM twin, whose tap is named vm-db too']);
});

t.test('the name of a tap stays taken on its origin', async (t) => {
  const lab = running(TAP, { attachments: [NAT] });
  moveAway(lab);
  const ports = { needs: { keep: () => undefined }, journal: { log: () => undefined } };
  const worker = new NeedsWorker({ id: 1, ports: ports as never, offer: (_key, command) => lab.run(command) });
  const taps = (...links: HostLink[]) => {
    for (const nowMs of [0, 10_000]) {
      worker.handle({ type: 'needsObserved', found: host([link('br0', 'bridge'), ...links]) });
      worker.ticks.sinceRun = 100;
      worker.run({ state: lab.state, current: true, nowMs });
    }
    return lab.state.host(1)?.unmetNeeds?.taps.map(({ message }) => message) ?? [];
  };
  t.same(taps(link('vm-db', 'tap', { master: 'br0' })), [
    'another guest has a tap named vm-db, where its network must end: give that tap another id',
  ]);
  t.same(taps(), []);
  const twin = addTwin(lab, 1);
  t.equal(
    worker.blocker(lab.state, twin)?.message,
    'its tap vm-db would replace the link of db on n1: give the tap another id',
  );
});

t.test('files and overrides', async (t) => {
  const credentials = [{ name: 'key', path: '/run/credentials/microvm@db.service/key' }];
  const places = [{ type: 'share', path: '/srv/tls', readOnly: true, isOccupied: true }];
  const override = { unit: 'microvm', key: 'LoadCredential', credential: 'key:/run/agenix/key' } as const;
  const lab = running({ guest: { credentials }, places }, { overrides: [override] });
  t.same(lacks(lab, host([], { paths: { '/run/agenix/key': 'missing', '/srv/tls': 'empty' } })), [
    'lacks the credential /run/agenix/key',
    'has no files in the share /srv/tls',
    'lacks the LoadCredential that n1 gives microvm@db',
  ]);
  t.same(
    lacks(
      lab,
      host([], { paths: { '/run/agenix/key': 'filled', '/srv/tls': 'filled' }, overrides: { db: [override] } }),
    ),
    [],
  );
});

t.test('the origin is the gateway while it is up', async (t) => {
  const lab = running(TAP, { attachments: [NAT] });
  const on = (hostId: number) => connectionsOf({ state: lab.state, hostId, found: host([]) });
  t.same(on(2).cables, []);
  moveAway(lab);
  t.has(on(1).cables, [{ name: 'vm-db', bridge: 'br0', hasGateway: true }]);
  t.has(on(2).cables, [{ hasGuest: true, hasGateway: false }]);
  t.has(on(3).cables, [{ reaches: { addresses: ['10.1.0.10'], mac: MAC } }]);
  t.same(standInNetworks(lab.state, 2), []);
  lab.reach(1, false);
  t.has(on(2).bridges, [{ gateway: { addresses: ['10.1.0.1/24'], routes: ['10.1.0.10/32'], outside: 'any' } }]);
  t.has(standInNetworks(lab.state, 2), [
    { subnets: ['10.1.0.0/24'], guests: [{ mac: MAC, addresses: ['10.1.0.10'] }] },
  ]);
});
