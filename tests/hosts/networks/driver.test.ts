/** The driver of networks, with the kernel's links and firewall, on two hosts in separate namespaces. */
import { type Exec, exec } from '@n3x/agent/base/exec';
import { largestPacket } from '@n3x/agent/drivers/network/largest-packet';
import { type HostNetwork, type HostNetworks, NO_NETWORKS } from '@n3x/core/ports/networks';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, switched, type TestGuest, TestHost } from './test-host.ts';

const PATIENCE_MS = 30_000;

const LAN = {
  name: 'lan',
  createdIndex: 5,
  carrier: { kind: 'vxlan', id: 42 } as const,
  mtu: 1450,
  subnets: ['10.7.0.0/24'],
  own: [],
  gateways: ['10.7.0.1/24'],
  guests: [],
  dns: [],
};
/** The hosts' own addresses. */
const OWN = [['10.7.0.101/24'], ['10.7.0.102/24']] as const;
const NAMES = [
  { name: 'a.lan', addresses: ['10.7.0.2'] },
  { name: 'b.lan', addresses: ['10.7.0.3'] },
];
const OTHER: HostNetwork = {
  name: 'other',
  createdIndex: 6,
  carrier: { kind: 'vxlan', id: 43 } as const,
  mtu: 1450,
  subnets: ['10.8.0.0/24'],
  own: [],
  gateways: ['10.8.0.1/24'],
  guests: [],
  dns: [],
};

/** What a host must have, except for its peers. */
function of(host: TestHost, networks: readonly HostNetwork[]): Omit<HostNetworks, 'peers'> {
  return { networks, local: host.address, names: NAMES, ports: [] };
}

/** Asks for an address, and says what came of it. */
async function lease(guest: TestGuest): Promise<string> {
  // It prints what it got, and changes nothing.
  const result = await guest.run(
    'busybox',
    'udhcpc',
    '-i',
    'eth0',
    '-n',
    '-q',
    '-t',
    '4',
    '-T',
    '1',
    '-s',
    '/bin/true',
  );
  return result.stderr;
}

async function inside(t: Test): Promise<void> {
  const one = await TestHost.start(1);
  const two = await TestHost.start(2);
  t.teardown(() => Promise.all([one, two].map((host) => host.stop())));
  const a = await one.guest(2, ['10.7.0.2'], '10.7.0.1');
  const b = await two.guest(3, ['10.7.0.3'], '10.7.0.1');
  const keep = (networks: readonly HostNetwork[] = []) => {
    one.keep({ ...of(one, [{ ...LAN, own: OWN[0], guests: [a.link] }, ...networks]), peers: [two.address] });
    two.keep({ ...of(two, [{ ...LAN, own: OWN[1], guests: [b.link] }, ...networks]), peers: [one.address] });
  };
  keep();
  await one.has({ lan: '' });
  await two.has({ lan: '' });
  const connected = () => until('one guest reaches the other', PATIENCE_MS, () => a.reaches('10.7.0.3'));

  await t.test('guests reach each other, their host, and other machines', async (t) => {
    await connected();
    t.ok(await b.reaches('10.7.0.2'));
    t.ok(await a.reaches('10.7.0.1'), 'the gateway');
    t.ok(await a.reaches('192.0.2.2'), 'a machine that does not know the network');
    // 28 bytes are headers.
    t.ok(await a.reaches('10.7.0.3', '-s', '1422'), 'the largest packet');
  });

  await t.test(
    'other machines send no larger segments than the network takes, whatever a guest asks for',
    async (t) => {
      await a.must('ip', 'route', 'add', two.address, 'via', '10.7.0.1', 'advmss', '1460');
      const counted = (mss: number) => `tcp dport 7 tcp option maxseg size ${mss} counter;`;
      await two.must(
        'nft',
        `table inet seen { chain syn { type filter hook input priority 0; ${counted(1410)} ${counted(1460)} }; }`,
      );
      await a.ask(two.address, 7);
      t.match(
        await two.must('nft', 'list', 'table', 'inet', 'seen'),
        /1410 counter packets [1-9].*1460 counter packets 0/s,
      );
      await two.must('nft', 'delete', 'table', 'inet', 'seen');
      await a.must('ip', 'route', 'del', two.address);
    },
  );

  await t.test('every host reaches every guest', async (t) => {
    for (const host of [one, two]) {
      for (const address of ['10.7.0.2', '10.7.0.3']) t.ok(await host.reaches(address), `${host.address} ${address}`);
    }
  });

  await t.test('a host finds out which packets arrive at another', async (t) => {
    const inOne: Exec = (argv, options) => exec(['nsenter', '--net', '--target', one.pid, ...argv], options);
    const most = (address: string) =>
      largestPacket(inOne, { address, most: LAN.mtu, signal: new AbortController().signal });
    t.equal(await most('10.7.0.102'), LAN.mtu);
    t.equal(await most('10.7.0.99'), 0);
    // A VXLAN adds 50 bytes, and a switch lets 4 more pass.
    await switched('link', 'set', 'port2', 'mtu', '1400');
    const found = await most('10.7.0.102');
    t.ok(found > 1340 && found <= 1354, String(found));
    await switched('link', 'set', 'port2', 'mtu', '1500');
    await one.must('ip', 'link', 'set', 'eth0', 'mtu', '1400');
    t.ok((await most('10.7.0.102')) <= 1350, 'packets in parts do not count');
    await one.must('ip', 'link', 'set', 'eth0', 'mtu', '1500');
    await one.must('ip', 'route', 'flush', 'cache');
  });

  await t.test('each host is the gateway of only its guests', async (t) => {
    const macOf = async (guest: typeof a) =>
      /lladdr (\S+)/.exec(await guest.must('ip', 'neigh', 'show', '10.7.0.1'))?.[1];
    await b.reaches('10.7.0.1');
    const first = await macOf(a);
    const second = await macOf(b);
    t.match(first, /^02:6e:33:/);
    t.match(second, /^02:6e:33:/);
    t.not(first, second);
  });

  await t.test('a guest knows the names of all guests', async (t) => {
    const lookUp = async (name: string) => (await a.run('busybox', 'nslookup', name, '10.7.0.1')).stdout;
    await until('the server answers', PATIENCE_MS, async () => /10\.7\.0\.3/.test(await lookUp('b.lan.n3x.internal')));
    t.notMatch(await lookUp('c.lan.n3x.internal'), /10\.7\.0\.[2-9]/);
    one.keep({
      ...of(one, [{ ...LAN, own: OWN[0], guests: [a.link] }]),
      peers: [two.address],
      names: [...NAMES, { name: 'c.lan', addresses: ['10.7.0.4'] }],
    });
    await until('it knows a new one', PATIENCE_MS, async () => /10\.7\.0\.4/.test(await lookUp('c.lan.n3x.internal')));
  });

  await t.test('a guest that asks for an address gets its own', async (t) => {
    t.match(await lease(a), /lease of 10\.7\.0\.2 obtained/);
    t.match(await lease(b), /lease of 10\.7\.0\.3 obtained/);
  });

  await t.test('other machines reach no guest by its address', async (t) => {
    await two.must('ip', 'route', 'add', '10.7.0.2/32', 'via', one.address);
    t.notOk(await two.reaches('10.7.0.2', '-I', two.address));
    await two.must('ip', 'route', 'delete', '10.7.0.2/32');
    t.ok(await two.reaches('10.7.0.2'));
  });

  await t.test('a port of the host leads to its guest, and other ports do not', async (t) => {
    await b.serve(80, 'hello from b');
    await two.serve(8081, 'hello from the host');
    const port = { protocol: 'tcp', hostPort: 8080, address: '10.7.0.3', guestPort: 80 } as const;
    const c = await two.guest(5, ['10.7.0.5'], '10.7.0.1');
    two.keep({ ...of(two, [{ ...LAN, own: OWN[1], guests: [b.link, c.link] }]), peers: [one.address], ports: [port] });
    const ask = async (from: typeof a | typeof one, port: number) =>
      (await from.run('busybox', 'nc', '-w', '2', '192.0.2.2', String(port))).stdout.trim();
    await until('another host reaches it', PATIENCE_MS, async () => (await ask(one, 8080)) === 'hello from b');
    t.equal(await ask(two, 8080), 'hello from b', 'its own host');
    t.equal(await ask(a, 8080), 'hello from b', 'a guest elsewhere');
    await until(
      'a neighbour on the same host reaches it',
      PATIENCE_MS,
      async () => (await ask(c, 8080)) === 'hello from b',
    );
    t.equal(await ask(one, 8081), 'hello from the host');
  });

  await t.test('with rules, guests only open the connections that these allow', async (t) => {
    await b.serve(81, 'not for everybody');
    await a.serve(80, 'hello from a');
    const ports = [{ protocol: 'tcp', first: 80, last: 80 }] as const;
    const allowed = [
      { from: ['10.7.0.101', '10.7.0.102'], to: undefined, ports: undefined },
      { from: ['10.7.0.2'], to: ['10.7.0.3', 'fd42::3'], ports: [...ports] },
    ];
    const lan = { ...LAN, allowed };
    one.keep({ ...of(one, [{ ...lan, own: OWN[0], guests: [a.link] }]), peers: [two.address] });
    two.keep({ ...of(two, [{ ...lan, own: OWN[1], guests: [b.link] }]), peers: [one.address] });
    await until('the rules hold', PATIENCE_MS, async () => !(await a.reaches('10.7.0.3')));
    t.equal(await a.ask('10.7.0.3', 80), 'hello from b');
    t.equal(await a.ask('10.7.0.3', 81), '');
    t.equal(await b.ask('10.7.0.2', 80), '');
    t.ok(await a.reaches('10.7.0.1'), 'the gateway');
    t.ok(await one.reaches('10.7.0.3'), 'hosts are free');
    keep();
    await connected();
    t.equal(await b.ask('10.7.0.2', 80), 'hello from a');
  });

  await t.test('a guest cannot use the address or the MAC of another', async (t) => {
    await a.must('ip', 'address', 'add', '10.7.0.9/24', 'dev', 'eth0');
    t.notOk(await a.reaches('10.7.0.3', '-I', '10.7.0.9'));
    await a.must('ip', 'address', 'delete', '10.7.0.9/24', 'dev', 'eth0');
    await a.must('ip', 'link', 'set', 'eth0', 'address', '02:00:00:00:00:99');
    t.notOk(await a.reaches('10.7.0.3'));
    await a.must('ip', 'link', 'set', 'eth0', 'address', a.link.mac);
    await connected();
  });

  for (const [what, ...argv] of [
    ['the bridge', 'ip', 'link', 'delete', 'n3-br42'],
    ['the link between hosts', 'ip', 'link', 'delete', 'n3-up42'],
    ['the connection of the tap', 'ip', 'link', 'set', a.link.tap, 'nomaster'],
    ['the address of the gateway', 'ip', 'address', 'delete', '10.7.0.1/24', 'dev', 'n3-br42'],
    ['the content of a table', 'nft', 'flush', 'table', 'bridge', 'n3x'],
  ] as const) {
    await t.test(`${what} comes back when somebody removes it`, async (t) => {
      await one.must(...argv);
      await until(`${what} is back`, PATIENCE_MS, async () => {
        const links = await one.must('ip', 'address');
        const rules = await one.must('nft', 'list', 'ruleset');
        return (
          links.includes('10.7.0.1/24') &&
          /n3-up42: .* master n3-br42/.test(links) &&
          new RegExp(`${a.link.tap}@?.*: .* master n3-br42`).test(links) &&
          rules.includes('goto guest')
        );
      });
      await connected();
      t.ok(await a.reaches('10.7.0.1'));
    });
  }

  await t.test('a firewall that stops guests is told, with a way out that works', async (t) => {
    // As Docker does.
    const chain = ['chain', 'ip', 'filter', 'FORWARD'];
    await one.must('nft', 'add', 'table', 'ip', 'filter');
    await one.must('nft', 'add', ...chain, '{ type filter hook forward priority 0; policy drop; }');
    await until('the driver tells', PATIENCE_MS, async () => one.facts.firewall !== undefined);
    t.match(one.facts.firewall, /^table ip filter drops packets of VMs .* from and to n3-br\*$/);
    t.notOk(await a.reaches(two.address));
    for (const end of ['iifname', 'oifname']) {
      await one.must('nft', 'add', 'rule', 'ip', 'filter', 'FORWARD', end, '"n3-br*"', 'accept');
    }
    await until('the driver is content', PATIENCE_MS, async () => one.facts.firewall === undefined);
    t.ok(await a.reaches(two.address));
    await one.must('nft', 'delete', 'table', 'ip', 'filter');
  });

  await t.test('a link of somebody else is left alone, and told', async (t) => {
    await one.must('ip', 'link', 'add', 'n3-br43', 'type', 'bridge');
    keep([OTHER]);
    await one.has({ lan: '', other: /n3-br43 that n3xd did not create/ });
    await two.has({ lan: '', other: '' });
    t.match(await one.must('ip', 'link', 'show', 'n3-br43'), /state DOWN/);
    await one.must('ip', 'link', 'delete', 'n3-br43');
    await one.has({ lan: '', other: '' });
    t.ok(await a.reaches('10.7.0.3'));
  });

  await t.test('a network cannot cut the host off its own', async (t) => {
    const same = { ...OTHER, subnets: ['192.0.2.0/25'], gateways: ['192.0.2.1/25'] };
    one.keep({ ...of(one, [{ ...LAN, own: OWN[0], guests: [a.link] }, same]), peers: [two.address] });
    await one.has({ lan: '', other: 'its subnet overlaps 192.0.2.1/24 of eth0' });
    t.ok(await one.reaches('192.0.2.2'));
    t.notMatch(await one.must('ip', 'link'), /n3-br43/);
  });

  await t.test('only hosts of the cluster are heard', async (t) => {
    const stranger = await TestHost.start(3);
    const freePort = await stranger.serve(53, 'not a name server');
    t.teardown(() => stranger.stop());
    const guest = await stranger.guest(4, ['10.7.0.4'], '10.7.0.1');
    stranger.keep({ ...of(stranger, [{ ...LAN, guests: [guest.link] }]), peers: [one.address] });
    await stranger.has({ lan: '' });
    t.notOk(await guest.reaches('10.7.0.2'));
    await until('its guest gets an address, though a program has the port for names', PATIENCE_MS, async () =>
      /lease of 10\.7\.0\.4 obtained/.test(await lease(guest)),
    );
    freePort();
    await until('its guest gets names once that program has ended', PATIENCE_MS, async () =>
      /10\.7\.0\.2/.test((await guest.run('busybox', 'nslookup', 'a.lan.n3x.internal', '10.7.0.1')).stdout),
    );
    one.keep({ ...of(one, [{ ...LAN, guests: [a.link] }]), peers: [two.address, stranger.address] });
    await until('it is heard as a member', PATIENCE_MS, () => guest.reaches('10.7.0.2'));
  });

  await t.test('what the host must not have any more is removed', async (t) => {
    one.keep(NO_NETWORKS);
    await one.has({});
    t.notMatch(await one.must('ip', 'link'), /n3-(?:br|up)/);
    t.notMatch(await one.must('nft', 'list', 'ruleset'), /n3x/);
  });
}

await inOwnNetwork(t, import.meta.url, inside);
