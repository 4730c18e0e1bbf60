/** Guests on a bridge of the host, limits for the way out, and ports with several targets: with the real kernel. */
import { join } from 'node:path';
import { type HostLan, type HostNetworks, NO_NETWORKS } from '@n3x/core/ports/networks';
import t from 'tap';
import { LAN } from '../../compliance/networks/suite.ts';
import { run } from '../../e2e/cluster.ts';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, TestHost } from './test-host.ts';

const UDP = [process.execPath, join(import.meta.dirname, 'udp.mjs')];
const A = '192.0.2.12';
const B = '192.0.2.13';
const SHARED = '192.0.2.200';
const PRIVATE = '192.168.9.9';
const soon = (what: string, holds: () => Promise<boolean> | boolean) => until(what, 30_000, async () => await holds());
const port = (number: number) => [{ protocol: 'tcp' as const, first: number, last: number }];

/** A broadcast from the router to a client, as a frame in hex. The types are 2 for an offer and 5 for a lease. */
function dhcpAnswer(mac: string, type: 2 | 5, last: number, tag = ''): string {
  const message = Buffer.alloc(300);
  message.set([2, 1, 6]);
  message.set([192, 0, 2, last], 16);
  message.write(mac.replaceAll(':', ''), 28, 'hex');
  message.set([99, 130, 83, 99, 53, 1, type, 255], 236);
  const ip = '45000148000000004011b7a3c0000202ffffffff';
  const udp = '0043004401340000';
  return `ffffffffffff0200000000ff${tag}0800${ip}${udp}${message.toString('hex')}`;
}
/** A query of IGMP version 2 for all groups, to be answered within 0.1 s. */
const QUERY = '01005e0000010200000000ff08004500001c00000000010217ddc0000202e00000011101eefe00000000';

await inOwnNetwork(t, import.meta.url, async (t) => {
  const host = await TestHost.start(1);
  const phone = await TestHost.start(2);
  t.teardown(() => Promise.all([host.stop(), phone.stop()]));
  // The bridge has no fixed MAC, and that of its port is higher than nearly all random ones.
  for (const line of [
    'link set eth0 address fe:ff:00:00:00:01',
    'link add br0 up type bridge',
    'address flush eth0',
    'link set eth0 master br0',
    `address add ${host.address}/24 dev br0`,
    `address add ${SHARED}/32 dev br0`,
  ])
    await host.must('ip', ...line.split(' '));
  await phone.must('ip', 'address', 'add', `${PRIVATE}/32`, 'dev', 'eth0');
  const a = await host.guest(2, [A], phone.address);
  const b = await host.guest(3, [B], phone.address);
  await a.must('sysctl', '-w', 'net.ipv6.conf.eth0.disable_ipv6=1');
  for (const [name, place] of Object.entries({ a, b, phone })) for (const one of [80, 81]) await place.serve(one, name);

  // Some kernels have br_netfilter built in.
  const filter = (name: string, value: number) =>
    host.run('sysctl', '-w', `net.bridge.bridge-nf-call-${name}=${value}`);
  for (const name of ['iptables', 'ip6tables']) await filter(name, 0);
  const send = (frame: string) =>
    phone.must('sh', '-c', `echo ${frame.toUpperCase()} | basenc -d --base16 | socat -u - INTERFACE:eth0`);
  /** Counts the frames that arrive at a place from now on. */
  const count = async (place: typeof a | typeof phone, match: string) => {
    const hook = 'type filter hook ingress device eth0 priority 0';
    await place.must('nft', `table netdev seen { chain seen { ${hook}; ${match} counter; }; }`);
    return async () => Number(/packets (\d+)/.exec(await place.must('nft', 'list table netdev seen'))?.[1]);
  };
  const bridge = () => host.must('ip', '-brief', 'link', 'show', 'br0');
  const made = async () => /made_\w+/.exec(await host.must('nft', 'list', 'chains'))?.[0];
  const keep = async (changes: Partial<HostLan>, more: Partial<HostNetworks> = {}) => {
    const before = await made();
    const home = {
      name: 'home',
      createdIndex: 5,
      bridge: 'br0',
      hosts: [host.address, 'fd00::1'],
      guests: [a.link, b.link],
    };
    host.keep({ ...NO_NETWORKS, local: host.address, lans: [{ ...home, ...changes }], ...more });
    await until('the host has new tables', 30_000, async () => {
      if ((await made()) === before) throw new Error(JSON.stringify(host.seen));
      return true;
    });
    await host.has({ home: '', ...(more.networks && { lan: '' }) });
  };

  await t.test('the switch learns of a silent guest, and the bridge keeps its MAC', async (t) => {
    await keep({});
    t.match((await run('bridge', ['fdb', 'show'])).stdout, `${a.link.mac} dev port1`);
    t.match(await bridge(), 'fe:ff:00:00:00:01');
    t.same(host.facts.bridges, ['br0']);
    t.equal(await phone.ask(A, 80), 'a');
    await soon('its claim is seen', () => host.seen[0]?.sightings?.[0]?.claimed.join() === A);
  });

  await t.test('a late offer is no lease, and other VLANs do not reach a guest', async (t) => {
    const tagged = await count(a, 'vlan id 20');
    await send(dhcpAnswer(a.link.mac, 5, 12));
    await send(dhcpAnswer(a.link.mac, 2, 98));
    await send(dhcpAnswer(a.link.mac, 5, 99, '81000014'));
    // New tables keep the leases.
    await keep({ hosts: [] });
    await send(dhcpAnswer(b.link.mac, 5, 13));
    await soon('the last one is seen', () => host.seen[0]?.sightings?.[1]?.leased === B);
    t.same([host.seen[0]?.sightings?.[0]?.leased, await tagged()], [A, 0]);
  });

  await t.test('a guest with the address of a host gets nowhere', async (t) => {
    await b.must('ip', 'address', 'add', `${host.address}/32`, 'dev', 'eth0');
    t.notOk(await b.reaches(phone.address, '-I', host.address));
    await b.must('ip', 'address', 'delete', `${host.address}/32`, 'dev', 'eth0');
    await soon('its own still works', () => b.reaches(phone.address));
  });

  await t.test('rules decide who gets in', async (t) => {
    await keep({ allowed: [{ from: [a.link.mac], to: [b.link.mac], ports: port(80) }] });
    const answers = [
      a.ask(B, 80),
      a.ask(B, 81),
      b.ask(A, 80),
      phone.ask(B, 80),
      host.ask(B, 81),
      b.ask(phone.address, 80),
    ];
    t.same(await Promise.all(answers), ['b', '', '', '', 'b', 'phone']);
    await host.must('sysctl', '-w', 'net.ipv4.ip_forward=1');
    await phone.must('ip', 'route', 'add', B, 'via', host.address);
    t.equal(await phone.ask(B, 80), '', 'also with the host as a router');
    await phone.must('ip', 'route', 'delete', B);
    const queries = await count(b, 'ip daddr 224.0.0.1');
    await send(QUERY);
    await soon('the router can still ask for multicast groups', async () => (await queries()) === 1);
  });

  await t.test('a limited guest reaches only what is named, and still answers', async (t) => {
    const outside = [
      { to: 'internet', ports: port(80) },
      { to: '192.168.9.0/24', ports: port(81) },
      { to: 'fd00::/64', ports: undefined },
    ];
    await keep({ guests: [{ ...a.link, outside }, b.link], members: [a.link.mac, b.link.mac] });
    const out = [phone.address, PRIVATE].flatMap((address) => [a.ask(address, 80), a.ask(address, 81)]);
    t.same(await Promise.all(out), ['phone', '', '', 'phone']);
    t.notMatch(await host.must('nft', 'list set bridge n3x clients_tcp_ipv4'), 'elements', 'its servers take no room');
    t.same(await Promise.all([a.ask(B, 81), b.ask(PRIVATE, 80), phone.ask(A, 81)]), ['b', 'phone', 'a']);
    a.start(...UDP, '53');
    await a.listens(53);
    const client = phone.start(...UDP, '5001', A, '53', 'question');
    await soon('its answer arrives', () => client.output().includes('answer to question'));
    client.end();
  });

  await t.test('the limit also holds behind NAT', async (t) => {
    const c = await host.guest(4, ['10.7.0.4'], '10.7.0.1');
    await keep({}, { networks: [{ ...LAN, guests: [{ ...c.link, outside: [{ to: 'any', ports: port(80) }] }] }] });
    await soon('it reaches its gateway', () => c.reaches('10.7.0.1'));
    t.same(await Promise.all([c.ask(phone.address, 80), c.ask(phone.address, 81)]), ['phone', '']);
  });

  await t.test("a port of the cluster's address leads to its targets in turn, and UDP follows a change", async (t) => {
    const lead = (udp: string) =>
      keep(
        {},
        {
          clusterPorts: [
            { address: SHARED, protocol: 'tcp', port: 443, targets: [A, B].map((address) => ({ address, port: 80 })) },
            { address: SHARED, protocol: 'udp', port: 53, targets: [{ address: udp, port: 53 }] },
          ],
        },
      );
    await lead(A);
    t.same(
      [await phone.ask(SHARED, 443), await phone.ask(SHARED, 443), await phone.ask(host.address, 443)],
      ['a', 'b', ''],
    );
    const atB = b.start(...UDP, '53');
    const client = phone.start(...UDP, '5002', SHARED, '53', 'question');
    await soon('a answers', () => client.output().includes('answer to question'));
    await lead(B);
    await soon('b gets the same flow', () => atB.output().includes('question'));
  });

  const published = { ports: [{ protocol: 'tcp' as const, hostPort: 8080, address: A, guestPort: 80 }] };
  const publish = (more: Partial<HostNetworks>) => keep({ allowed: [] }, { ...published, ...more });

  await t.test(
    'published ports pass the rules, and work from the guest itself and back through the uplink',
    async (t) => {
      const far = {
        address: SHARED,
        protocol: 'tcp' as const,
        port: 443,
        targets: [{ address: phone.address, port: 80 }],
      };
      await publish({ clusterPorts: [far] });
      for (const place of [phone, host, a, b])
        t.same([await place.ask(host.address, 8080), await place.ask(SHARED, 443)], ['a', 'phone']);
      t.equal(host.facts.firewall, undefined);
    },
  );

  await t.test('the host names what another firewall stops', async (t) => {
    const says = (text: string) => soon(text, () => (host.facts.firewall ?? 'nothing').includes(text));
    const drop = (family: string) =>
      host.must('nft', `table ${family} other { chain pass { type filter hook forward priority 0; policy drop; }; }`);
    await publish({});
    await drop('ip');
    await says('table ip other drops packets for published ports');
    t.equal(await phone.ask(host.address, 8080), '');
    await host.must('nft', 'add rule ip other pass ct status dnat accept');
    await says('nothing');
    t.equal(await phone.ask(host.address, 8080), 'a');
    await host.must('nft', 'delete table ip other');
    // The rest needs br_netfilter.
    if ((await filter('iptables', 1)).code !== 0) return;
    await says('the rules of network home');
    t.equal(await phone.ask(host.address, 8080), '');
    await filter('iptables', 0);
    await filter('ip6tables', 1);
    await drop('ip6');
    await says('bridge-nf-call-ip6tables to 0');
    await host.must('nft', 'add chain ip6 other KUBE-SERVICES');
    await says('Kubernetes needs it');
    await host.must('nft', 'delete table ip6 other');
  });

  await t.test('guests return to a bridge that was made again', async () => {
    await keep({});
    await host.must('ip', 'link', 'delete', 'br0');
    await host.has({ home: /it has no bridge br0/ });
    await host.must('ip', 'link', 'add', 'br0', 'up', 'type', 'bridge');
    await host.must('ip', 'link', 'set', 'eth0', 'master', 'br0');
    await soon('a answers', async () => (await phone.ask(A, 80)) === 'a');
  });

  await t.test('a deleted network leaves the bridge as it was', async (t) => {
    host.keep(NO_NETWORKS);
    await host.has({});
    t.match(await bridge(), /UP +fe:ff:00:00:00:01/);
    t.match(await host.must('ip', '-brief', 'link', 'show', 'master', 'br0'), /^eth0[^\n]*\n$/);
    t.equal(await host.must('nft', 'list', 'tables'), '');
  });
});
