import t from 'tap';
import { announcedAddresses } from './announce.ts';
import { defaultRoutes, type MachineAddress, transientAddresses } from './machine-network.ts';

const DEFAULT = ['/ip4/0.0.0.0/tcp/7420'];
const BOTH = [...DEFAULT, '/ip6/::/tcp/7420'];

/** A machine with addresses by interface, `lo` first, as the kernel lists them. */
function machine(interfaces: Record<string, readonly string[]>, defaultRoute = 'none') {
  const addresses = Object.entries({ lo: ['127.0.0.1', '::1'], ...interfaces }).flatMap(([name, list]) =>
    list.map((text): MachineAddress => {
      const [address = '', passing] = text.split(' ');
      const family = address.includes(':') ? 6 : 4;
      return { address, family, interface: name, loopback: name === 'lo', passing: passing !== undefined };
    }),
  );
  return { addresses, defaultRoutes: new Set([defaultRoute]) };
}

t.test('the default configuration announces what others can reach, and not 127.0.0.1', async (t) => {
  const one = machine({ eth0: ['192.0.2.7', '2001:db8::7', 'fe80::7'] });
  t.strictSame(announcedAddresses(null, DEFAULT, one), ['/ip4/192.0.2.7/tcp/7420']);
  t.strictSame(announcedAddresses(null, ['/ip6/::/tcp/7420'], one), ['/ip6/2001:db8::7/tcp/7420']);
  t.strictSame(announcedAddresses(null, BOTH, one), ['/ip4/192.0.2.7/tcp/7420', '/ip6/2001:db8::7/tcp/7420']);
});

t.test(
  'the interface of the default route comes first, bridges to guests and containers last, taps of n3x never',
  async (t) => {
    const interfaces = {
      docker0: ['172.17.0.1'],
      n3x1x0: ['10.77.0.1'],
      'br-0123456789ab': ['172.18.0.1'],
      storage: ['10.0.0.7'],
      br0: ['192.0.2.7'],
    };
    t.strictSame(
      announcedAddresses(null, DEFAULT, machine(interfaces, 'br0')),
      ['192.0.2.7', '10.0.0.7', '172.17.0.1', '172.18.0.1'].map((ip) => `/ip4/${ip}/tcp/7420`),
    );
  },
);

t.test('the addresses of WireGuard and Tailscale follow the public one', async (t) => {
  const interfaces = { tailscale0: ['100.64.0.7'], wg0: ['10.44.0.7'], eth0: ['203.0.113.7'] };
  t.strictSame(
    announcedAddresses(null, DEFAULT, machine(interfaces, 'eth0')),
    ['203.0.113.7', '100.64.0.7', '10.44.0.7'].map((ip) => `/ip4/${ip}/tcp/7420`),
  );
});

t.test('loopback and link-local addresses stand in only where there is nothing better', async (t) => {
  t.strictSame(announcedAddresses(null, DEFAULT, machine({})), ['/ip4/127.0.0.1/tcp/7420']);
  t.strictSame(announcedAddresses(null, ['/ip4/127.0.0.1/tcp/5'], machine({ eth0: ['192.0.2.7'] })), [
    '/ip4/127.0.0.1/tcp/5',
  ]);
  const cable = machine({ eth0: ['169.254.3.4', 'fe80::7'] });
  t.strictSame(announcedAddresses(null, BOTH, cable), ['/ip4/169.254.3.4/tcp/7420']);
  t.strictSame(announcedAddresses(null, ['/ip4/127.0.0.1/tcp/5', '/ip4/192.0.2.7/tcp/5'], machine({})), [
    '/ip4/192.0.2.7/tcp/5',
  ]);
});

t.test('addresses of IPv6 that pass are left out, and there are at most 16', async (t) => {
  const privacy = machine({ eth0: ['2001:db8::1 passing', '2001:db8::7'] });
  t.strictSame(announcedAddresses(null, ['/ip6/::/tcp/1'], privacy), ['/ip6/2001:db8::7/tcp/1']);
  const many = machine({ eth0: Array.from({ length: 40 }, (_, n) => `192.0.2.${n + 1}`) });
  t.equal(announcedAddresses(null, DEFAULT, many).length, 16);
});

t.test('what is configured is announced as it is', async (t) => {
  const own = ['/dns4/n1.example.org/tcp/7420', '/ip4/127.0.0.1/tcp/9'];
  t.strictSame(announcedAddresses(own, DEFAULT, machine({ eth0: ['192.0.2.7'] })), own);
});

t.test('the tables of the kernel are read', async (t) => {
  const ipv4 = `Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0
eth1\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0
`;
  const none = '0'.repeat(32);
  const ipv6 = `${none} 00 ${none} 00 fd000000000000000000000000000001 00000400 00000001 00000000 00000003     eth2
${none} 00 ${none} 00 ${none} ffffffff 00000001 00000000 00200200       lo
fd000000000000000000000000000000 40 ${none} 00 ${none} 00000100 00000001 00000000 00000001     eth3
`;
  t.strictSame([...defaultRoutes(ipv4, ipv6)], ['eth0', 'eth2']);
  const addresses = `20010db8000000000000000000000007 02 40 00 80     eth0
20010db8000000000000000000000008 02 40 00 01     eth0
20010db8000000000000000000000009 02 40 00 20     eth0
`;
  t.strictSame([...transientAddresses(addresses)], ['2001:db8::8', '2001:db8::9']);
});
