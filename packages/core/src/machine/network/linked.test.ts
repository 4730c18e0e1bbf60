/** Networks whose guests n3x connects between hosts. */
import t from 'tap';
import { type NetworkSpec, networkSpecSchema, vxlanOf } from '../../model/network/network.ts';
import type { Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { checkInvariants } from '../invariants.ts';
import { SampleCluster } from '../sample.ts';

class Lab extends SampleCluster {
  override apply(command: Command): CommandResult {
    const result = super.apply(command);
    t.same(checkInvariants(this.state), []);
    return result;
  }

  network(name: string, spec: Partial<NetworkSpec> = {}): CommandResult {
    const whole = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/28' }, link: { vxlan: 'auto' }, ...spec });
    return this.apply({ type: 'networkCreate', name, spec: whole });
  }

  /** Gives the hosts their addresses. */
  hosts(name: string): CommandResult {
    return this.apply({ type: 'networkHosts', name, createdIndex: this.found(name)?.createdIndex ?? 1 });
  }

  found(name: string) {
    return this.state.table('network').get(name);
  }

  tap(name: string, choice: { network: string; ipv4?: string } = { network: 'lan' }): CommandResult {
    return this.create(name, { source: { kind: 'inline', interfaces: [{ type: 'tap', ...choice }] } });
  }
}

function refusal(result: CommandResult): string {
  return result.ok ? 'it took effect' : `${result.error.code}: ${result.error.message}`;
}

t.test('the hosts are the gateway, unless another address is given', (t) => {
  const lab = new Lab();
  t.match(lab.network('lan', { ipv6: { subnet: 'fd07::/64' } }), { ok: true, changed: true });
  t.match(lab.found('lan')?.spec, { ipv4: { gateway: '10.7.0.1' }, ipv6: { gateway: 'fd07::1' } });
  t.match(lab.network('lan', { ipv6: { subnet: 'fd07::/64' } }), { ok: true, changed: false });
  lab.network('other', { ipv4: { subnet: '10.8.0.0/28', gateway: '10.8.0.14' } });
  t.equal(lab.found('other')?.spec.ipv4?.gateway, '10.8.0.14');
  t.end();
});

t.test('no network takes the addresses of hosts', (t) => {
  const lab = new Lab();
  const [host] = lab.state.hosts();
  if (host?.facts === undefined) throw new Error('it has reported');
  const { id, settings, facts } = host;
  lab.apply({ type: 'hostReport', hostId: id, addresses: ['/ip4/10.7.0.9/tcp/7420'], settings, facts });
  t.match(refusal(lab.network('lan')), /host n1 has the address 10\.7\.0\.9, and would lose its own network/);
  for (const subnet of ['127.0.0.0/24', '169.254.0.0/16', '224.0.0.0/24']) {
    t.match(refusal(lab.network('lan', { ipv4: { subnet } })), /is reserved for other purposes/);
  }
  const bare = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/28' } });
  t.match(
    lab.apply({ type: 'networkCreate', name: 'lan', spec: bare }),
    { ok: true },
    'the LAN itself, through a bridge',
  );
  t.end();
});

t.test('no two networks have the same VXLAN', (t) => {
  const lab = new Lab();
  lab.network('lan');
  const vxlan = vxlanOf(
    lab.found('lan') ?? { spec: networkSpecSchema.parse({ ipv4: { subnet: '10.0.0.0/24' } }), createdIndex: 1 },
  );
  const twin = lab.network('twin', { ipv4: { subnet: '10.8.0.0/28' }, link: { vxlan: vxlan ?? 0 } });
  t.match(
    refusal(twin),
    /^N3X_CONFLICT: network twin cannot be created: network lan has VXLAN \d+\. Choose another, or auto/,
  );
  t.end();
});

t.test('every host has an address, which no VM gets, and which is free after the host', (t) => {
  const lab = new Lab();
  lab.join('n2');
  lab.network('lan');
  t.match(lab.hosts('lan'), { changed: true });
  t.match(lab.hosts('lan'), { changed: false });
  t.match(lab.found('lan')?.hosts, [{ ipv4: '10.7.0.2' }, { ipv4: '10.7.0.3' }]);
  lab.tap('a');
  t.equal(lab.state.vm('a')?.allocation.addresses?.[0]?.ipv4?.address, '10.7.0.4');
  t.match(refusal(lab.tap('b', { network: 'lan', ipv4: '10.7.0.3' })), /a host has it\. Ask for another/);
  const gateway = lab.apply({ type: 'networkSet', name: 'lan', changes: { gateways: ['10.7.0.3'] } });
  t.match(refusal(gateway), /network lan: a host has the address 10\.7\.0\.3/);
  const voters = [...lab.state.hosts()].map(({ id }) => id);
  lab.members(voters);
  t.match(lab.apply({ type: 'hostRemove', name: 'n2', force: true }), { ok: true });
  lab.members(voters.slice(0, 1));
  lab.apply({ type: 'hostRemoved', hostId: voters[1] ?? 0 });
  t.match(lab.hosts('lan'), { changed: true });
  lab.tap('c');
  t.equal(lab.state.vm('c')?.allocation.addresses?.[0]?.ipv4?.address, '10.7.0.3');
  t.end();
});

t.test('a gateway that guests know goes to nobody else', (t) => {
  const lab = new Lab();
  lab.network('lan');
  lab.tap('a');
  t.match(lab.apply({ type: 'networkSet', name: 'lan', changes: { gateways: ['10.7.0.14'] } }), { changed: true });
  lab.tap('b');
  t.match(lab.state.vm('b')?.allocation.addresses, [{ ipv4: { address: '10.7.0.3', gateway: '10.7.0.14' } }]);
  t.end();
});

t.test('a full network has no address for a new host, and works for the others', (t) => {
  const lab = new Lab();
  lab.network('lan', { ipv4: { subnet: '10.7.0.0/30' } });
  lab.join('n2');
  t.match(lab.hosts('lan'), { changed: true });
  t.match(lab.hosts('lan'), { changed: false });
  t.same(
    lab.found('lan')?.hosts?.map(({ ipv4 }) => ipv4),
    ['10.7.0.2', undefined],
  );
  t.end();
});

t.test('a guest knows the size of packets and its name server, and its tap has a special name', (t) => {
  const lab = new Lab();
  lab.network('lan');
  lab.network('jumbo', { ipv4: { subnet: '10.8.0.0/28' }, link: { vxlan: 'auto', mtu: 8950 }, dns: ['9.9.9.9'] });
  lab.tap('a');
  lab.tap('b', { network: 'jumbo' });
  t.match(lab.state.vm('a')?.allocation, { addresses: [{ mtu: 1430, dns: ['10.7.0.1'] }], interfaceNames: [/^n3-t/] });
  t.match(lab.state.vm('b')?.allocation, { addresses: [{ mtu: 8950, dns: ['9.9.9.9'] }] });
  t.end();
});

t.test('a host on a full network gets an address once there is one, but never a former gateway', async (t) => {
  const lab = new Lab();
  lab.network('lan', { ipv4: { subnet: '10.7.0.0/28', exclude: ['10.7.0.3-10.7.0.14'] } });
  lab.tap('web');
  lab.hosts('lan');
  t.same(lab.found('lan')?.hosts, [{ id: 1 }]);
  t.match(lab.hosts('lan'), { changed: false });
  lab.apply({ type: 'networkSet', name: 'lan', changes: { gateways: ['10.7.0.14'] } });
  lab.apply({ type: 'networkSet', name: 'lan', changes: { exclude: [] } });
  lab.hosts('lan');
  t.same(lab.found('lan')?.hosts, [{ id: 1, ipv4: '10.7.0.3' }]);
});
