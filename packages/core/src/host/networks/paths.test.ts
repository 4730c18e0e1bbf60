import * as fc from 'fast-check';
import t from 'tap';
import { assert } from '../../base/assert.ts';
import { MirrorLab } from '../../machine/mirror/test-cluster.ts';
import { sampleFacts } from '../../machine/sample.ts';
import type { Host } from '../../model/host/host.ts';
import { type HostPaths, PATH_KINDS, type ReportedPath } from '../../model/host/paths.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import { hostNetworks } from './host-networks.ts';
import { keptPaths, pathsFrom, peerAddress } from './paths.ts';

type Kind = ReportedPath['kind'];

const PREFIXES = { routed: '192.0.2.', tunnel: '10.44.0.', lan: '192.168.1.' } as const;
const LINKS = { routed: 'eth0', tunnel: 'wg0', lan: 'eth1' } as const;

/** Three hosts. Each has a public address, one on a VPN, and one on a LAN. */
class Sites extends MirrorLab {
  tunnelMtu = 1420;

  host(id: number): Host {
    const host = this.state.host(id);
    assert(host !== undefined, 'the host is there');
    return host;
  }

  /** The host reports that it talks with these hosts on these kinds of paths. */
  talks(id: number, kinds: Record<number, Kind>, more: Partial<HostPaths> = {}): void {
    const end = (kind: Kind) => ({
      link: LINKS[kind],
      source: PREFIXES[kind] + id,
      mtu: kind === 'tunnel' ? this.tunnelMtu : 1500,
    });
    const peers = Object.entries(kinds).map(([peer, kind]) => ({
      ...end(kind),
      kind,
      hostId: Number(peer),
      address: PREFIXES[kind] + peer,
    }));
    const host = this.host(id);
    const facts = sampleFacts(keptPaths(this.state, host, { peers, tunnels: [end('tunnel')], ...more }));
    const addresses = Object.values(PREFIXES).map((prefix) => `/ip4/${prefix}${id}/tcp/7420`);
    this.apply({ type: 'hostReport', hostId: id, addresses, settings: host.settings, facts });
  }

  /** n2 is at another site. */
  twoSites(): this {
    this.talks(1, { 2: 'tunnel', 3: 'lan' });
    this.talks(2, { 1: 'tunnel', 3: 'tunnel' });
    this.talks(3, { 1: 'lan', 2: 'tunnel' });
    return this;
  }

  address(from: number, to: number): string | undefined {
    return peerAddress(this.state, this.host(from), this.host(to));
  }

  addNetwork(): void {
    const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 42 } });
    this.apply({ type: 'networkCreate', name: 'lan', spec });
  }
}

t.test('each pair of hosts has its own path', (t) => {
  const sites = new Sites().twoSites();
  t.equal(hostNetworks(sites.state, 1).tunnelPeers, undefined, 'there is no traffic to keep in the VPN');
  sites.addNetwork();
  t.has(hostNetworks(sites.state, 1), {
    peers: ['10.44.0.2', '192.168.1.3'],
    hasManySources: true,
    pathMtu: 1420,
    tunnelPeers: [{ address: '10.44.0.2', link: 'wg0' }],
  });
  const { local, hasManySources } = hostNetworks(sites.state, 2);
  t.same([local, hasManySources], ['10.44.0.2', undefined]);
  t.end();
});

t.test('only a LAN or network.cluster takes two hosts off their VPN', (t) => {
  const sites = new Sites().twoSites();
  const both = (kind: Kind, more?: Partial<HostPaths>) => {
    sites.talks(1, { 2: kind }, more);
    sites.talks(2, { 1: kind }, more);
    return sites.address(1, 2);
  };
  t.equal(both('routed', { tunnels: [] }), '10.44.0.2');
  t.equal(both('lan'), '192.168.1.2');
  t.equal(both('tunnel'), '10.44.0.2');
  t.equal(both('routed', { chosenLink: 'eth0' }), '192.0.2.2');
  t.end();
});

t.test('hosts that have not talked do not try their public addresses', (t) => {
  const sites = new Sites();
  t.equal(sites.address(1, 2), '192.0.2.2', 'unless nobody has a VPN');
  sites.talks(1, {});
  t.equal(sites.address(1, 2), undefined, 'a new host');
  sites.talks(2, { 1: 'tunnel' });
  sites.talks(3, { 1: 'lan' });
  t.same([sites.address(2, 3), sites.address(3, 2)], ['10.44.0.3', '10.44.0.2'], 'two agents');
  t.end();
});

t.test(
  'after any reports, both ends agree, and none that has seen only the VPN or the internet leaves the VPN',
  async (t) => {
    const id = fc.constantFrom(1, 2, 3);
    const reports = fc.array(fc.tuple(id, id, fc.constantFrom(...PATH_KINDS)), { maxLength: 8 });
    const holds = (all: [number, number, Kind][]) => {
      const sites = new Sites();
      for (const [by, about, kind] of all) if (by !== about) sites.talks(by, { [about]: kind });
      const there = pathsFrom(sites.state, sites.host(1))(sites.host(2));
      const back = pathsFrom(sites.state, sites.host(2))(sites.host(1));
      const kinds = all.flatMap(([by, about, kind]) => (by + about === 3 ? kind : []));
      const isKept =
        !kinds.includes('tunnel') ||
        kinds.includes('lan') ||
        [there, back].every((path) => path === undefined || path.tunnel === 'wg0');
      return isKept && there?.address === back?.source && there?.source === back?.address;
    };
    await fc.assert(fc.property(reports, holds));
    t.pass();
  },
);

t.test('a mirror takes the path to its peer, and waits for it', (t) => {
  const sites = new Sites();
  sites.paired();
  sites.talks(1, {});
  t.match(sites.steps(1), { actions: { length: 0 }, commands: [{ problem: /no path to the peer yet/ }] });
  sites.twoSites();
  for (const id of [1, 2])
    t.match(sites.steps(id), {
      actions: { length: 0 },
      commands: [{ type: 'mirrorReport', address: `10.44.0.${id}` }],
    });
  t.same(hostNetworks(sites.state, 1).tunnelPeers, [{ address: '10.44.0.2', link: 'wg0' }]);
  t.end();
});

t.test('the MTU follows the narrowest path, and reaches a VM with its next build', (t) => {
  const sites = new Sites();
  sites.addNetwork();
  sites.create('web', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  const mtus = () => {
    const [{ mtu, portMtu } = {}] = hostNetworks(sites.state, 1).networks;
    return [mtu, portMtu, sites.state.vm('web')?.allocation.addresses?.[0]?.mtu];
  };
  const update = (changes: object, rebuild: boolean) => {
    const spec = sites.state.vm('web')?.spec;
    assert(spec !== undefined, 'the VM is there');
    t.ok(sites.apply({ type: 'vmUpdate', name: 'web', spec: { ...spec, ...changes }, rebuild }).ok);
  };
  sites.twoSites();
  update({ labels: { role: 'web' } }, false);
  t.same(mtus(), [1370, 1430, 1430]);
  update({}, true);
  t.same(mtus(), [1370, 1430, 1370]);
  sites.tunnelMtu = 1280;
  sites.twoSites();
  t.same(mtus(), [1280, 1430, 1370], 'IPv6 needs that much');
  for (const mtu of [8950, 1300]) sites.apply({ type: 'networkSet', name: 'lan', changes: { mtu } });
  t.same(mtus(), [1300, 8950, 1370], 'a guest may still send the larger packets');
  sites.apply({ type: 'networkSet', name: 'lan', changes: { mtu: null } });
  t.same(mtus(), [1280, 8950, 1370]);
  t.end();
});

t.test('a port of the virtual IP leads through the VPN', (t) => {
  const sites = new Sites().twoSites();
  t.ok(sites.apply({ type: 'clusterSet', settings: { address: '192.168.1.100' } }).ok);
  const forwards = [{ clusterPort: 8080, guestPort: 80 }];
  sites.create('web', { source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } });
  sites.assign('web', 2);
  const { name, uid, epoch } = sites.which('web');
  const vm = sites.state.vm('web');
  assert(vm !== undefined, 'the VM is there');
  const status = { ...vm.status, phase: 'running', pid: 7 } as const;
  sites.apply({ type: 'vmReport', hostId: 2, reports: [{ name, uid, epoch, status }] });
  for (const id of [1, 2])
    t.match(hostNetworks(sites.state, id).clusterPorts, [{ targets: [{ address: '10.44.0.2' }] }]);
  t.end();
});

t.test('one pair that talks over IPv6 does not cut off a host without it', (t) => {
  const sites = new Sites().twoSites();
  for (const id of [1, 2]) {
    const { addresses, settings } = sites.host(id);
    const source = `2001:db8::${id}`;
    const path = { kind: 'routed', link: 'eth0', mtu: 1500, hostId: 3 - id, source, address: `2001:db8::${3 - id}` };
    const facts = sampleFacts({ paths: { peers: [path as ReportedPath], tunnels: [] } });
    sites.apply({
      type: 'hostReport',
      hostId: id,
      addresses: [...addresses, `/ip6/${source}/tcp/7420`],
      settings,
      facts,
    });
  }
  t.same([sites.address(1, 3), sites.address(3, 1)], ['192.168.1.3', '192.168.1.1']);
  t.end();
});
