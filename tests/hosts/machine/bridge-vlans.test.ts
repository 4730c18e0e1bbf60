/**
 * VLANs on the hosts' own bridges, with the real driver and kernel. Hosts, guests and the router are network namespaces of a
 * small machine. h1 has a plain bridge. h2 has one that filters VLANs, on a bond.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NetworkDriver } from '@n3x/agent/drivers/network/network-driver';
import { switchNames } from '@n3x/agent/drivers/network/vlan-switch';
import {
  type GuestLink,
  type HostLan,
  type NetworkFacts,
  NO_NETWORKS,
  type ObservedNetwork,
} from '@n3x/core/ports/networks';
import t from 'tap';
import { SmallMachine } from './small-machine.ts';

const timeout = 1_800_000;
t.setTimeout(timeout);
const machine = await SmallMachine.start(t, timeout);
const sh = (script: string) => machine.must(script);
const directory = await mkdtemp(join(tmpdir(), 'n3x-vlans-'));
t.teardown(() => rm(directory, { recursive: true }));

const NETWORKS = {
  home: {},
  iot: { vlan: 20 },
  lab: { vlan: 30 },
  uplink: { trunk: [20, 40], untagged: true },
} as const;
type Guests = Readonly<Record<string, readonly GuestLink[]>>;
type Changes = Readonly<Record<string, Partial<HostLan>>>;

function linkOf(vm: string): GuestLink {
  return { vm, tap: `n3-t${vm}`, mac: `02:00:00:00:00:0${vm}`, addresses: [] };
}

/** A host with its driver. */
class Host {
  readonly name: string;
  observed: readonly ObservedNetwork[] = [];
  facts: NetworkFacts = {};
  readonly #driver: NetworkDriver;
  #guests: Guests = {};

  constructor(name: string) {
    this.name = name;
    this.#driver = new NetworkDriver({
      peerId: name,
      exec: machine.exec(name),
      directory: join(directory, name),
      syncMs: timeout,
      guestKinds: ['veth'],
      journal: { log: (level, event, fields) => t.comment(level, event, JSON.stringify(fields)) },
      onObserved: (observed, facts) => Object.assign(this, { observed, facts }),
    });
  }

  /** Returns the problems after a sync. */
  async keep(guests = this.#guests, changes: Changes = {}): Promise<string[]> {
    this.#guests = guests;
    const lans = Object.entries({ ...NETWORKS, ...changes }).map(([name, settings]) => ({
      name,
      createdIndex: 1,
      bridge: 'br0',
      hosts: ['10.0.1.11', '10.0.1.12'],
      guests: guests[name] ?? [],
      ...settings,
    }));
    this.#driver.keep({ ...NO_NETWORKS, lans });
    await this.#driver.outcome({ ...NO_NETWORKS, lans }, []);
    return this.observed.flatMap(({ name, problem }) => (problem === '' ? [] : `${name}: ${problem}`));
  }

  remove(): Promise<void> {
    return this.#driver.remove();
  }

  /** Everything that its owner has configured. */
  settings(): Promise<string> {
    return sh(`ip -n ${this.name} -brief link; ip -n ${this.name} -4 -brief address; bridge -n ${this.name} vlan show
      ip -n ${this.name} -details link show br0 | grep -oE '(mtu|vlan_filtering|mcast_snooping) [0-9]+'`);
  }
}

/** Gives each guest a card, whose other end is its tap on a host. */
async function boot(host: Host, ...guests: GuestLink[]): Promise<void> {
  for (const { vm, tap, mac } of guests) {
    await sh(
      `ip netns add ${vm}; ip -n ${vm} link add eth0 address ${mac} up type veth peer name ${tap} netns ${host.name}`,
    );
  }
}

/** The address that a DHCP server gives to a card of a guest; empty without an answer. */
async function lease({ vm }: GuestLink, card = 'eth0'): Promise<string> {
  const { stdout } = await machine.run(`ip netns exec ${vm} udhcpc -i ${card} -s /lease -n -q -t 2 -T 2`);
  return /lease of ([\d.]+)/.exec(stdout)?.[1] ?? '';
}

async function reaches(from: string, address: string, options = ''): Promise<boolean> {
  return (await machine.run(`ip netns exec ${from} ping -c 1 -W 2 ${options} ${address}`)).code === 0;
}

/** Whether a machine gets an answer to ARP, which needs no route. */
async function hears(from: string, address: string, card = 'eth0'): Promise<boolean> {
  return /reply/.test(
    (await machine.run(`ip netns exec ${from} /tools/arping -D -c 1 -w 2 -I ${card} ${address}`)).stdout,
  );
}

/** Counts the frames that arrive at a machine from now on. */
async function count(at: string, match: string): Promise<() => Promise<number>> {
  const nft = `ip netns exec ${at} /tools/nft`;
  const hook = 'type filter hook ingress device eth0 priority 0';
  await sh(`${nft} 'flush ruleset; table netdev seen { chain seen { ${hook}; ${match} counter; }; }'`);
  return async () => Number(/packets (\d+)/.exec(await sh(`${nft} list ruleset`))?.[1]);
}

const tag = (at: string, vlan: number, address: string, on = 'eth0') =>
  sh(
    `ip -n ${at} link add link ${on} name ${on}.${vlan} up type vlan id ${vlan}; ip -n ${at} address add ${address} dev ${on}.${vlan}`,
  );
const dhcp = (at: string, ...vlans: number[]) => {
  const ranges = vlans.map((vlan) => `-F 10.0.${vlan}.100,10.0.${vlan}.150`).join(' ');
  return sh(`ip netns exec ${at} /tools/dnsmasq -d -u root -p 0 --no-ping --leasefile-ro --dhcp-sequential-ip ${ranges} >/${at}.log 2>&1 &
    until grep -q 'IP range' /${at}.log; do kill -0 $! || { cat /${at}.log; exit 1; }; sleep 0.2; done`);
};

await sh(`echo 'root:x:0:0::/:' >/etc/passwd; cp /etc/passwd /etc/group
  printf '#!/bin/sh\n[ $1 != bound ] || /tools/ip address replace $ip/24 dev $interface\n' >/lease; chmod +x /lease
  ip link add switch up type bridge vlan_filtering 1
  for one in h1 h2 router; do
    ip netns add $one; ip link add $one master switch up type veth peer name eth0 netns $one
    for vlan in 20 30 40 50; do bridge vlan add dev $one vid $vlan; done
  done
  ip -n router link set eth0 up; ip -n router address add 10.0.1.1/24 dev eth0
  ip -n h1 link add br0 up type bridge; ip -n h1 link set eth0 address fe:ff:00:00:00:01 master br0 up
  ip -n h2 link add br0 up type bridge vlan_filtering 1; ip -n h2 link add bond0 type bond mode active-backup
  ip -n h2 link set eth0 master bond0; ip -n h2 link set bond0 master br0 up; bridge -n h2 vlan add dev bond0 vid 20-40
  for number in 1 2; do
    ip -n h$number address add 10.0.1.1$number/24 dev br0; ip netns exec h$number sysctl -w net.ipv4.ip_forward=1
  done; sleep 2`);
for (const vlan of [20, 30, 50]) await tag('router', vlan, `10.0.${vlan}.1/24`);
await dhcp('router', 1, 20, 30);
const h1 = new Host('h1');
const h2 = new Host('h2');
const before = [await h1.settings(), await h2.settings()];
const a = linkOf('a');
const b = linkOf('b');
const c = linkOf('c');
const d = linkOf('d');
const e = linkOf('e');
const firewall = linkOf('f');

await t.test('each guest gets the address of its VLAN, and reaches only that', { timeout }, async (t) => {
  await boot(h1, a, b, d);
  await boot(h2, c);
  t.same([await h1.keep({ iot: [a], lab: [b], home: [d] }), await h2.keep({ iot: [c] })], [[], []]);
  const leases = [await lease(a), await lease(b), await lease(c), await lease(d)];
  t.same(leases, ['10.0.20.100', '10.0.30.100', '10.0.20.101', '10.0.1.100']);
  t.ok(await reaches('a', '10.0.20.101', '-s 1472'), 'a packet of 1500 bytes crosses both kinds of bridge');
  t.same([await hears('a', '10.0.20.101'), await hears('d', '10.0.1.11')], [true, true]);
  for (const [from, address] of [
    ['a', '10.0.30.100'],
    ['c', '10.0.30.100'],
    ['a', '10.0.1.100'],
    ['d', '10.0.20.100'],
    ['a', '10.0.1.11'],
    ['c', '10.0.1.12'],
  ] as const)
    t.notOk(await hears(from, address), `${from} does not hear ${address}`);
  t.same([await reaches('router', '10.0.1.11'), await reaches('h1', '10.0.1.12')], [true, true]);
  await h1.keep();
  t.same(
    h1.observed.map(({ sightings }) => sightings?.[0]?.leased),
    ['10.0.1.100', '10.0.20.100', '10.0.30.100', undefined],
  );
});

await t.test('a guest gains nothing by its own tags', { timeout }, async (t) => {
  for (const { vm } of [a, c, d]) {
    await tag(vm, 30, '10.0.30.9/24');
    const tagged = await count(vm, 'vlan id 30');
    t.same([await hears(vm, '10.0.30.1', 'eth0.30'), await hears('router', '10.0.30.9', 'eth0.30')], [false, false]);
    t.equal(await tagged(), 0);
  }
  await sh('ip netns exec h1 /tools/nft flush ruleset');
  t.same(
    [await hears('a', '10.0.30.1', 'eth0.30'), await hears('a', '10.0.1.11')],
    [false, false],
    'also without tables',
  );
  await sh('for one in a c d; do ip -n $one link delete eth0.30; done');
});

await t.test('rules hold on a VLAN, and answers pass', { timeout }, async (t) => {
  await h1.keep(undefined, { iot: { vlan: 20, allowed: [] } });
  await sh(`ip netns exec router /tools/dnsmasq -d -u root -p 53 -A /name/10.9.9.9 -R >/names.log 2>&1 &
    until grep -q started /names.log; do kill -0 $!; sleep 0.2; done`);
  t.match(await sh('ip netns exec a nslookup -type=a name 10.0.20.1'), '10.9.9.9');
  t.same([await reaches('router', '10.0.20.100'), await reaches('a', '10.0.20.1')], [false, true]);
});

await t.test('a silent guest keeps its address on another host', { timeout }, async (t) => {
  await sh(`ip netns exec b sysctl -w net.ipv6.conf.eth0.disable_ipv6=1; ip -n h1 link set ${b.tap} netns h2`);
  await h1.keep({ iot: [a], home: [d] });
  await h2.keep({ iot: [c], lab: [b] });
  t.match(await sh('bridge fdb show'), `${b.mac} dev h2 vlan 30`);
  t.ok(await reaches('router', '10.0.30.100'));
  t.equal(await lease(b), '10.0.30.100');
});

await t.test('a router in a VM serves its VLANs, and no others', { timeout }, async (t) => {
  await boot(h1, firewall);
  await boot(h2, e);
  const inner = { inner: { vlan: 40 } };
  await h1.keep({ iot: [a], home: [d], uplink: [firewall] });
  await h2.keep({ iot: [c], lab: [b], inner: [e] }, inner);
  for (const vlan of [20, 30, 40]) await tag('f', vlan, `10.0.${vlan}.2/24`);
  await dhcp('f', 40);
  t.equal(await lease(e), '10.0.40.100');
  t.same(
    [
      await hears('f', '10.0.1.11'),
      await hears('f', '10.0.20.100', 'eth0.20'),
      await hears('f', '10.0.30.1', 'eth0.30'),
    ],
    [true, true, false],
  );
  const smuggled = await count('router', `ether saddr ${firewall.mac} vlan id 50`);
  for (const outer of [0, 1]) {
    await tag('f', outer, `10.9.${outer}.2/24`);
    await tag('f', 50, `10.0.50.${outer + 2}/24`, `eth0.${outer}`);
    await hears('f', '10.0.50.1', `eth0.${outer}.50`);
  }
  t.equal(await smuggled(), 0, 'a second tag does not get through');
  await sh('ip -n f address add 10.0.1.12/32 dev eth0.20');
  t.notOk(await hears('a', '10.0.1.12'), 'it cannot answer for a host');
  await sh('ip -n f address delete 10.0.1.12/32 dev eth0.20');

  await h1.keep(undefined, { uplink: { trunk: [30, 40] } });
  t.same(
    [
      await hears('f', '10.0.1.11'),
      await hears('f', '10.0.20.100', 'eth0.20'),
      await hears('f', '10.0.30.1', 'eth0.30'),
    ],
    [false, false, true],
    'its VLANs change while it runs',
  );
});

await t.test('after a live migration, the switch finds a router on each VLAN', { timeout }, async (t) => {
  await sh(`ip netns exec f sysctl -w net.ipv6.conf.all.disable_ipv6=1; ip -n h1 link set ${firewall.tap} netns h2`);
  await h1.keep({ iot: [a], home: [d] });
  const places = async () =>
    (await sh('bridge fdb show')).match(new RegExp(`(?<=${firewall.mac} dev h2 vlan )\\d+`, 'g'));
  await h2.keep({ uplink: [{ ...firewall, isIncoming: true }] });
  t.equal(await places(), null);
  await h2.keep({ uplink: [firewall] });
  t.same((await places())?.sort(), ['1', '20', '40']);
  t.notOk(await hears('c', '10.0.20.1'), 'and a tap without a guest is on no VLAN');
});

await t.test('the host names what keeps a VLAN from its bridge', { timeout }, async (t) => {
  const more = { more: { vlan: 50 } };
  t.match(
    (await h2.keep({}, more)).join(),
    /^more: br0 filters VLANs, and its port bond0 lacks VLAN 50: run `[^,]*`,[^:]*$/,
  );
  await sh(
    /`(.*)`/.exec(h2.facts.blockedNetworks?.[0]?.wayOut ?? '')?.[1]?.replace('bridge', 'bridge -n h2') ?? 'false',
  );
  t.same([await h2.keep({}, more), h2.facts.blockedNetworks], [[], undefined]);
  await tag('h1', 20, '10.0.20.11/24');
  t.notOk(await hears('a', '10.0.20.1'));
  t.match((await h1.keep())[0], 'iot: its link eth0.20 takes VLAN 20 away from br0: put eth0.20 on br0');
  await sh('ip -n h1 link delete eth0.20; bridge -n h2 vlan delete dev bond0 vid 50');
  await tag('h1', 20, '10.0.20.11/24', 'br0');
  t.same([await h1.keep(), await hears('a', '10.0.20.1'), await hears('a', '10.0.20.11')], [[], true, true]);
  await sh('ip -n h1 link delete br0.20');
});

await t.test('a router starts although one VLAN of its trunk is blocked', { timeout }, async (t) => {
  await tag('h2', 40, '10.0.40.12/24', 'bond0');
  t.same(await h2.keep({ uplink: [firewall] }), []);
  t.match(h2.facts.blockedNetworks, [{ network: 'uplink', why: 'bond0.40 takes VLAN 40' }]);
  t.ok(await hears('f', '10.0.20.1', 'eth0.20'));
  t.match(await h2.keep(undefined, { uplink: { trunk: [40] } }), [/^uplink: its link bond0.40/], 'but not if all are');
  await sh('ip -n h2 link delete bond0.40');
});

await t.test("the NIC's flags decide which VLAN has no tag", { timeout }, async (t) => {
  const defaultPvid = (vlan: number) => sh(`ip -n h2 link set br0 type bridge vlan_default_pvid ${vlan}`);
  const blocked = () => h2.facts.blockedNetworks?.map(({ network, why }) => `${network}: ${why}`);
  await sh('bridge -n h2 vlan add dev bond0 vid 10 pvid untagged');
  const leaked = await count('router', `ether saddr ${e.mac}`);
  t.match(await h2.keep({ ten: [e], uplink: [firewall] }, { ten: { vlan: 10 } }), [/^ten: .* VLAN 10 without a tag/]);
  t.match(blocked(), [/^uplink: the untagged network of br0 is VLAN 1, which does not pass its port bond0/, /^ten/]);
  t.same([await hears('e', '10.0.1.1'), await leaked()], [false, 0], 'its guest stays off the native LAN');

  await defaultPvid(10);
  t.same([await h2.keep({ home: [e], uplink: [firewall] }), blocked()], [[], undefined], 'the advice works');
  t.same([await hears('e', '10.0.1.1'), await hears('f', '10.0.1.1')], [true, true]);

  await defaultPvid(0);
  await sh('bridge -n h2 vlan delete dev bond0 vid 10 || true');
  t.same([await h2.keep(), blocked()], [[], ['uplink: br0 filters VLANs, and has no untagged network']]);
  await sh('bridge -n h2 vlan add dev bond0 vid 10 pvid untagged');
  t.same([await h2.keep(), blocked()], [[], undefined]);
  t.same(
    [await hears('e', '10.0.1.1'), await hears('f', '10.0.1.1'), await hears('f', '10.0.20.1', 'eth0.20')],
    [true, true, true],
    'without a default PVID, untagged guests are on that of the NIC',
  );
  await sh('bridge -n h2 vlan delete dev bond0 vid 10');
  await defaultPvid(1);
  await sh('bridge -n h2 vlan add dev bond0 vid 1 pvid untagged');
});

await t.test("the VLANs outlast the owner's changes to the bridge", { timeout }, async (t) => {
  await sh('ip -n h1 link set br0 type bridge vlan_filtering 1; bridge -n h1 vlan add dev eth0 vid 20');
  t.ok(await hears('a', '10.0.20.1'), 'it filters now, and n3xd has not looked yet');
  await sh('ip -n h1 link delete br0; ip -n h1 link add br0 up type bridge; ip -n h1 link set eth0 master br0');
  await sh('ip -n h1 address add 10.0.1.11/24 dev br0');
  t.same([await h1.keep({ iot: [a] }), await hears('a', '10.0.20.1')], [[], true]);
  await sh(`ip -n h1 link set ${d.tap} nomaster; ip -n h1 link set eth0 mtu 9000`);
  await h1.keep();
  t.match(await sh('ip -n h1 link show br0'), 'mtu 9000');
  await sh(`ip -n h1 link set eth0 mtu 1500; ip -n h1 link delete ${switchNames('br0').name}`);
  t.same([await h1.keep(), await hears('a', '10.0.20.1')], [[], true]);
});

await t.test('nothing is left without the networks', { timeout }, async (t) => {
  await sh('for one in a b c d e f; do ip -n $one link delete eth0; done');
  for (const host of [h1, h2]) await host.remove();
  const anyIndex = (text: string) => text.replaceAll(/@if\d+ +/g, ' ');
  t.same([await h1.settings(), await h2.settings()].map(anyIndex), before.map(anyIndex));
  t.equal(await sh('for one in h1 h2; do ip netns exec $one /tools/nft list tables; done'), '');
});
