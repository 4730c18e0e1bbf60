/** VLANs on a real trunk, and shaped links. It needs the kernel modules 8021q, sch_netem and ifb: `trunk.test.ts` runs it in a machine. */
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, switched, type TestGuest, TestHost } from './test-host.ts';

const soon = (what: string, holds: () => Promise<boolean> | boolean) => until(what, 90_000, async () => await holds());
const ROUTER = '172.20.0.1';
const NAMES = '172.20.0.2';
const A = '172.20.0.5';
const B = '172.20.0.6';

/** The shortest time in ms to an address and back. A busy machine only makes it longer. */
async function delay(from: TestGuest, address: string): Promise<number> {
  return Number(/ = ([\d.]+)\//.exec(await from.must('ping', '-q', '-c', '6', '-i', '0.3', address))?.[1]);
}

await inOwnNetwork(t, import.meta.url, async (t) => {
  const one = await TestHost.start(1, 10_000);
  const two = await TestHost.start(2, 10_000);
  const router = await TestHost.start(3);
  t.teardown(() => Promise.all([one, two, router].map((host) => host.stop())));
  await router.must(
    'sh',
    '-ec',
    `ip link add link eth0 name office up type vlan id 20; ip address add ${ROUTER}/24 dev office`,
  );
  const dhcp = router.start(
    ...'dnsmasq -d -C /dev/null -p 0 -i office --no-ping --leasefile-ro -F 172.20.0.200,172.20.0.200'.split(' '),
  );
  const a = await one.guest(5, [A], ROUTER);
  const b = await two.guest(6, [B], ROUTER);
  const office = (host: TestHost): HostNetwork => ({
    name: 'office',
    createdIndex: 5,
    carrier: { kind: 'vlan', id: 20 },
    mtu: 1500,
    dns: [],
    subnets: ['172.20.0.0/24'],
    own: [`172.20.0.${host === one ? 3 : 4}/24`],
    gateways: [],
    guests: [(host === one ? a : b).link],
    external: { routers: [ROUTER], nameServers: [`${NAMES}/24`], members: [`172.20.0.${host === one ? 4 : 3}`, A, B] },
  });
  const keep = (host: TestHost, changes: Partial<HostNetwork> = {}, ports: HostNetworks['ports'] = []) =>
    host.keep({
      networks: [{ ...office(host), ...changes }],
      local: host.address,
      peers: [],
      ports,
      names: [{ name: 'b.office', addresses: [B] }],
    });
  const step = (name: string, body: Parameters<typeof inOwnNetwork>[2]) => t.test(name, { timeout: 300_000 }, body);

  await step('a VLAN that the host has already is left alone', async (t) => {
    await one.must('ip', 'link', 'add', 'link', 'eth0', 'name', 'mine', 'type', 'vlan', 'id', '20');
    for (const host of [one, two]) keep(host);
    await one.has({ office: /it has VLAN 20 already, as mine/ });
    t.same(one.facts.trunk, { name: 'eth0', state: 'up', mtu: 1500, vlans: [{ id: 20, name: 'mine' }] });
    await one.must('ip', 'link', 'delete', 'mine');
    for (const host of [one, two]) await host.has({ office: '' });
  });

  await step('guests, hosts and the router reach each other', async (t) => {
    await soon('a reaches b', () => a.reaches(B, '-s', '1472'));
    for (const from of [router, one, two]) t.ok(await from.reaches(A));
    t.match((await a.run('busybox', 'nslookup', 'b.office.n3x.internal', NAMES)).stdout, B);
    t.match((await a.run(...'busybox udhcpc -i eth0 -n -q -s /bin/true'.split(' '))).stderr, `lease of ${A} `);
    t.notOk(await router.reaches(NAMES), 'the shared address is hidden');
    t.notMatch(await one.must('ip', 'route'), '172.20.0.0/24', 'other machines are reached as before');
  });

  await step('a host finds the router, DHCP servers and duplicate addresses', async (t) => {
    t.same(await one.neighbours(office(one)), {
      duplicates: [],
      offers: [{ server: ROUTER, address: '172.20.0.200' }],
    });
    dhcp.end();
    const become = (...addresses: string[]) =>
      router.must(
        'sh',
        '-ec',
        'ip address flush office; for one; do ip address add $one/24 dev office; done',
        'sh',
        ...addresses,
      );
    await become(A, NAMES);
    t.match(await one.neighbours(office(one)), {
      silentRouter: ROUTER,
      duplicates: [{ address: NAMES }, { address: A, vm: 'vm5' }],
    });
    await become('172.20.0.3');
    t.match(await one.neighbours(office(one)), { duplicates: [{ address: '172.20.0.3' }] });
    await become(ROUTER);
    await one.must('ip', 'neigh', 'flush', 'all');
  });

  await step('a guest cannot hide a forged address behind a tag', async (t) => {
    const mac = /ether (\S+)/.exec(await one.must('ip', 'link', 'show', 'n3-brv20'))?.[1];
    await one.must(
      'nft',
      'add table ip seen { chain in { type filter hook prerouting priority -400; ip saddr 172.20.0.99 counter; }; }',
    );
    await a.must(
      'sh',
      '-ec',
      `ip link add link eth0 name tag up type vlan id 0; ip address add 172.20.0.99/32 dev tag; ip neigh add 172.20.0.3 lladdr ${mac} dev tag`,
    );
    t.match((await a.run('ping', '-c', '1', '-W', '1', '-I', 'tag', '172.20.0.3')).stdout, '1 packets transmitted');
    t.match(await one.must('nft', 'list', 'table', 'ip', 'seen'), 'packets 0 ');
    await a.must('ip', 'link', 'delete', 'tag');
  });

  await step('rules hold back other machines, but not the way to them, or forwarded ports', async (t) => {
    await b.serve(80, 'b');
    keep(two, { allowed: [] }, [{ protocol: 'tcp', hostPort: 8080, address: B, guestPort: 80 }]);
    await soon('the port leads to b', async () => (await router.ask(two.address, 8080)) === 'b');
    t.same([await router.ask(B, 80), await a.ask(B, 80)], ['', '']);
    t.same([await b.reaches(ROUTER), await b.reaches(A)], [true, false]);
    keep(two);
  });

  await step('a lost cable is told, and a lost link comes back', async () => {
    await switched('link', 'set', 'port1', 'down');
    await one.has({ office: /its trunk eth0 is down/ });
    await one.must('ip', 'link', 'delete', 'n3-upv20');
    await switched('link', 'set', 'port1', 'up');
    await soon('a reaches b', () => a.reaches(B));
  });

  await step('a network is shaped towards its guests, a VM in both directions', async (t) => {
    const queues = () => one.must('tc', 'qdisc');
    const has = (count: number, queue: RegExp) =>
      soon(`${count} of ${queue}`, async () => ((await queues()).match(queue) ?? []).length === count);
    keep(one, { shape: 'satellite' });
    await has(1, /netem .*delay 295ms +25ms loss 0.5% rate 8Mbit/g);
    const once = await delay(a, B);
    t.ok(once >= 270, `${once} ms`);
    keep(one, { shape: 'lossy', guests: [{ ...a.link, shape: 'satellite' }] });
    await has(2, /netem .*delay 295ms/g);
    const twice = await delay(a, B);
    t.ok(twice >= 540, `${twice} ms`);
    keep(one, { guests: [{ ...a.link, shape: 'lossy' }] });
    await has(2, /netem .*delay 11ms +9ms loss 3% duplicate 1% reorder 3% rate 40Mbit/g);
    keep(one);
    await has(0, /netem|ingress|n3-in/g);
    t.ok(await a.reaches(B));
    t.equal(one.facts.shaping, undefined);
  });

  await step('another VLAN does not reach them', async (t) => {
    keep(two, { name: 'wrong', carrier: { kind: 'vlan', id: 21 } });
    await two.has({ wrong: '' });
    t.notOk(await a.reaches(B));
    t.notMatch(await two.must('ip', 'link'), 'v20');
  });
});
