/** The firewall between guests, with the real kernel: the compliance suite, and the ways around rules that must stay shut. */
import { join } from 'node:path';
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';
import t from 'tap';
import { LAN, networksCompliance } from '../../compliance/networks/suite.ts';
import { until } from '../../e2e/until.ts';
import { inOwnNetwork, TestHost } from './test-host.ts';

const UDP = [process.execPath, join(import.meta.dirname, 'udp.mjs')];
const soon = async (what: string, holds: () => Promise<boolean> | boolean) =>
  void (await until(what, 60_000, async () => await holds()));

await inOwnNetwork(t, import.meta.url, async (t) => {
  const host = await TestHost.start(1);
  const other = await TestHost.start(2);
  t.teardown(() => Promise.all([host.stop(), other.stop()]));
  const a = await host.guest(2, ['10.7.0.2', 'fd42::2'], '10.7.0.1');
  const b = await host.guest(3, ['10.7.0.3', 'fd42::3'], '10.7.0.1');
  for (const port of [80, 81]) await b.serve(port, 'b');

  await networksCompliance(t, {
    guests: [a.link, b.link],
    keep: (networks) => host.keep(networks),
    has: (names) => host.has(Object.fromEntries(names.map((name) => [name, '']))),
    connects: async (port) => (await a.ask('10.7.0.3', port)) === 'b',
    lose: (what) =>
      what === 'links' ? host.must('ip', 'link', 'delete', 'n3-br42') : host.must('nft', 'flush', 'ruleset'),
    until: soon,
  });

  const made = async () => /made_\w+/.exec(await host.must('nft', 'list', 'chains'))?.[0];
  const keep = async (changes: Partial<HostNetwork>, ports: HostNetworks['ports'] = []) => {
    const before = await made();
    const lan = {
      ...LAN,
      subnets: [...LAN.subnets, 'fd42::/64'],
      gateways: [...LAN.gateways, 'fd42::1/64'],
      guests: [a.link, b.link],
      ...changes,
    };
    host.keep({
      networks: [lan],
      local: host.address,
      peers: [],
      ports,
      names: [{ name: 'b.lan', addresses: ['10.7.0.3'] }],
    });
    await soon('the host has new tables', async () => (await made()) !== before);
    await host.has({ lan: '' });
  };
  const atA = a.start(...UDP, '5000');
  const atB = b.start(...UDP, '53');
  await Promise.all([a.listens(5000), b.listens(53)]);

  await t.test('a rule lets answers return, and nothing else', async (t) => {
    const allowed = [{ from: a.link.addresses, to: b.link.addresses, ports: undefined }];
    await keep({ allowed });
    const unasked = b.start(...UDP, '54', '10.7.0.2', '5000', 'unasked');
    const client = a.start(...UDP, '5001', '10.7.0.3', '53', 'question');
    await b.listens(54);
    await soon('the answer arrives', () => client.output().includes('answer to question'));
    for (const address of b.link.addresses) await soon(`a reaches ${address}`, () => a.reaches(address));
    for (const address of a.link.addresses) t.notOk(await b.reaches(address));
    t.equal(atA.output(), '');
    for (const one of [unasked, client]) one.end();
    await keep({ allowed: [] });
    t.match(
      await host.must('nft', 'list', 'set', 'bridge', 'n3x', 'asked_ipv4'),
      '10.7.0.2 . 10.7.0.3 . 5001 . 53',
      'new tables still expect answers',
    );
  });

  await t.test('the gateway is no way around the rules', async (t) => {
    await a.must('ip', 'route', 'add', '10.7.0.3/32', 'via', '10.7.0.1');
    t.equal(await a.ask('10.7.0.3', 80), '');
    for (const address of ['10.7.0.1', 'fd42::1', other.address])
      await soon(`a reaches ${address}`, () => a.reaches(address));
    await a.must('ip', 'route', 'delete', '10.7.0.3/32');
  });

  await t.test('a guest cannot send to the VXLANs of other hosts', async (t) => {
    const vxlan = other.start(...UDP, '7421');
    const usual = other.start(...UDP, '7422');
    await other.listens(7421);
    const first = a.start(...UDP, '6001', other.address, '7421', 'x');
    await a.listens(6001);
    const second = a.start(...UDP, '6002', other.address, '7422', 'x');
    await soon('other ports work', () => usual.output().length > 6);
    t.equal(vxlan.output(), '');
    for (const one of [vxlan, usual, first, second]) one.end();
  });

  await t.test('a client that sent before the guest had its port gets through', async (t) => {
    const client = other.start(...UDP, '5002', host.address, '53', 'early');
    await soon('the host knows the flow', async () => (await host.must('conntrack', '-L')).includes('sport=5002'));
    await keep({}, [{ protocol: 'udp', hostPort: 53, address: '10.7.0.3', guestPort: 53 }]);
    await soon('the answer arrives', () => client.output().includes('answer to early'));
    client.end();
    t.match(atB.output(), 'early');
    await soon('guests still ask their host for names', async () =>
      (await a.run('busybox', 'nslookup', 'b.lan.n3x.internal', '10.7.0.1')).stdout.includes('10.7.0.3'),
    );
  });

  await t.test('a running guest cannot take the port of a program of its host', async (t) => {
    const end = await host.serve(22, 'the host');
    await keep({}, [{ protocol: 'tcp', hostPort: 22, address: '10.7.0.3', guestPort: 80 }]);
    await soon('the host says so', () => /port 22\/tcp is not forwarded to VM vm3/.test(host.facts.firewall ?? ''));
    t.equal(await other.ask(host.address, 22), 'the host');
    end();
    await soon('it gets the port afterwards', async () => (await other.ask(host.address, 22)) === 'b');
  });

  await t.test('a flow that began without the tables gets its NAT', async (t) => {
    other.start(...UDP, '5514');
    host.process.kill('SIGSTOP');
    await host.must(
      'nft',
      'flush ruleset; table ip own { chain in { type filter hook input priority 0; ct state new accept; }; }',
    );
    const client = a.start(...UDP, '5003', other.address, '5514', 'log');
    await soon('the host knows the flow', async () => (await host.must('conntrack', '-L')).includes('sport=5003'));
    host.process.kill('SIGCONT');
    await t.resolves(soon('the answer arrives', () => client.output().includes('answer to log')));
  });

  await t.test('guests keep their network when another link of the host overlaps it', async (t) => {
    await host.must('sh', '-ec', 'ip link add docker up type bridge; ip address add 10.7.200.1/16 dev docker');
    await host.has({ lan: /overlaps 10.7.200.1\/16 of docker/ });
    t.equal(await a.ask('10.7.0.3', 80), 'b');
  });
});
