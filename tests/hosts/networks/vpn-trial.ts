/**
 * Three hosts on the internet, joined by a VPN. n1 and n3 also share a LAN. The paths are found, chosen and set up by
 * n3xd's own code. With `N3X_WIREGUARD=yes` the VPN is WireGuard, and otherwise a second switch.
 */
import { generateKeyPairSync } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Exec, exec } from '@n3x/agent/base/exec';
import { describeRoutes } from '@n3x/agent/drivers/network/kernel-routes';
import { PathFinder } from '@n3x/agent/drivers/network/path-finder';
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { keptPaths } from '@n3x/core/host/networks/paths';
import { SampleCluster, sampleFacts } from '@n3x/core/machine/sample';
import type { HostPaths } from '@n3x/core/model/host/paths';
import { networkSpecSchema } from '@n3x/core/model/network/network';
import type { Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { Place, switched, type TestGuest, TestHost } from './test-host.ts';

const IS_WIREGUARD = process.env['N3X_WIREGUARD'] === 'yes';
const PATIENCE_MS = IS_WIREGUARD ? 1_200_000 : 90_000;
const BYTES = 100_000_000;
const WIREGUARD_PORT = 51_820;
const GATEWAY = '192.0.2.254';
const IDS = [1, 2, 3];

const soon = (what: string, holds: () => Promise<boolean> | boolean) =>
  until(what, PATIENCE_MS, async () => await holds());

/** The hosts, their guests, and the cluster's state. */
class Sites {
  readonly cluster = new SampleCluster();
  readonly hosts: TestHost[] = [];
  readonly guests: TestGuest[] = [];
  /** The last part of each host's address on the VPN. */
  readonly vpnNumbers = [1, 2, 3];

  host(id: number): TestHost {
    const host = this.hosts[id - 1];
    if (host === undefined) throw new Error(`there is no host ${id}`);
    return host;
  }

  guest(id: number): TestGuest {
    const guest = this.guests[id - 1];
    if (guest === undefined) throw new Error(`there is no guest ${id}`);
    return guest;
  }

  exec(id: number): Exec {
    return (argv, options) => exec(['nsenter', '--net', '--target', this.host(id).pid, ...argv], options);
  }

  async start(): Promise<void> {
    await switched('address', 'add', `${GATEWAY}/24`, 'dev', 'switch');
    for (const id of IDS) {
      this.hosts.push(await TestHost.start(id, 10_000));
      await this.host(id).ip(`route add default via ${GATEWAY}`);
      await this.host(id).serve(7420, 'n3xd');
      if (id > 1) this.cluster.join(`n${id}`);
    }
    this.cluster.members(IDS);
    await this.host(1).ip(`link add lan0 type veth peer name lan0 netns ${this.host(3).pid}`);
    for (const id of [1, 3]) await this.host(id).ip(`address add 192.168.1.${id}/24 dev lan0`, 'link set lan0 up');
    await (IS_WIREGUARD ? this.#addWireGuard() : this.#addSwitch());
    for (const id of IDS) await this.host(id).ip(`address add 10.44.0.${id}/24 dev wg0`, 'link set wg0 mtu 1420 up');
  }

  async #addWireGuard(): Promise<void> {
    const keys = IDS.map(() => generateKeyPairSync('x25519').privateKey.export({ format: 'jwk' }));
    const key = (id: number, part: 'd' | 'x') =>
      Buffer.from(keys[id - 1]?.[part] ?? '', 'base64url').toString('base64');
    for (const id of IDS) {
      const peers = IDS.filter((peer) => peer !== id).flatMap((peer) => [
        '[Peer]',
        `PublicKey = ${key(peer, 'x')}`,
        `Endpoint = 192.0.2.${peer}:${WIREGUARD_PORT}`,
        `AllowedIPs = 10.44.0.${peer}, 10.44.0.${peer + 10}`,
      ]);
      const file = join(this.host(id).directory, 'wg0.conf');
      const lines = ['[Interface]', `PrivateKey = ${key(id, 'd')}`, `ListenPort = ${WIREGUARD_PORT}`, ...peers];
      await writeFile(file, `${lines.join('\n')}\n`);
      await this.host(id).ip('link add wg0 type wireguard');
      await this.host(id).must('wg', 'setconf', 'wg0', file);
    }
  }

  async #addSwitch(): Promise<void> {
    await switched('link', 'add', 'vpn', 'up', 'type', 'bridge');
    for (const id of IDS) {
      const pair = `link add vpn${id} up master vpn type veth peer name wg0 netns ${this.host(id).pid}`;
      await switched(...pair.split(' '));
    }
  }

  /** Each host reports its paths. The cluster's connections take the LAN, or else the public addresses. */
  async report({ isVpnUp = true } = {}): Promise<void> {
    const multiaddr = (address: string) => `/ip4/${address}/tcp/7420`;
    const addressesOf = (id: number) =>
      [`192.0.2.${id}`, isVpnUp ? `10.44.0.${this.vpnNumbers[id - 1]}` : [], id === 2 ? [] : `192.168.1.${id}`]
        .flat()
        .map(multiaddr);
    for (const id of IDS) {
      let found: HostPaths | undefined;
      await new PathFinder({
        exec: this.exec(id),
        journal: { log: (_level, event, fields) => process.stderr.write(`${event} ${JSON.stringify(fields)}\n`) },
        chosenLink: null,
        ownAddresses: () => addressesOf(id),
        connected: () =>
          IDS.filter((peer) => peer !== id).map((peer) => ({
            id: peer,
            addresses: addressesOf(peer),
            remotes: [multiaddr(id === 2 || peer === 2 ? `192.0.2.${peer}` : `192.168.1.${peer}`)],
          })),
        answers: async (address, port) =>
          (await this.host(id).run('busybox', 'nc', '-w', '30', address, String(port), '-e', 'true')).code === 0,
        onFound: (paths) => (found = paths),
      }).update();
      const { state } = this.cluster;
      const host = state.host(id);
      if (host === undefined || found === undefined) throw new Error(`host ${id} has found nothing`);
      const facts = sampleFacts(keptPaths(state, host, found));
      this.cluster.apply({
        type: 'hostReport',
        hostId: id,
        addresses: addressesOf(id),
        settings: host.settings,
        facts,
      });
    }
  }

  /** Creates a closed network with a guest on each host. */
  async addGuests(): Promise<void> {
    const { cluster } = this;
    const spec = networkSpecSchema.parse({
      ipv4: { subnet: '10.7.0.0/24' },
      ipv6: { subnet: 'fd07::/64' },
      link: { vxlan: 42 },
      rules: [{ from: {}, to: {}, ports: [{ protocol: 'tcp', first: 80, last: 89 }] }],
    });
    cluster.apply({ type: 'networkCreate', name: 'lan', spec });
    const { createdIndex = 0 } = cluster.state.table('network').get('lan') ?? {};
    cluster.apply({ type: 'networkHosts', name: 'lan', createdIndex });
    for (const id of IDS) {
      cluster.create(`vm${id}`, { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
      cluster.assign(`vm${id}`, id);
      const [network] = hostNetworks(cluster.state, id).networks;
      const [link] = network?.guests ?? [];
      if (link === undefined) throw new Error(`host ${id} has no guest`);
      this.guests.push(await this.host(id).guestOn(link, '10.7.0.1'));
      await this.guest(id).ip(`link set eth0 mtu ${network?.mtu}`);
      await this.guest(id).serve(80, `vm${id}`);
    }
  }

  /** Gives the drivers the state, and waits until each has set its bridge and its VXLAN up. */
  async keep(): Promise<void> {
    for (const id of IDS) this.host(id).keep(hostNetworks(this.cluster.state, id));
    for (const id of IDS) {
      const { peers, networks } = hostNetworks(this.cluster.state, id);
      await this.host(id).has({ lan: '' }, PATIENCE_MS);
      await soon(`host ${id} has its peers and its MTU`, async () => {
        const bridge = await this.host(id).must('ip', 'link', 'show', 'n3-br42');
        return (await this.targets(id)).join() === peers.join() && bridge.includes(` mtu ${networks[0]?.mtu} `);
      });
    }
  }

  /** The addresses to which a host's VXLAN sends, learned ones included. */
  async targets(id: number): Promise<string[]> {
    const entries = await this.host(id).must('bridge', 'fdb', 'show', 'dev', 'n3-up42');
    return [...new Set(entries.match(/(?<= dst )\S+/g))].sort();
  }

  reaches(from: number, to: number): Promise<unknown> {
    const [address = ''] = this.guest(to).link.addresses;
    return soon(`vm${from} reaches vm${to}`, async () => (await this.guest(from).ask(address, 80)) === `vm${to}`);
  }

  /** The bytes that vm1 gets from vm2, over IPv4 and over IPv6. */
  async transfer(): Promise<number[]> {
    const counts = [];
    for (const address of this.guest(2).link.addresses) {
      const server = this.guest(2).start(
        'busybox',
        'nc',
        '-l',
        '-p',
        '81',
        '-e',
        '/usr/bin/head',
        '-c',
        `${BYTES}`,
        '/dev/zero',
      );
      await this.guest(2).listens(81);
      const argv = ['busybox', 'nc', address, '81', '-e', 'sh', '-c', '/usr/bin/wc -c >&2'];
      const inGuest = ['nsenter', '--net', '--target', this.guest(1).pid, ...argv] as const;
      counts.push(Number((await exec(inGuest, { timeoutMs: PATIENCE_MS })).stderr));
      server.end();
    }
    return counts;
  }
}

/** Runs the trial in a network of its own. */
export async function vpnTrial(t: Test): Promise<void> {
  const sites = new Sites();
  const step = (name: string, body: (t: Test) => Promise<void>) => t.test(name, { timeout: 3 * PATIENCE_MS }, body);
  // It sees all that crosses the internet.
  const observer = await Place.behind('observer');
  t.teardown(async () => {
    observer.end();
    for (const host of sites.hosts) await host.stop();
  });
  await switched('link', 'set', 'observer', 'master', 'switch');
  await switched('link', 'set', 'switch', 'type', 'bridge', 'ageing_time', '0');
  await sites.start();
  // A host whose VPN is down refuses WireGuard's handshakes. Such an ICMP error quotes the handshake's headers.
  const refusal = `icmp[icmptype] = icmp-unreach and icmp[17] = 17 and icmp[30:2] = ${WIREGUARD_PORT}`;
  const filter = `ip and not igmp and not udp port ${WIREGUARD_PORT} and not tcp port 7420 and not (${refusal})`;
  const capture = observer.start(
    'tcpdump',
    '-Z',
    'root',
    '-i',
    'eth0',
    '-n',
    '-l',
    '--immediate-mode',
    '-s',
    '128',
    filter,
  );
  /** The captured packets up to now. A ping of a new length marks that moment, and shows that the capture works. */
  let pings = 0;
  const captured = async () => {
    pings += 1;
    await soon('the capture has a ping', async () => {
      await sites.host(1).reaches('192.0.2.2', '-s', String(100 + pings));
      return capture.output().includes(`length ${108 + pings}`);
    });
    const isMark = (line: string) => /IP 192\.0\.2\.[12] > 192\.0\.2\.[12]: ICMP echo/.test(line);
    return capture
      .output()
      .split('\n')
      .filter((line) => line !== '' && !isMark(line));
  };
  await captured();

  await step('guests take the LAN where there is one, and else the VPN', async (t) => {
    await sites.report();
    await sites.addGuests();
    await sites.keep();
    for (const from of IDS) for (const to of IDS) if (from < to) await sites.reaches(from, to);
    t.same(await sites.targets(1), ['10.44.0.2', '192.168.1.3']);
    t.same(await sites.targets(2), ['10.44.0.1', '10.44.0.3']);
    t.match(sites.cluster.state.vm('vm1')?.allocation.addresses, [{ mtu: 1370 }]);
  });

  await step('at an MTU of 1420, 100 MB arrive', async (t) => {
    t.same(await sites.transfer(), [BYTES, BYTES]);
    t.same(await captured(), []);
  });

  await step('at an MTU of 1280 too, although the guests keep theirs', async (t) => {
    for (const host of sites.hosts) await host.ip('link set wg0 mtu 1280');
    await sites.report();
    await sites.keep();
    t.same(await sites.transfer(), [BYTES, BYTES]);
    // IPv6 needs packets of 1280 bytes. The rules let a guest ping only hosts.
    const [, hostAddress = ''] = hostNetworks(sites.cluster.state, 1).networks[0]?.own ?? [];
    await soon('a whole packet of IPv6 arrives', async () => {
      const ping = ['ping', '-c', '1', '-W', '5', '-M', 'do', '-s', '1232', hostAddress.split('/')[0] ?? ''];
      return (await sites.guest(2).run(...ping)).code === 0;
    });
    t.same(await captured(), []);
  });

  await step('nothing takes the default route while the VPN is down', async (t) => {
    const tryAll = async () => {
      t.equal(await sites.guest(1).ask(sites.guest(2).link.addresses[0] ?? '', 80), '');
      t.equal(await sites.host(1).ask('10.44.0.2', 7800), '', 'the port of a mirror');
      t.same(await captured(), []);
    };
    for (const host of sites.hosts) await host.ip('link set wg0 down');
    await tryAll();
    await sites.report({ isVpnUp: false });
    await sites.keep();
    await tryAll();
    await sites.reaches(1, 3);
    for (const host of sites.hosts) await host.ip('link set wg0 up');
    await sites.reaches(1, 2);
  });

  await step('learned entries follow a new address', async (t) => {
    await sites.host(2).ip('address flush dev wg0', 'address add 10.44.0.12/24 dev wg0');
    sites.vpnNumbers[1] = 12;
    await sites.report();
    await sites.keep();
    t.same(await sites.targets(1), ['10.44.0.12', '192.168.1.3']);
    await sites.reaches(1, 2);
    t.same(await captured(), []);
  });

  await step('a host names the subnets that it routes, in all tables', async (t) => {
    await sites.host(2).ip('route add 172.30.0.0/16 dev wg0 table 52', 'route add 0.0.0.0/1 dev wg0 table 52');
    const { subnets, paths } = await describeRoutes(sites.exec(2), '10.44.0.12', ['10.44.0.1']);
    t.same(subnets.flatMap(({ subnet, link }) => (subnet.includes(':') ? [] : `${subnet} ${link}`)).sort(), [
      '10.44.0.0/24 wg0',
      '172.30.0.0/16 wg0',
      '192.0.2.0/24 eth0',
    ]);
    t.same(paths, [{ address: '10.44.0.1', link: 'wg0', mtu: 1280 }]);
  });
}
