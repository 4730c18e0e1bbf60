import type { HostLink } from '@n3x/core/ports/needs';
import t from 'tap';
import { barriersIn, natIn as natWith } from './host-firewall.ts';

const CARD: HostLink = { name: 'eno1', kind: 'uplink', isUp: true, isExit: true, mtu: 1500, addresses: [] };
const natIn = (ruleset: string, ...links: HostLink[]) => natWith(ruleset, [CARD, ...links]);

const table = (name: string, ...chains: string[]) => `table ${name} {\n${chains.join('\n')}\n}\n`;
const chain = (name: string, ...rules: string[]) =>
  `\tchain ${name} {\n${rules.map((one) => `\t\t${one}\n`).join('')}\t}`;

t.test('it finds the sources of NAT in each usual form', async (t) => {
  for (const [what, ruleset, nat] of [
    [
      'interfaces',
      table('ip nixos-nat', chain('post', 'iifname { "br0", "vm-*" } oifname "eno1" masquerade')),
      ['br0', 'vm-*'],
    ],
    [
      'subnets',
      table('ip nat', chain('post', 'ip saddr 10.0.0.0/24 oifname "eno1" snat to 192.0.2.1')),
      ['10.0.0.0/24'],
    ],
    [
      'iptables',
      table(
        'ip nat',
        chain('nixos-nat-pre', 'iifname "br0" counter meta mark set 0x1'),
        chain('nixos-nat-post', 'oifname "eno1" meta mark 0x00000001 counter masquerade'),
      ),
      ['br0'],
    ],
    [
      'networkd',
      table(
        'ip io.systemd.nat',
        '\tset masq_saddr {\n\t\ttype ipv4_addr\n\t\tflags interval\n\t\telements = { 10.1.0.0/24,\n 10.2.0.0/24 }\n\t}',
        chain('postrouting', 'ip saddr @masq_saddr masquerade'),
      ),
      ['10.1.0.0/24', '10.2.0.0/24'],
    ],
    ['everything', table('inet nat', chain('post', 'oifname "eno1" masquerade')), ['*']],
    [
      "Docker's",
      table('ip nat', chain('POSTROUTING', 'ip saddr 172.17.0.0/16 oifname != "docker0" masquerade')),
      ['172.17.0.0/16'],
    ],
    ['a port forward', table('ip nat', chain('post', 'ct status dnat masquerade', 'ip daddr 10.0.0.2 masquerade')), []],
    ["n3x's own", table('inet n3x', chain('out', 'masquerade')), []],
  ] as const)
    t.same(natIn(ruleset), { nat, filters: false }, what);
});

t.test('only a firewall for routed packets counts as a filter', async (t) => {
  const hook = (name: string) =>
    table('inet fw', chain(name, `type filter hook ${name} priority filter; policy drop;`));
  t.equal(natIn(hook('forward')).filters, true);
  t.equal(natIn(hook('input')).filters, false);
  const jumping = (name: string) =>
    table(
      'ip filter',
      chain('FORWARD', 'type filter hook forward priority filter; policy accept;', `counter jump ${name}`),
      chain(name, 'ip daddr 192.168.0.0/16 drop'),
    );
  t.same(
    ['sandbox', 'DOCKER-USER', 'DOCKER-ISOLATION-STAGE-1', 'ts-forward'].map((name) => natIn(jumping(name)).filters),
    [true, true, false, false],
  );
});

t.test('NAT into a VPN counts as none', async (t) => {
  const vpn: HostLink = { ...CARD, name: 'wg0', isTunnel: true };
  const sources = (rule: string, ...links: HostLink[]) =>
    natIn(table('ip nat', chain('pre', 'iifname "br1" meta mark set 0x1'), chain('post', rule)), ...links).nat;
  t.same(sources('iifname "br0" oifname "wg0" masquerade', vpn), []);
  t.same(sources('iifname "br0" oifname "wg0" masquerade'), [], 'also while it is down');
  t.same(sources('iifname "br0" oifname "ppp0" masquerade'), ['br0'], 'a line that is down is no VPN');
  t.same(sources('oifname "wg0" meta mark 0x1 masquerade', vpn), []);
  const marking = chain('pre', 'iifname "br0" meta mark set 0x1');
  t.same(natIn(table('ip nat', marking, chain('ts-postrouting', 'meta mark 0x40000 masquerade'))).nat, []);
  t.same(sources('iifname "br0" masquerade', vpn), [], 'a rule of routing may send the guests there');
  t.same(sources('iifname "br0" masquerade', { ...vpn, isExit: undefined as never }), ['br0']);
  t.same(sources('iifname "br0" oifname { "wg0", "en*" } masquerade', vpn), ['br0']);
});

t.test('a table that drops forwarded packets by default is a barrier', async (t) => {
  const dropping = (name: string, ...rules: string[]) =>
    table(name, chain('FORWARD', 'type filter hook forward priority filter; policy drop;', ...rules));
  const docker = dropping('ip filter', 'iifname "docker0" accept');
  t.same(barriersIn(docker, false), [{ table: 'ip filter', links: ['docker0'], judgesBridges: false }]);
  const forward = chain('FORWARD', 'type filter hook forward priority filter; policy drop;', 'jump DOCKER-USER');
  const nixos = table(
    'ip filter',
    chain('nixos-fw', 'iifname "n3-br*" accept'),
    forward,
    chain('DOCKER-USER', 'iifname "a"'),
  );
  t.same(barriersIn(nixos, false)[0]?.links, ['a'], 'a rule for the input opens nothing');
  const judges = (ruleset: string, hasNetfilter: boolean) =>
    barriersIn(ruleset, hasNetfilter).map(({ judgesBridges }) => judgesBridges);
  t.same(judges(docker, true), [true]);
  t.same(judges(dropping('bridge fw'), false), [true]);
  t.same(judges(dropping('ip filter', 'xt match "physdev" accept'), true), [false]);
  t.same(judges(dropping('ip6 filter') + dropping('bridge n3x') + table('ip filter', chain('FORWARD')), true), []);
});
