/** Guests of NAT bridges and routed taps that run away from their origin, n1. */
import t, { type Test } from 'tap';
import {
  addNat,
  answers,
  CarriedLab,
  filterForward,
  type Guest,
  INTERNET,
  pings,
  ROUTER,
  soon,
  sysctl,
} from './carried-lab.ts';
import { inOwnNetwork, type Place } from './test-host.ts';

const GATEWAY = '10.0.0.1';
const GATEWAY6 = 'fd12::1';
const FROM_BRIDGE = 'iifname "microvm" oifname "eth0"';
/** `nix/module.nix` adds this to the forward chain. */
const MODULE_RULE = 'iifname "n3-br*" accept';

function bridged(name: string, number: number): Guest {
  return {
    name,
    tap: `vm-${name}`,
    mac: `02:00:00:00:00:${number}`,
    addresses: [`10.0.0.${number}`, `fd12::${number}`],
    network: [
      `address add 10.0.0.${number}/24 dev eth0`,
      `address add fd12::${number}/64 dev eth0 nodad`,
      `route add default via ${GATEWAY}`,
      `route add default via ${GATEWAY6}`,
    ],
  };
}

const WEB = bridged('web', 10);
const DB = bridged('db', 11);

function routed(name: string, tap: string, number: number): [Guest, ...string[]] {
  const address = `10.77.0.${number}`;
  const network = [`address add ${address}/32 dev eth0`, 'route add default via 10.77.0.1 dev eth0 onlink'];
  return [
    { name, tap, mac: `02:00:00:00:01:${number}`, addresses: [address], network },
    `address add 10.77.0.1/32 dev ${tap}`,
    `route add ${address}/32 dev ${tap}`,
  ];
}

/** The bridge of microvm.nix's handbook. */
async function addBridge(lab: CarriedLab, id: number, nat = FROM_BRIDGE): Promise<void> {
  const host = lab.host(id);
  await addNat(host, nat);
  await host.ip(
    // Without a MAC of its own, a bridge takes that of a port.
    `link add microvm up address 06:00:00:00:00:0${id} type bridge`,
    `address add ${GATEWAY}/24 dev microvm`,
    `address add ${GATEWAY6}/64 dev microvm nodad`,
  );
}

function createOnBridge(lab: CarriedLab, guest: Guest): Promise<Place> {
  return lab.create(guest, `link set ${guest.tap} master microvm`);
}

/** Sends a line from one `address:port` to another. */
async function send(place: Place, from: string, to: string, line: string): Promise<void> {
  const target = `UDP${to.startsWith('[') ? 6 : 4}-SENDTO:${to},bind=${from}`;
  await place.must('sh', '-c', 'echo "$0" | socat -u - "$1"', line, target);
}

/** Collects the lines that arrive at a port. The result waits for the line `last`, and returns them all. */
async function receive(place: Place, port: number): Promise<() => Promise<string[]>> {
  const { output, end } = place.start('socat', '-u', `UDP6-RECV:${port},ipv6only=0`, '-');
  await place.listens(port);
  return async () => {
    await soon('the last line arrives', () => output().includes('last\n'));
    end();
    return output().trim().split('\n');
  };
}

async function withTwin(t: Test): Promise<void> {
  const lab = await CarriedLab.start(t, { hasNetfilter: true });
  for (const id of [1, 2]) await addBridge(lab, id);
  for (const id of [1, 2, 3]) {
    const own = id === 3 ? [] : [`${FROM_BRIDGE} accept`, 'iifname "microvm" oifname "microvm" accept'];
    await lab.host(id).must('nft', filterForward(MODULE_RULE, ...own));
  }
  await createOnBridge(lab, WEB);
  await createOnBridge(lab, DB);
  const web = await lab.move(WEB, 2);
  for (const address of [GATEWAY, GATEWAY6]) await answers(t, web, address, 'n1');
  for (const address of DB.addresses) await answers(t, web, address, 'db');
  await answers(t, web, INTERNET, 'router');
  for (const id of [1, 2, 3]) await answers(t, lab.host(id), '10.0.0.10', 'web');
  await answers(t, lab.host(1), 'fd12::10', 'web');

  await lab.loseOrigin();
  for (const address of [GATEWAY, GATEWAY6]) await answers(t, web, address, 'n2');
  for (const id of [2, 3]) await answers(t, lab.host(id), '10.0.0.10', 'web');
  await pings(t, lab.host(3), '10.0.0.10');
  const lines = await receive(web, 5000);
  const long = 'x'.repeat(3000);
  for (const line of [long, 'last']) await send(lab.host(3), '0.0.0.0:5000', '10.0.0.10:5000', line);
  t.same(await lines(), [long, 'last'], 'fragments arrive too');
}

async function withSubnetRoutes(t: Test): Promise<void> {
  const lab = await CarriedLab.start(t);
  await addBridge(lab, 1);
  // n2 has a route for just that subnet, and n3 a wider one.
  for (const [id, subnet] of [
    [2, '10.0.0.0/24'],
    [3, '10.0.0.0/8'],
  ] as const) {
    await lab.wire('tun', [lab.host(1), `ts${id}`], [lab.host(id), 'ts0']);
    await lab.host(1).ip(`address add 100.64.0.1 peer 100.64.0.${id} dev ts${id}`);
    const routes = ['100.64.0.1', subnet, 'fd12::/64'].map((to) => `route add ${to} dev ts0 table 52`);
    const rules = ['-4', '-6'].map((family) => `${family} rule add pref 5270 lookup 52`);
    await lab.host(id).ip(`address add 100.64.0.${id}/32 dev ts0`, ...routes, ...rules);
  }
  await createOnBridge(lab, WEB);
  for (const id of [2, 3]) await answers(t, lab.host(id), '10.0.0.10', 'web');
  const web = await lab.move(WEB, 2);
  for (const id of [1, 2, 3]) await answers(t, lab.host(id), '10.0.0.10', 'web');

  await lab.host(1).ip('link set ts2 down', 'link set ts3 down');
  await lab.loseOrigin();
  for (const id of [2, 3]) await answers(t, lab.host(id), '10.0.0.10', 'web');
  await answers(t, web, INTERNET, 'router');
  await pings(t, web, GATEWAY6);
}

async function confined(t: Test): Promise<void> {
  const lab = await CarriedLab.start(t);
  await addNat(lab.host(1), 'ip saddr 10.77.0.10');
  await lab.host(1).must(
    'nft',
    `table inet agent {
      chain input { type filter hook input priority -1; iifname "vm-agent" ct state new drop; }
      chain forward { type filter hook forward priority -1; iifname "vm-agent" ip daddr { 10.0.0.0/8, 192.168.0.0/16 } drop; }
    }`,
  );
  const [agent, ...commands] = routed('agent', 'vm-agent', 10);
  await lab.create(agent, ...commands);
  const guest = await lab.move(agent, 2);
  const isConfined = async () => {
    await answers(t, guest, INTERNET, 'router');
    const closed = [ROUTER, '192.168.1.2', '192.168.1.3', '10.77.0.1'];
    t.same(await Promise.all(closed.map((address) => guest.ask(address, 80))), ['', '', '', '']);
  };
  await isConfined();

  await lab.loseOrigin();
  await isConfined();
  await answers(t, lab.host(2), ROUTER, 'router');
  await answers(t, lab.host(2), '192.168.1.3', 'n3');
  for (const address of ['192.168.1.2', '10.77.0.1']) await answers(t, lab.host(2), address, 'n2');
}

async function behindVpn(t: Test): Promise<void> {
  const lab = await CarriedLab.start(t);
  const provider = await lab.machine('provider');
  await lab.wire('tun', [lab.host(1), 'wg0'], [provider, 'wg0']);
  await provider.ip('address add 10.64.0.1/24 dev wg0', `address add ${INTERNET}/32 dev lo`);
  await lab.host(1).ip('address add 10.64.0.2/24 dev wg0', `route add ${INTERNET} dev wg0`);
  await addBridge(lab, 1, 'iifname "microvm" oifname "wg0"');
  await createOnBridge(lab, WEB);
  const web = await lab.move(WEB, 2);
  await answers(t, web, INTERNET, 'provider');

  await lab.loseOrigin();
  await pings(t, web, GATEWAY);
  await answers(t, lab.host(2), INTERNET, 'router');
  t.same(await Promise.all([INTERNET, ROUTER].map((address) => web.ask(address, 80))), ['', '']);
}

/** Lets a guest send from the router's addresses, and hand all packets to n2's own end of its bridge. */
async function poseAsRouter(guest: Place, host: Place): Promise<void> {
  const [{ master }] = JSON.parse(await host.must('ip', '-json', 'link', 'show', WEB.tap));
  const [{ address: mac }] = JSON.parse(await host.must('ip', '-json', 'link', 'show', master));
  await guest.ip(
    `address replace ${ROUTER}/32 dev lo`,
    'address replace fd01::254/128 dev lo',
    ...['fd01::2', '192.168.1.2', '192.168.1.3'].flatMap((to) => [
      `route replace ${to} dev eth0`,
      `neighbour replace ${to} lladdr ${mac} dev eth0`,
    ]),
  );
}

/** The router answers a question of a host. Before that, the guest sends the same answer. Returns what the host gets. */
async function answersTo(lab: CarriedLab, guest: Place, host: Place, own: string, router: string): Promise<string[]> {
  await send(host, own, router, 'question');
  const lines = await receive(host, Number(own.split(':').at(-1)));
  await send(guest, router, own, 'forged');
  // This answer takes the same tap, so the forged one is through.
  await soon('the guest answers', () => lab.host(2).reaches('10.0.0.10'));
  await send(lab.router, router, own, 'last');
  return await lines();
}

async function withStandIn(t: Test): Promise<void> {
  // So the host's rules also get what only crosses a bridge.
  const lab = await CarriedLab.start(t, { hasNetfilter: true });
  const n2 = lab.host(2);
  const n3 = lab.host(3);
  await addBridge(lab, 1);
  // n2 is the way from n3 to the router.
  await sysctl(n2, 'net.ipv4.conf.all.forwarding=1', 'net.ipv4.conf.default.forwarding=1');
  // The kernel's own filter would catch a part of the forged packets.
  await sysctl(n2, 'net.ipv4.conf.all.rp_filter=0', 'net.ipv4.conf.default.rp_filter=0');
  await n3.ip(`route add ${ROUTER} via 192.168.1.2`);
  await sysctl(n3, 'net.ipv4.conf.all.accept_redirects=0', 'net.ipv4.conf.eth0.accept_redirects=0');
  for (const guest of [WEB, DB]) await createOnBridge(lab, guest);
  const web = await lab.move(WEB, 2);
  const db = await lab.move(DB, 3);
  for (const guest of [web, db]) await answers(t, guest, GATEWAY6, 'n1');

  const forgeAnswers = async (t: Test, port: number) => {
    await poseAsRouter(web, n2);
    t.same(await answersTo(lab, web, n2, `[fd01::2]:${port}`, '[fd01::254]:7'), ['last'], 'into the host');
    t.same(await answersTo(lab, web, n3, `192.168.1.3:${port}`, `${ROUTER}:7`), ['last'], 'through the host');
  };
  await t.test('a guest cannot join the connections of others', (t) => forgeAnswers(t, 5000));

  await lab.loseOrigin();
  await t.test('guests reach their new gateway', async (t) => {
    for (const guest of [web, db]) for (const address of [GATEWAY, GATEWAY6]) await pings(t, guest, address);
    await pings(t, web, `${await linkLocalOf(n2)}%eth0`);
    const lease = await db.run('busybox', 'udhcpc', '-i', 'eth0', '-f', '-q', '-n', '-t', '20', '-s', '/bin/true');
    t.match(lease.stderr, /lease of 10\.0\.0\.11 obtained/);
    await sysctl(db, 'net.ipv6.conf.eth0.accept_dad=1', 'net.ipv6.conf.eth0.dad_transmits=60');
    await db.ip(`address add ${GATEWAY6}/128 dev eth0`);
    const isRefused = async () => (await db.must('ip', 'address', 'show', 'dadfailed')).includes(`${GATEWAY6}/128`);
    t.ok(await soon('the probe is answered', isRefused), 'the gateway defends its address');
    for (const host of [n2, n3]) await answers(t, host, '10.0.0.10', 'web');
  });
  await t.test('a guest cannot join them on a stand-in either', (t) => forgeAnswers(t, 5001));
  await t.test('a stand-in routes only the sources of that bridge, and bridges all', async (t) => {
    await web.ip('address add 198.51.100.7/32 dev lo');
    for (const [place, to, expected] of [
      [lab.router, INTERNET, ['last']],
      [db, '10.0.0.11', ['foreign', 'last']],
    ] as const) {
      await pings(t, web, to);
      const lines = await receive(place, 5002);
      await send(web, '198.51.100.7:5003', `${to}:5002`, 'foreign');
      await send(web, '10.0.0.10:5003', `${to}:5002`, 'last');
      t.same(await lines(), expected);
    }
  });
}

/** The link-local address of a stand-in. */
async function linkLocalOf(host: Place): Promise<string> {
  return /n3-br\d+ .* (fe80:[\w:]+)/.exec(await host.must('ip', '-brief', 'address', 'show'))?.[1] ?? '';
}

async function needs(t: Test): Promise<void> {
  const lab = await CarriedLab.start(t);
  await addBridge(lab, 1);
  await lab.writeTapUp(WEB, `ip link set dev '${WEB.tap}' master microvm\n`);
  await createOnBridge(lab, WEB);

  await t.test('a forward chain that drops by default', async (t) => {
    t.same(await lab.lacks(WEB, 3), []);
    await lab.host(3).must('nft', filterForward());
    t.same(await lab.lacks(WEB, 3), ["drops the packets of the tap vm-web in its firewall's table inet nixos-fw"]);
    await lab.host(3).must('nft', `add rule inet nixos-fw forward-allow ${MODULE_RULE}`);
    t.same(await lab.lacks(WEB, 3), []);
  });

  await t.test("a tap with systemd's DHCP server", async (t) => {
    const [refused, ...refusedCommands] = routed('vt', 'vt-a', 20);
    const [plain, ...commands] = routed('plain', 'vm-a', 21);
    await lab.create(refused, ...refusedCommands);
    await lab.create(plain, ...commands);
    t.same(await lab.lacks(refused, 2), ['cannot get the DHCP server that systemd gives the tap vt-a on n1']);
    t.same(await lab.lacks(plain, 2), []);
  });

  await t.test('link-local subnets are not the same LAN', async (t) => {
    const addLan = (id: number, name: string) =>
      lab
        .host(id)
        .ip(
          `link add ${name} up type bridge`,
          `link add nic up master ${name} type veth peer name far`,
          `address add 169.254.${id}.9/16 dev ${name}`,
        );
    await addLan(1, 'br-dmz');
    await addLan(2, 'br-iot');
    await addLan(3, 'br-dmz');
    const guest = { name: 'dmz', tap: 'vm-dmz', mac: '02:00:00:00:02:01', addresses: [], network: [] };
    await lab.create(guest, 'link set vm-dmz master br-dmz');
    t.match((await lab.lacks(guest, 2)).join(), /^has no bridge like .*br-dmz/);
    t.same(await lab.lacks(guest, 3), []);
  });

  await t.test('tap-up finds its bridge', async (t) => {
    const tapUp = () => lab.host(2).run('ip', 'link', 'set', 'dev', WEB.tap, 'master', 'microvm');
    t.not((await lab.host(2).run('ip', 'link', 'show', 'microvm')).code, 0);
    const web = await lab.move(WEB, 2);
    t.has(await tapUp(), { code: 0 });
    t.match(await lab.host(2).must('ip', 'link', 'show', 'microvm'), /^\d+: n3-br\d+:.*altname microvm/s);
    await answers(t, web, GATEWAY, 'n1');
  });
}

await inOwnNetwork(t, import.meta.url, async (t) => {
  const trial = (name: string, body: (t: Test) => Promise<void>) => t.test(name, { timeout: 300_000 }, body);
  await trial("with br_netfilter, on a host that has the gateway's address too", withTwin);
  await trial("hosts that route the guest's subnet into a VPN still reach it", withSubnetRoutes);
  await trial('a stand-in keeps a confined guest from the LAN and from itself', confined);
  await trial('a stand-in gives no way out to a guest whose NAT led into a VPN', behindVpn);
  await trial('a stand-in, and the sources of guests', withStandIn);
  await trial('what other hosts need', needs);
});
