/** A guest on a network is not its host, and projects are apart: with the core's decisions, the real kernel and dnsmasq. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { HostNetworks } from '@n3x/core/ports/networks';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Teams, type TeamVm } from './teams.ts';
import { inOwnNetwork, Place, switched, type TestGuest, TestHost } from './test-host.ts';

const UDP = [process.execPath, join(import.meta.dirname, 'udp.mjs')];
const NAS = '192.0.2.50';
const DISKS = '10.98.0.2';
const soon = async (what: string, holds: () => Promise<boolean> | boolean) =>
  void (await until(what, 60_000, async () => await holds()));

/** Answers each client with its address and port. */
async function tellsClients(place: Place, port: number): Promise<void> {
  place.start('socat', `TCP4-LISTEN:${port},reuseaddr,fork`, 'SYSTEM:echo $SOCAT_PEERADDR $SOCAT_PEERPORT');
  await place.listens(port);
}

/** Whether a UDP server at this place answers. */
async function answersUdp(from: Place, address: string, port: number): Promise<boolean> {
  return (await from.must('sh', '-c', `echo x | socat -t 1 - UDP:${address}:${port} || true`)) !== '';
}

await inOwnNetwork(t, import.meta.url, async (t) => {
  const teams = new Teams();
  const one = await TestHost.start(1, 1_000, { cluster: 'eth0', storage: 'storage' });
  const two = await TestHost.start(2);
  const nas = await Place.behind('nas');
  const disks = await Place.behind('storage');
  t.teardown(() => Promise.all([one.stop(), two.stop(), nas.end(), disks.end()]));
  await switched('link', 'set', 'nas', 'master', 'switch');
  await switched('link', 'set', 'storage', 'netns', one.pid);
  await nas.ip(`address add ${NAS}/24 dev eth0`, 'route add 10.98.0.0/24 via 192.0.2.1');
  await disks.ip(`address add ${DISKS}/24 dev eth0`, 'route add default via 10.98.0.1');
  await one.ip('address add 10.98.0.1/24 dev storage', 'link set storage up');
  await two.ip('address add 192.0.2.12/24 dev eth0');
  // A new namespace may inherit the machine's setting. n3xd never routes IPv6, but an admin may.
  for (const host of [one, two]) await host.must('sysctl', 'net.ipv4.ip_forward=0', 'net.ipv6.conf.all.forwarding=1');

  const guests = new Map<TeamVm, TestGuest>();
  for (const vm of ['shop.web', 'shop.db', 'shop.cache', 'blog.db', 'blog.web', 'blog.cache'] as const) {
    const { hostId, link, gateways } = teams.placeOf(vm);
    const guest = await (hostId === 1 ? one : two).guestOn(link, gateways[0]);
    await guest.ip(`route add default via ${gateways[1]}`);
    for (const port of [80, 81]) await guest.serve(port, vm);
    guests.set(vm, guest);
  }
  const guestOf = (vm: TeamVm) => {
    const guest = guests.get(vm);
    if (guest === undefined) throw new Error(`${vm} has no guest`);
    return guest;
  };
  const addressesOf = (vm: TeamVm) => teams.placeOf(vm).link.addresses;
  const ipv4Of = (vm: TeamVm) => addressesOf(vm)[0] ?? '';
  /** For IPv4 and IPv6, whether one guest reaches another one. */
  const reaches = (from: TeamVm, to: TeamVm, port = 80) =>
    Promise.all(addressesOf(to).map(async (address) => (await guestOf(from).ask(address, port)) === to));
  const opens = (from: TeamVm, to: TeamVm) =>
    soon(`${from} reaches ${to}`, async () => (await reaches(from, to)).every(Boolean));
  const made = async (host: TestHost) => /made_\w+/.exec(await host.must('nft', 'list', 'chains'))?.[0];
  /** Gives both hosts their networks. Those of the first must differ from its last ones. */
  const keep = async (change = (wanted: HostNetworks) => wanted) => {
    const before = await made(one);
    for (const [at, host] of [one, two].entries()) host.keep(change(teams.networksOf(at + 1)));
    await soon('the host has new tables', async () => (await made(one)) !== before);
    for (const host of [one, two]) await host.has({ shop: '', blog: '', shared: '' });
  };
  const web = guestOf('shop.web');
  const fromLowPort = async () =>
    (await web.run('socat', '-u', `TCP4:${NAS}:2049,sourceport=700,reuseaddr,connect-timeout=3`, '-')).stdout.trim();
  await Promise.all([tellsClients(nas, 2049), disks.serve(7000, 'disks'), one.serve(7000, 'one')]);
  for (const host of [one, two]) for (const port of [22, 7420, 7850, 9420, 9500]) await host.serve(port, 'host');
  disks.start(...UDP, '7000');
  for (const port of [5000, 7420]) two.start(...UDP, `${port}`);
  await keep();

  await t.test('a guest reaches the LAN, but never from a low port of its host', async (t) => {
    const [address, port] = (await until('the NAS answers', 60_000, async () => (await fromLowPort()) || false)).split(
      ' ',
    );
    t.equal(address, one.address);
    t.ok(Number(port) >= 1024, `port ${port}`);
  });

  await t.test('a guest does not reach the storage network', async (t) => {
    t.equal(await one.ask(DISKS, 7000), 'disks');
    await soon('the host gets an answer by UDP', () => answersUdp(one, DISKS, 7000));
    t.same(await Promise.all([web.ask(DISKS, 7000), web.ask('10.98.0.1', 7000)]), ['', '']);
    t.notOk(await answersUdp(web, DISKS, 7000));
    t.equal(await web.ask(one.address, 7000), 'one');
  });

  await t.test("a guest reaches the hosts, but not n3x's ports", async (t) => {
    const onNetwork = ['10.7.1.1', '10.7.1.2', '10.7.1.3', 'fd07:1::3'];
    for (const address of [one.address, two.address, '192.0.2.12', ...onNetwork]) {
      await soon(`ssh answers at ${address}`, async () => (await web.ask(address, 22)) === 'host');
      const answers = await Promise.all([7420, 7850, 9420, 9500].map((port) => web.ask(address, port)));
      t.same(answers, ['', '', '', ''], address);
    }
    await soon('UDP passes', () => answersUdp(web, two.address, 5000));
    t.notOk(await answersUdp(web, two.address, 7420));
    t.equal(await one.ask(two.address, 7420), 'host');
  });

  await t.test('projects on different networks are apart', async (t) => {
    await opens('shop.web', 'shop.cache');
    await opens('shop.cache', 'shop.db');
    await opens('shop.cache', 'blog.cache');
    for (const to of ['blog.db', 'blog.web', 'blog.cache'] as const)
      t.same(await reaches('shop.web', to), [false, false]);
    await web.ip(`route add ${ipv4Of('blog.web')} via 10.7.1.3`);
    t.equal(await web.ask(ipv4Of('blog.web'), 80), '', 'another host is no way around');
    await web.ip(`route delete ${ipv4Of('blog.web')}`);
  });

  await t.test('a guest resolves only the names of its project and its networks', async (t) => {
    const dig = async (vm: TeamVm, ...words: string[]) =>
      (
        await guestOf(vm).run('dig', '+short', '+time=1', '+tries=1', `@${teams.placeOf(vm).gateways[0]}`, ...words)
      ).stdout
        .replace(/^;.*$/gm, '')
        .trim();
    const named = (vm: TeamVm, name: string) => dig(vm, `${name}.n3x.internal`);
    await soon('names work', async () => (await named('shop.web', 'shop.db.shop')) === ipv4Of('shop.db'));
    t.equal(await dig('shop.web', 'db'), ipv4Of('shop.db'));
    t.equal(await dig('blog.web', '+tcp', 'db'), ipv4Of('blog.db'));
    t.equal(await named('shop.web', 'db.shop'), ipv4Of('shop.db'));
    t.equal(await named('shop.cache', 'cache.shared'), ipv4Of('shop.cache'));
    t.equal(await named('blog.cache', 'cache.shared'), ipv4Of('blog.cache'));
    t.equal(await named('blog.cache', 'shop.cache.shared'), ipv4Of('shop.cache'));
    t.equal(await named('shop.cache', 'db.shared'), '', 'not the db of the default project');
    t.equal(await dig('shop.web', '-x', ipv4Of('shop.db')), 'shop.db.shop.n3x.internal.');
    t.same([await named('shop.web', 'blog.db.blog'), await dig('shop.web', '-x', ipv4Of('blog.db'))], ['', '']);
    const ask = (from: Place, server: string, ...words: string[]) =>
      from.run('dig', '+short', '+time=1', '+tries=1', `@${server}`, ...words, 'blog.db.blog.n3x.internal');
    t.equal((await ask(one, '10.7.1.1')).stdout.trim(), ipv4Of('blog.db'), 'the host knows all names');
    const ports = new Set((await one.must('ss', '-Hlnu')).match(/(?<=:)61\d{3}/g));
    t.equal(ports.size, 4);
    const ways = [['10.7.2.1'], ['10.7.1.3'], ['fd07:1::1'], ...[...ports].map((port) => ['10.7.1.1', '-p', port])];
    for (const [server = '', ...words] of ways) t.notMatch((await ask(web, server, ...words)).stdout, /^10\.7/m);
    const script = join(t.testdir(), 'lease');
    await writeFile(script, '#!/bin/sh\necho "name $hostname"\n', { mode: 0o755 });
    t.match(
      await guestOf('blog.db').must('busybox', 'udhcpc', '-i', 'eth0', '-n', '-q', '-f', '-s', script),
      /name db\n/,
    );
    // The lease has not become a name.
    t.equal((await one.run('dig', '+short', '+time=1', '+tries=1', '@10.7.1.1', 'db')).stdout.match(/^10\./m), null);
  });

  await t.test('a rule joins two projects, in one direction', async (t) => {
    const ports = [
      { protocol: 'tcp', first: 80, last: 80 } as const,
      { protocol: 'udp', first: 80, last: 80 } as const,
    ];
    teams.apply({
      type: 'networkSet',
      name: 'blog',
      changes: { addRule: { from: { project: 'shop' }, to: {}, ports } },
    });
    teams.apply({ type: 'networkSet', name: 'shop', changes: { addRule: { from: { project: 'shop' }, to: {} } } });
    await keep();
    for (const to of ['blog.db', 'blog.web'] as const) {
      await opens('shop.web', to);
      guestOf(to).start(...UDP, '80');
      await soon('UDP passes', () => answersUdp(web, ipv4Of(to), 80));
      t.same(await reaches('shop.web', to, 81), [false, false]);
      t.same(await reaches(to, 'shop.web'), [false, false]);
    }
  });

  await t.test('a firewall that includes the saved tables keeps them through a flush', async (t) => {
    one.process.kill('SIGSTOP');
    const reload = `flush ruleset; include "${one.directory}/tables/*.nft";`;
    await one.must('nft', `${reload} ${reload}`);
    t.same(await reaches('shop.web', 'blog.db', 81), [false, false]);
    t.same(await reaches('shop.web', 'blog.db'), [true, true]);
    one.process.kill('SIGCONT');
  });

  await t.test('a guest with host access may act as its host', async (t) => {
    const exempt = [{ name: 'shop.web', uid: '' }];
    await keep((wanted) =>
      wanted.limits === undefined ? wanted : { ...wanted, limits: { ...wanted.limits, exempt } },
    );
    await one.run('conntrack', '-F');
    t.equal(await fromLowPort(), `${one.address} 700`);
    t.same([await web.ask(DISKS, 7000), await web.ask(two.address, 9420)], ['disks', 'host']);
    t.equal(await guestOf('blog.db').ask(DISKS, 7000), '');
  });

  await t.test('a program that comes to a published port is reported', async (t) => {
    const port = { protocol: 'tcp', hostPort: 8080, address: ipv4Of('shop.web'), guestPort: 80 } as const;
    await keep((wanted) => (wanted.local === one.address ? { ...wanted, ports: [port] } : wanted));
    t.equal(await nas.ask(one.address, 8080), 'shop.web');
    t.equal(await guestOf('blog.web').ask(one.address, 8080), 'shop.web');
    const end = await one.serve(8080, 'host');
    await soon('the host says so', () => /8080\/tcp, but its clients reach VM shop.web/.test(one.facts.firewall ?? ''));
    end();
    await soon('the report ends', () => one.facts.firewall === undefined);
  });

  await t.test('a host routes for strangers only if its admin says so', async (t) => {
    t.equal(await nas.ask(DISKS, 7000), '');
    t.equal(await one.must('sysctl', '-n', 'net.ipv4.ip_forward'), '0\n');
    await one.must('sysctl', 'net.ipv4.ip_forward=1');
    await soon('the host routes', async () => (await nas.ask(DISKS, 7000)) === 'disks');
    t.equal(await web.ask(DISKS, 7000), '');
    await one.must('sysctl', 'net.ipv4.ip_forward=0');
    await soon('guests get out again', async () => (await web.ask(NAS, 2049)) !== '');
    t.equal(await nas.ask(DISKS, 7000), '');
    one.keep({ networks: [], local: undefined, peers: [], ports: [], names: [] });
    await one.has({});
    t.equal(await one.must('sysctl', '-n', 'net.ipv4.conf.eth0.forwarding'), '0\n');
    t.same([await one.must('nft', 'list', 'tables'), await one.must('ss', '-Hlnu')], ['', '']);
  });
});
