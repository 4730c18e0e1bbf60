/** Networks at their edges, with the real kernel and dnsmasq: narrow paths, published ports, IPv6, and broken parts. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ipv6Refusals } from '@n3x/agent/drivers/network/ipv6-routing';
import type { HostNetworks } from '@n3x/core/ports/networks';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Teams, type TeamVm } from './teams.ts';
import { inOwnNetwork, Place, switched, type TestGuest, TestHost } from './test-host.ts';

const UDP = [process.execPath, join(import.meta.dirname, 'udp.mjs')];
const CLIENT = '192.0.2.50';
const LARGE = 300_000;
const soon = async (what: string, holds: () => Promise<boolean> | boolean) =>
  void (await until(what, 60_000, async () => await holds()));

/** What socat says about a connection that must fail. */
async function failureOf(from: Place, address: string): Promise<string> {
  return (await from.run('socat', '-u', `TCP6:[${address}]:80,connect-timeout=10`, '-')).stderr;
}

await inOwnNetwork(t, import.meta.url, async (t) => {
  const teams = new Teams();
  const one = await TestHost.start(1);
  const two = await TestHost.start(2);
  const hosts = [one, two];
  const client = await Place.behind('client');
  t.teardown(() => Promise.all([one.stop(), two.stop(), client.end()]));
  await switched('link', 'set', 'client', 'master', 'switch');
  await client.ip(`address add ${CLIENT}/24 dev eth0`);
  const filterBridges = async (value: number) => {
    for (const host of hosts)
      await host.must('sysctl', ...['ip', 'ip6'].map((ip) => `net.bridge.bridge-nf-call-${ip}tables=${value}`));
  };
  await filterBridges(0);
  for (const host of hosts) await host.must('sysctl', 'net.ipv4.ip_forward=0', 'net.ipv6.conf.all.forwarding=0');

  const guests = new Map<TeamVm, TestGuest>();
  for (const vm of ['shop.web', 'shop.db', 'shop.cache', 'blog.db', 'blog.web'] as const) {
    const { hostId, link, gateways } = teams.placeOf(vm);
    const guest = await (hostId === 1 ? one : two).guestOn(link, gateways[0]);
    await guest.ip('link set eth0 mtu 1430', `route add default via ${gateways[1]}`);
    await guest.serve(80, vm);
    guests.set(vm, guest);
  }
  const guestOf = (vm: TeamVm) => {
    const guest = guests.get(vm);
    if (guest === undefined) throw new Error(`${vm} has no guest`);
    return guest;
  };
  const addressesOf = (vm: TeamVm) => {
    const [ipv4 = '', ipv6 = ''] = teams.placeOf(vm).link.addresses;
    return { ipv4, ipv6 };
  };
  const made = async () => /made_\w+/.exec(await one.must('nft', 'list', 'chains'))?.[0];
  const allWork = { shop: '', blog: '', shared: '' };
  /** Gives both hosts their networks. Those of the first must differ from its last ones. */
  const keep = async (ports: HostNetworks['ports'] = []) => {
    const before = await made();
    one.keep({ ...teams.networksOf(1), ports });
    two.keep(teams.networksOf(2));
    await soon('the host has new tables', async () => (await made()) !== before);
    for (const host of hosts) await host.has(allWork);
  };
  const web = guestOf('shop.web');
  const cache = guestOf('shop.cache');
  await keep();

  await t.test('hosts route IPv6 between their networks, and still take router advertisements', async (t) => {
    await soon('another network answers', async () => (await cache.ask(addressesOf('shop.db').ipv6, 80)) === 'shop.db');
    t.equal(await web.ask(addressesOf('blog.db').ipv6, 80), '', 'projects stay apart');
    t.equal(await one.must('sysctl', '-n', 'net.ipv6.conf.all.forwarding', 'net.ipv6.conf.eth0.forwarding'), '0\n0\n');
  });

  await t.test('IPv6 to the outside fails at once, unless the admin routes it', async (t) => {
    await one.ip('address add 2001:db8::1/64 dev eth0 nodad', 'route add default via 2001:db8::50');
    await client.ip('address add 2001:db8::50/64 dev eth0 nodad');
    await client.serve(80, 'outside');
    t.match(await failureOf(web, '2001:db8::50'), /refused/);
    t.match(
      (await web.run('socat', '-t10', 'SYSTEM:echo x; cat', 'UDP6:[2001:db8::50]:53')).stderr,
      /Permission denied/,
    );
    await soon('the host itself answers', () => web.reaches('2001:db8::1'));
    await client.ip('route add fd07::/16 via 2001:db8::1');
    await one.must('sysctl', 'net.ipv6.conf.all.forwarding=1');
    await soon('the guest gets out', async () => (await web.ask('2001:db8::50', 80)) === 'outside');
    await one.must('sysctl', 'net.ipv6.conf.all.forwarding=0');
    await soon('the networks are routed again', () => cache.reaches(addressesOf('shop.db').ipv6));
  });

  await t.test('a kernel that cannot route IPv6 for single links refuses it between networks', async (t) => {
    const file = join(t.testdir(), 'old.nft');
    await writeFile(file, ['table inet old {', ...ipv6Refusals(teams.networksOf(1), 'nowhere'), '}\n'].join('\n'));
    await one.must('nft', '-f', file);
    await filterBridges(1);
    t.match(await failureOf(cache, addressesOf('shop.db').ipv6), /refused/);
    await soon('its own network answers', async () => (await web.ask(addressesOf('shop.db').ipv6, 80)) === 'shop.db');
    await filterBridges(0);
    await one.must('nft', 'delete table inet old');
  });

  await t.test(
    'a reverse path filter that sees bridged packets is reported, unless it has the exception',
    async (t) => {
      const reachesDb = async () => (await cache.ask(addressesOf('shop.db').ipv4, 80)) === 'shop.db';
      const strict = 'type filter hook prerouting priority -140; policy drop; fib saddr . iif oif exists accept;';
      await two.must('nft', `table inet fw { chain rpfilter { ${strict} }; }`);
      await filterBridges(1);
      await soon('the host says so', () => /reverse path filter/.test(two.facts.firewall ?? ''));
      t.notOk(await reachesDb());
      await two.must('nft', 'add rule inet fw rpfilter iifname "n3-br*" fib daddr type != local accept');
      await soon('the report ends', () => two.facts.firewall === undefined);
      await soon('the guests reach each other', reachesDb);
      await two.must('nft', 'delete table inet fw');
      await filterBridges(0);
    },
  );

  await t.test('closed networks carry large transfers over a narrow path', async (t) => {
    const ports = [{ protocol: 'tcp', first: 83, last: 83 } as const];
    for (const name of ['shop', 'blog'])
      teams.apply({ type: 'networkSet', name, changes: { addRule: { from: { project: 'shop' }, to: {}, ports } } });
    await keep();
    await one.ip(`route add ${two.address} dev eth0 mtu 1400`);
    await two.ip(`route add ${one.address} dev eth0 mtu 1400`);
    for (const vm of ['shop.db', 'blog.web'] as const) {
      guestOf(vm).start('socat', 'TCP6-LISTEN:83,fork,reuseaddr', `SYSTEM:head -c ${LARGE} | tac`);
      await guestOf(vm).listens(83);
      const { ipv4, ipv6 } = addressesOf(vm);
      for (const address of [ipv4, `[${ipv6}]`]) {
        const transfer = `head -c ${LARGE} /dev/zero | socat -T20 -t20 - 'TCP:${address}:83,connect-timeout=20' | wc -c`;
        t.equal(Number(await web.must('sh', '-c', transfer)), LARGE, `${vm} at ${address}`);
      }
    }
  });

  await t.test('a guest of a closed network reaches a published port of its own host', async (t) => {
    const server = guestOf('blog.db');
    server.start('socat', 'TCP4-LISTEN:84,reuseaddr,fork', 'SYSTEM:echo $SOCAT_PEERADDR $SOCAT_PEERPORT');
    server.start(...UDP, '85');
    await Promise.all([server.listens(84), server.listens(85)]);
    const { ipv4: address } = addressesOf('blog.db');
    await keep([
      { protocol: 'tcp', hostPort: 8084, address, guestPort: 84 },
      { protocol: 'udp', hostPort: 8085, address, guestPort: 85 },
    ]);
    const seen = await web.must('socat', '-u', `TCP4:${one.address}:8084,sourceport=700,connect-timeout=20`, '-');
    t.match(seen, /^10\.7\.2\.2 \d{4,}/, 'with the address of the host, but with none of its low ports');
    const asker = web.start(...UDP, '5001', one.address, '8085', 'question');
    await soon('UDP passes', () => asker.output().includes('answer to question'));
    asker.end();
    t.match(await client.ask(one.address, 8084), `${CLIENT} `, 'other clients keep their address');
    t.equal(await web.ask(address, 84), '', 'the port is the only way');
  });

  await t.test('a guest that is also on the LAN answers at its published port', async (t) => {
    const server = guestOf('blog.db');
    await switched(
      'link',
      'add',
      'second',
      'up',
      'master',
      'switch',
      'type',
      'veth',
      'peer',
      'eth1',
      'netns',
      server.pid,
    );
    await server.ip('address add 192.0.2.60/24 dev eth1', 'link set eth1 up');
    t.equal(await client.ask(one.address, 8084), '');
    const { ipv4: address } = addressesOf('blog.db');
    await keep([{ protocol: 'tcp', hostPort: 8084, address, guestPort: 84, hasOtherRoutes: true }]);
    t.match(await client.ask(one.address, 8084), /^10\.7\.2\.2 /);
  });

  await t.test('the name server answers the reverse lookups of its networks itself', async (t) => {
    for (const address of ['10.7.1.1', '10.7.1.200', 'fd07:1::99']) {
      const answer = await one.must('dig', '+time=10', '+tries=1', '@10.7.1.1', '-x', address);
      t.match(answer, /status: NXDOMAIN/, address);
    }
    t.match(await one.must('dig', '+short', '@10.7.1.1', '-x', addressesOf('shop.db').ipv4), 'shop.db.shop.');
  });

  await t.test('a name server that cannot start is reported for as long as that lasts', async (t) => {
    const said = () => two.facts.networkProblems?.map(({ message }) => message).join() ?? '';
    for (const [port, text] of [
      [67, /^its name server for guests fails: .*in use/],
      [53, /guests get DHCP but no DNS/],
    ] as const) {
      two.process.kill('SIGSTOP');
      await two.must('sh', '-c', `kill $(cat ${two.directory}/names/pid)`);
      await soon('it has ended', async () => (await two.must('ss', '-Hlnu', `sport = ${port}`)) === '');
      const other = two.start('socat', '-u', `UDP4-RECV:${port}`, '-');
      await two.listens(port);
      two.process.kill('SIGCONT');
      await soon('the host says so', () => text.test(said()));
      // A further sync has passed once the bridge is back.
      await two.ip('link delete n3-br3');
      await soon('the bridge is back', async () => (await two.run('ip', 'link', 'show', 'n3-br3')).code === 0);
      await two.ip('link add other type bridge');
      await soon('the host has reported again', () => two.facts.bridges?.includes('other') === true);
      t.match(said(), text);
      await two.ip('link delete other');
      other.end();
      await soon('the report ends', () => two.facts.networkProblems === undefined && two.facts.bridges?.length === 0);
    }
  });

  await t.test('links that were left without their mark are taken back, and those of others reported', async (t) => {
    const mac = /link\/ether (\S+)/.exec(await two.must('ip', 'link', 'show', 'n3-br3'))?.[1];
    const replace = async (...commands: string[]) => {
      two.process.kill('SIGSTOP');
      await two.ip(...commands);
      two.process.kill('SIGCONT');
    };
    const works = (name: string) =>
      soon(`${name} works`, async () => /,UP.*alias n3x:/s.test((await two.run('ip', 'link', 'show', name)).stdout));
    await replace('link delete n3-br3', `link add n3-br3 address ${mac} type bridge`);
    await works('n3-br3');
    await replace('link delete n3-up3', `link add n3-up3 type vxlan id 3 dstport 7421 local ${two.address}`);
    await works('n3-up3');
    await replace('link delete n3-br3', 'link add n3-br3 type bridge');
    await two.has({ ...allWork, shared: /did not create/ });
    t.same(two.facts.networkProblems, [
      { network: 'shared', message: two.seen.find(({ problem }) => problem)?.problem },
    ]);
  });
});
