import t from 'tap';
import type { AllocatedAddress } from '../model/network/vm-address.ts';
import { type Allocation, inlineSourceSchema } from '../model/vm/vm.ts';
import { networkFiles, routeCommands } from './network.ts';

type Interfaces = readonly Record<string, unknown>[];

function network(interfaces: Interfaces, addresses?: AllocatedAddress[]) {
  const source = inlineSourceSchema.parse({ kind: 'inline', interfaces });
  const allocation: Allocation = {
    cid: 42,
    macs: interfaces.map((_, index) => `02:00:00:00:00:0${index}`),
    interfaceNames: interfaces.map((_, index) => `n3x42x${index}`),
    hostPorts: [],
    ...(addresses === undefined ? {} : { addresses }),
  };
  const files = networkFiles(source, allocation);
  const unit = (position: number) => files[`systemd/network/10-n3x-${position}.network.d/n3x.conf`]?.join(' ');
  return { files, unit, commands: routeCommands(source, allocation) };
}

const IPV4 = { address: '10.0.0.5', prefix: 24, gateway: '10.0.0.1' };
const IPV6 = { address: 'fd00::5', prefix: 64, gateway: 'fd00::1' };

t.test('a guest on no network is left as it is', async (t) => {
  const { files, commands } = network([{ type: 'user' }, { type: 'tap' }]);
  t.same([files, commands], [{}, []]);
});

t.test('an interface has its addresses, its gateways and its name servers, by its MAC', async (t) => {
  const interfaces = [{ type: 'user' }, { type: 'bridge', bridge: 'br0', network: 'lan' }];
  const addresses = [{ position: 1, network: 'lan', ipv4: IPV4, ipv6: IPV6, dns: ['9.9.9.9'], mtu: 1450 }];
  const { files, unit, commands } = network(interfaces, addresses);
  t.same(Object.keys(files), ['systemd/network/10-n3x-1.network', 'systemd/network/10-n3x-1.network.d/n3x.conf']);
  t.equal(
    unit(1),
    '[Match] MACAddress=02:00:00:00:00:01 [Link] MTUBytes=1450 ' +
      '[Network] Address=10.0.0.5/24 Address=fd00::5/64 DNS=9.9.9.9 Domains=lan.n3x.internal ' +
      '[Route] Destination=0.0.0.0/0 Gateway=10.0.0.1 [Route] Destination=::/0 Gateway=fd00::1',
  );
  t.same(commands, []);
});

t.test('only one interface leads to everywhere', async (t) => {
  const interfaces = [
    { type: 'tap', network: 'a' },
    { type: 'macvtap', link: 'eth0', network: 'b' },
  ];
  const { unit } = network(interfaces, [
    { position: 0, network: 'a', ipv4: IPV4 },
    { position: 1, network: 'b', ipv4: { ...IPV4, address: '10.1.0.5', gateway: '10.1.0.1' }, ipv6: IPV6 },
  ]);
  t.match(unit(0), /Address=10.0.0.5\/24 \[Route\] Destination=0.0.0.0\/0 Gateway=10.0.0.1$/);
  t.match(unit(1), /Address=10.1.0.5\/24 Address=fd00::5\/64 \[Route\] Destination=::\/0 Gateway=fd00::1$/);
});

t.test('a routed tap has no subnet, and its host is next to it', async (t) => {
  const { unit, commands } = network(
    [{ type: 'tap', network: 'lan', routed: true }],
    [{ position: 0, network: 'lan', ipv4: IPV4, ipv6: IPV6 }],
  );
  t.equal(
    unit(0),
    '[Match] MACAddress=02:00:00:00:00:00 [Network] Address=10.0.0.5/32 Address=fd00::5/128 ' +
      '[Route] Destination=169.254.0.1/32 Scope=link ' +
      '[Route] Destination=0.0.0.0/0 Gateway=169.254.0.1 GatewayOnLink=true ' +
      '[Route] Destination=::/0 Gateway=fe80::1 GatewayOnLink=true',
  );
  t.same(commands, [
    '$ip link set dev n3x42x0 up',
    'echo 1 >/proc/sys/net/ipv4/conf/n3x42x0/forwarding',
    '$ip -4 address replace 169.254.0.1/32 dev n3x42x0 scope link',
    '$ip -4 route replace 10.0.0.5/32 dev n3x42x0',
    'echo 1 >/proc/sys/net/ipv6/conf/n3x42x0/forwarding',
    '$ip -6 address replace fe80::1/64 dev n3x42x0 nodad',
    '$ip -6 route replace fd00::5/128 dev n3x42x0',
  ]);
});
