/** What dnsmasq and the kernel do with the name and the port of a set, while its members change. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, type TestGuest, TestHost } from './test-host.ts';

const SERVER = '10.7.0.1';
const SHARED = '192.0.2.200';
const NAME = 'web.lan.n3x.internal';
const UDP = [process.execPath, join(import.meta.dirname, 'udp.mjs')];
const LAN = {
  name: 'lan',
  createdIndex: 5,
  carrier: { kind: 'vxlan', id: 42 } as const,
  mtu: 1450,
  subnets: ['10.7.0.0/24'],
  own: ['10.7.0.101/24'],
  gateways: [`${SERVER}/24`],
  dns: [],
};

const soon = (what: string, check: () => boolean | Promise<boolean>) => until(what, 60_000, async () => await check());

async function inside(t: Test): Promise<void> {
  const host = await TestHost.start(1);
  t.teardown(() => host.stop());
  await host.must('ip', 'address', 'add', `${SHARED}/32`, 'dev', 'eth0');
  const guest = (number: number) => host.guest(number, [`10.7.0.${number}`], SERVER);
  const a = await guest(2);
  const b = await guest(3);
  const client = await guest(4);
  const ask = async (call: string) => {
    const script = `dns.setServers(['${SERVER}']); dns.promises.${call}.catch((e) => e.code).then(JSON.stringify).then(console.log)`;
    return JSON.parse(await client.must(process.execPath, '-e', script));
  };
  let round = 0;
  const keep = async (members: readonly TestGuest[], guests = [a.link, b.link]) => {
    const addresses = members.flatMap(({ link }) => link.addresses);
    const mark = `round${++round}.lan`;
    host.keep({
      networks: [{ ...LAN, guests: [client.link, ...guests] }],
      local: host.address,
      peers: [],
      ports: [],
      names: [
        ...guests.map((one) => ({ name: `${one.vm}.lan`, addresses: one.addresses })),
        { name: 'web.lan', addresses },
        { name: mark, addresses: ['10.7.0.99'] },
      ],
      clusterPorts: [
        { address: SHARED, protocol: 'udp', port: 99, targets: addresses.map((address) => ({ address, port: 99 })) },
      ],
    });
    await soon('the host has followed', async () => Array.isArray(await ask(`resolve4('${mark}.n3x.internal')`)));
  };

  await t.test('the name has all members in turn, with a TTL of 0', async (t) => {
    await keep([a, b]);
    const both = `resolve4('${NAME}', { ttl: true })`;
    const first = await ask(both);
    const second = await ask(both);
    t.same(new Set(first), new Set(['10.7.0.2', '10.7.0.3'].map((address) => ({ address, ttl: 0 }))));
    t.same(second, first.toReversed());
    t.same(await ask("reverse('10.7.0.2')"), ['vm2.lan.n3x.internal'], 'an address has the name of its VM');
    t.equal(await ask(`resolve6('${NAME}')`), 'ENODATA');
    await keep([]);
    t.equal(await ask(both), 'ENOTFOUND');
  });

  await t.test('a UDP client stays with its member until that leaves', async (t) => {
    const atA = a.start(...UDP, '99');
    const atB = b.start(...UDP, '99');
    await b.listens(99);
    const flow = client.start(...UDP, '5000', SHARED, '99', 'x');
    const answered = () => {
      const { length } = flow.output();
      return soon('more answers arrive', () => flow.output().length > length + 100);
    };
    await keep([a]);
    await answered();
    await keep([b, a]);
    await answered();
    t.same([atA.output() !== '', atB.output()], [true, '']);
    await keep([b]);
    await soon('the other member takes over', () => atB.output() !== '');
    flow.end();
  });

  await t.test('the name server stays up when a member leaves its host', async (t) => {
    const server = async () => /pid=\d+/.exec(await host.must('ss', '-Hlnup', 'sport = 53'))?.[0];
    const lease = async () => (await a.run(...'busybox udhcpc -i eth0 -n -q -t 9 -T 1 -s /bin/true'.split(' '))).stderr;
    t.match(await lease(), 'lease of 10.7.0.2 obtained');
    const before = await server();
    await keep([b], [b.link]);
    t.equal(await server(), before ?? 'a process');
    const mac = '02:00:00:00:00:09';
    await a.must('ip', 'link', 'set', 'eth0', 'address', mac);
    await keep([b], [b.link, { ...a.link, vm: 'next', mac }]);
    t.match(await lease(), 'lease of 10.7.0.2 obtained', 'the next guest still gets that address');
    t.notSame(await ask("resolve4('next')"), ['10.7.0.2'], 'a lease gives no name');
  });
}

await inOwnNetwork(t, import.meta.url, inside);
