/** The limits of guests cut off nothing else that a host has: IPv6 routing, routed taps, its name server, and k3s. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { userTableOf } from '@n3x/agent/drivers/network/user-table';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Teams } from './teams.ts';
import { inOwnNetwork, Place, switched, TestHost } from './test-host.ts';

const NAS = '192.0.2.50';
const DISKS = '10.98.0.2';
const NOBODY = 65_534;
const soon = async (what: string, holds: () => Promise<boolean>) => void (await until(what, 60_000, holds));

await inOwnNetwork(t, import.meta.url, async (t) => {
  const teams = new Teams();
  const host = await TestHost.start(1, 1_000, { cluster: null, storage: 'storage' });
  const places: Place[] = [];
  const behind = async (port: string) => places[places.push(await Place.behind(port)) - 1] ?? host;
  t.teardown(() => Promise.all([host.stop(), ...places.map((place) => place.end())]));
  const nas = await behind('nas');
  const disks = await behind('storage');
  await switched('link', 'set', 'nas', 'master', 'switch');
  await switched('link', 'set', 'storage', 'netns', host.pid);
  await host.ip('link set storage up', 'address add 10.98.0.1/24 dev storage');
  await nas.ip(`address add ${NAS}/24 dev eth0`, `route add default via ${host.address}`);
  await disks.ip(`address add ${DISKS}/24 dev eth0`, 'route add default via 10.98.0.1');
  await Promise.all([nas.serve(80, 'nas'), disks.serve(80, 'disks')]);
  // As n3xd 0.5.0 has left it.
  await host.must('sysctl', 'net.ipv4.ip_forward=1', 'net.ipv4.conf.all.accept_redirects=0');
  await host.must('nft', 'table inet n3x { chain routed { }; }');
  const wanted = teams.networksOf(1);
  host.keep(wanted);
  await host.has({ shop: '', blog: '', shared: '' });

  /** A guest behind a real tap of the host. Its own end is `wire`. */
  const guestAt = async (tap: string) => {
    const guest = await behind(`to-${tap}`);
    const end = (name: string) => `TUN,tun-type=tap,tun-name=${name},iff-no-pi,iff-up`;
    // socat would end at a frame that comes while `wire` is down.
    await host.must('sysctl', 'net.ipv6.conf.default.disable_ipv6=1');
    host.start('socat', end(tap), end('wire'));
    await soon('the taps exist', async () => (await host.run('ip', 'link', 'show', 'wire', 'up')).stdout !== '');
    await host.ip(`link set wire netns ${guest.pid}`);
    await guest.ip('link set wire up');
    await guest.serve(80, tap);
    return guest;
  };

  await t.test('the end of the routing does not make the host accept redirects', async (t) => {
    t.equal(await host.must('sysctl', '-n', 'net.ipv4.ip_forward', 'net.ipv4.conf.all.accept_redirects'), '0\n0\n');
  });

  await t.test('a host whose admin routes only IPv6 keeps doing that', async (t) => {
    await host.must('sysctl', 'net.ipv6.conf.all.forwarding=1');
    await host.ip('address add fd01::1/64 dev eth0 nodad', 'address add fd02::1/64 dev storage nodad');
    await nas.ip('address add fd01::2/64 dev eth0 nodad', 'route add default via fd01::1');
    await disks.ip('address add fd02::2/64 dev eth0 nodad', 'route add default via fd02::1');
    await soon('IPv6 passes', async () => (await nas.ask('fd02::2', 80)) === 'disks');
    t.equal(await nas.ask(DISKS, 80), '');
  });

  await t.test('a routed tap works in both directions', async (t) => {
    const guest = await guestAt('routed');
    await host.ip('address add 169.254.0.1/32 dev routed', 'route add 10.5.0.2/32 dev routed');
    await guest.ip('address add 10.5.0.2/32 dev wire', 'route add default via 169.254.0.1 dev wire onlink');
    await soon('the guest gets out', async () => (await guest.ask(NAS, 80)) === 'nas');
    t.equal(await nas.ask('10.5.0.2', 80), 'routed');
    t.equal(await nas.ask(DISKS, 80), '');
  });

  await t.test('the guests on a bridge of taps get out, but not to the storage network', async (t) => {
    const guest = await guestAt('bridged');
    await host.ip(
      'link add inner up type bridge',
      'link set bridged master inner',
      'address add 10.6.0.1/24 dev inner',
    );
    await guest.ip('address add 10.6.0.2/24 dev wire', 'route add default via 10.6.0.1');
    await soon('the guest gets out', async () => (await guest.ask(NAS, 80)) === 'nas');
    t.same(await Promise.all([guest.ask(DISKS, 80), nas.ask('10.6.0.2', 80)]), ['', '']);
  });

  // The table's stand-in has the same rules, and knows a hypervisor by its user.
  const resolver = teams.placeOf('shop.web').gateways[0] ?? '';
  const surroundings = { closed: { links: [], subnets: [] }, resolvers: [resolver], flannelLinks: ['flannel.1'] };
  const file = join(t.testdir(), 'user.nft');
  await writeFile(file, userTableOf({ table: 'n3x_user', wanted, surroundings, guests: [], owner: NOBODY }).standIn);
  await host.must('nft', '-f', file);
  const asHypervisor = async (line: string) =>
    (await host.run('setpriv', `--reuid=${NOBODY}`, 'sh', '-c', line)).stdout;

  await t.test("with user networking, a guest may ask the host's name server on a network of VMs", async (t) => {
    const dig = (server: string) => asHypervisor(`dig +short +time=1 +tries=1 @${server} shop.db.shop.n3x.internal`);
    t.match(await dig(resolver), /^10\.7\./m);
    t.notMatch(await dig(teams.placeOf('blog.web').gateways[0] ?? ''), /^10\.7\./m);
  });

  await t.test("it reaches a pod of another host through a port of its own, but not flannel's port", async (t) => {
    const flannel = (peer: string) =>
      `link add flannel.1 up type vxlan id 1 dstport 8472 nolearning remote ${peer} dev eth0`;
    await nas.ip('address add 192.0.2.2/24 dev eth0', flannel(host.address), 'address add 10.42.0.2/24 dev flannel.1');
    await host.ip(flannel('192.0.2.2'), 'address add 10.42.0.1/24 dev flannel.1');
    const nodePort = 'chain to { type nat hook output priority -100; tcp dport 30080 dnat to 10.42.0.2:80; }';
    await host.must('nft', `table ip kube { ${nodePort}; }`);
    await soon('the host reaches the pod', async () => (await host.ask(host.address, 30_080)) === 'nas');
    t.equal(await asHypervisor(`busybox nc -w 2 ${host.address} 30080`), 'nas\n');
    t.equal(await asHypervisor('echo x | socat -u - UDP:192.0.2.2:8472 || echo refused'), 'refused\n');
  });
});
