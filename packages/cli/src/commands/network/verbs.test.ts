import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { EPOCH_MS, makeNetwork, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const USERS = {
  users: [{ vm: 'web', addresses: ['10.0.0.11', 'fd00::2'] }],
  releasedAddresses: [{ address: '10.0.0.10', vm: 'old', releasedAtMs: EPOCH_MS, held: true }],
};

t.test('networks are listed and shown', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('listNetworks', () => ({ items: [makeNetwork()], index: 12, stale: false }));
  api.on('getNetwork', () => ({ ...makeNetwork(), ...USERS }));
  const socket = ['--socket', api.socket];
  const table = await runCli(['network', 'list', ...socket]);
  t.match(
    table.stdout,
    /^NAME +SUBNET +USED +HELD +FREE +HOLD +AGE\nlan +10\.0\.0\.0\/24, fd00::\/64 +1 +1 +243, many +10m +\d+d\n$/,
  );
  const wide = await runCli(['network', 'list', '-o', 'wide', ...socket]);
  t.match(wide.stdout, /GATEWAY +DNS +EXCLUDED\n.* 10\.0\.0\.1 +9\.9\.9\.9 +10\.0\.0\.2-10\.0\.0\.9\n$/);
  t.equal((await runCli(['network', 'list', '-q', ...socket])).stdout, 'lan\n');
  t.match(JSON.parse((await runCli(['network', 'list', '-o', 'json', ...socket])).stdout), { items: [{ held: 1 }] });
  const shown = await runCli(['network', 'show', 'lan', ...socket]);
  t.match(shown.stdout, /IPv4 gateway: +10\.0\.0\.1\n(.|\n)*In use: +1, 1 held, 243, many free/);
  t.match(
    shown.stdout,
    /Used by:\n.*\nweb +10\.0\.0\.11, fd00::2\n(.|\n)*Released:\n.*\n10\.0\.0\.10 +old +\d+d ago +yes/,
  );
  const stale = await runCli(['network', 'show', 'lan', '--stale', '-o', 'yaml', ...socket]);
  t.match(stale.stdout, /name: lan\n/);
  t.equal((await runCli(['network', 'show', 'wan', '--stale', ...socket])).code, 3);
});

t.test('a network is made, changed and deleted', async (t) => {
  const api = await ApiDouble.start(t);
  const change = { network: makeNetwork(), changed: true, index: 12 };
  api.on('createNetwork', () => change);
  api.on('setNetwork', () => change);
  api.on('deleteNetwork', () => ({ changed: true, index: 13 }));
  const run = (line: string) => runCli(['network', ...line.split(' '), '--socket', api.socket]);
  const flags = '--gateway 10.0.0.1 --gateway fd00::1 --exclude 10.0.0.8/30 --dns 9.9.9.9 --hold 1h';
  t.equal((await run(`create lan --ipv4 10.0.0.0/24 --ipv6 FD00::/64 ${flags}`)).stdout, 'network lan: created\n');
  t.same(api.seen('createNetwork')[0]?.body, {
    name: 'lan',
    spec: {
      ipv4: { subnet: '10.0.0.0/24', gateway: '10.0.0.1', exclude: ['10.0.0.8-10.0.0.11'] },
      ipv6: { subnet: 'fd00::/64', gateway: 'fd00::1' },
      dns: ['9.9.9.9'],
      holdSeconds: 3600,
    },
  });
  t.equal((await run('set lan --hold 0 --dns none --gateway none --exclude 10.0.0.9')).stdout, 'network lan: set\n');
  t.same(api.seen('setNetwork')[0]?.body, { holdSeconds: 0, dns: [], gateways: null, exclude: ['10.0.0.9'] });
  await run('create iot --bridge br0 --vlan 20 --dhcp external');
  await run('create up --bridge br0 --trunk untagged,20,30-31');
  t.has(
    api
      .seen('createNetwork')
      .slice(1)
      .map(({ body }) => body),
    [{ spec: { link: { bridge: 'br0', vlan: 20 } } }, { spec: { link: { trunk: [20, 30, 31], untagged: true } } }],
  );
  await run('set up --vlan none --trunk 40');
  t.same(api.seen('setNetwork')[1]?.body, { vlan: null, trunk: [40], untagged: false });
  t.equal((await run('delete lan')).stdout, 'network lan: deleted\n');
  api.on('deleteNetwork', () => {
    throw apiError(ERROR_CODES.refused, 'network lan is in use by 1 interface of VMs: delete those first');
  });
  const refused = await run('delete lan');
  t.match(refused, { stdout: '', stderr: /network lan is in use by 1 interface/ });
  t.not(refused.code, 0);
  for (const [line, message] of [
    ['create home --dhcp external', /--dhcp external needs --bridge/],
    ['create home --bridge br0 --ipv4 10.0.0.0/24', /--ipv4 cannot go with --bridge/],
    ['create home --bridge n3-br1', /--bridge: .* reserved for n3x/],
    ['create home --bridge br0 --allow to=outside:moon', /--allow: outside is internet/],
    ['create home --bridge br0 --allow to=outside:any,to=vm:web', /--allow: a rule leads to VMs or outside/],
    ['create lan', /network create needs a subnet: give --ipv4, --ipv6 or both/],
    ['create lan --ipv4 10.0.0.1/24', /--ipv4: an address within a subnet: write 10\.0\.0\.0\/24/],
    ['create lan --ipv4 fd00::/64', /--ipv4: fd00::\/64 is not an IPv4 subnet/],
    ['create lan --ipv4 10.0.0.0/24 --gateway 10.0.1.1', /--gateway: gateway 10\.0\.1\.1 is not in 10\.0\.0\.0\/24/],
    ['create lan --ipv4 10.0.0.0/24 --gateway fd00::1', /--gateway: fd00::1 needs --ipv6/],
    ['create lan --ipv4 10.0.0.0/24 --gateway 10.0.0.1 --gateway 10.0.0.2', /--gateway: .*10\.0\.0\.1 and 10\.0\.0\.2/],
    ['create lan --ipv4 10.0.0.0/24 --exclude x', /--exclude: "x" is not an address or FIRST-LAST/],
    ['create lan --ipv4 10.0.0.0/24 --dns x', /--dns: not an IP address/],
    ['create lan --ipv4 10.0.0.0/24 --hold soon', /--hold: "soon" is not a duration/],
    ['create lan --ipv4 10.0.0.0/24 --hold 31d', /--hold: /],
    ['set lan', /nothing to set: give --gateway, --dns, --exclude, --allow, --hold, --mtu, --vlan or --trunk/],
    ['create iot --bridge br0 --vlan 1', /--vlan: VLAN 1 stands for the untagged network of the bridge: leave/],
    ['create iot --bridge br0 --vlan 4095', /--vlan: /],
    ['create up --trunk 20', /--trunk needs --bridge/],
    ['create up --bridge br0 --trunk 20,x', /--trunk: "x" is not a VLAN, FIRST-LAST or untagged/],
    ['create up --bridge br0 --trunk 30-20', /--trunk: /],
    ['create up --bridge br0 --trunk 2-4094', /--trunk: name 1 to 64 tagged VLANs, not 4093/],
    ['create up --bridge br0 --trunk 1,20', /--trunk: VLAN 1 stands for .*: write untagged instead/],
    ['create up --bridge br0 --vlan 20 --trunk 20', /--trunk: VLAN 20 cannot be tagged and untagged/],
    ['create up --bridge br0 --vlan 10 --trunk untagged,20', /--trunk: untagged frames belong to VLAN 10/],
    ['create up --bridge br0 --trunk 20 --allow to=outside:any', /--allow: a trunk has no rules/],
    ['set lan --dns none --dns 9.9.9.9', /--dns: /],
    ['set lan --gateway x', /--gateway: not an IP address/],
  ] as const) {
    const wrong = await run(line);
    t.equal(wrong.code, 2, line);
    t.match(wrong.stderr, message);
  }
});

t.test('a VM is put on a network, and shows its addresses', async (t) => {
  const api = await ApiDouble.start(t);
  const addresses = [
    {
      position: 0,
      network: 'lan',
      ipv4: { address: '10.0.0.5', prefix: 24 },
      ipv6: { address: 'fd00::5', prefix: 64 },
    },
  ];
  const spec = { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan', routed: true }] } };
  const allocation = { cid: 3, macs: ['02:6e:00:00:00:00'], interfaceNames: ['n3x0x0'], hostPorts: [], addresses };
  const vm = makeVm({ spec, allocation });
  api.on('createVm', () => ({ vm, changed: true, index: 9 }));
  api.on('getVm', () => vm);
  api.on('listVms', () => ({ items: [vm], index: 9, stale: false }));
  const socket = ['--socket', api.socket];
  const net = ['--net', 'tap,network=lan,address=10.0.0.5,address=fd00::5,routed', '--net', 'bridge:br0,network=lan'];
  t.equal((await runCli(['vm', 'create', 'web', ...net, ...socket])).code, 0);
  t.match(api.seen('createVm')[0]?.body, {
    spec: {
      source: {
        kind: 'inline',
        interfaces: [
          { type: 'tap', network: 'lan', ipv4: '10.0.0.5', ipv6: 'fd00::5', routed: true },
          { type: 'bridge', bridge: 'br0', network: 'lan' },
        ],
      },
    },
  });
  await runCli(['vm', 'create', 'web', '--flake', 'github:me/vms', '--network', 'lan,address=10.0.0.5', ...socket]);
  t.match(api.seen('createVm')[1]?.body, { spec: { source: { networks: [{ network: 'lan', ipv4: '10.0.0.5' }] } } });
  const wide = await runCli(['vm', 'list', '-o', 'wide', ...socket]);
  t.match(wide.stdout, /ADDRESSES.*\n.*10\.0\.0\.5, fd00::5/);
  const shown = await runCli(['vm', 'show', 'web', ...socket]);
  t.match(shown.stdout, /Interface 0: +tap routed n3x0x0 02:6e:00:00:00:00 on lan with 10\.0\.0\.5, fd00::5\n/);
  for (const [line, message] of [
    ['--net user,network=lan', /^n3xctl: --net: /],
    ['--net tap,routed', /--net: a routed tap needs a network/],
    ['--net tap,address=10.0.0.5', /--net: 10\.0\.0\.5 needs a network/],
    ['--net tap,network=lan,address=x', /--net: "x" is not an IP address/],
    ['--net tap,network=lan,address=10.0.0.5,address=10.0.0.6', /--net: .*IPv4/],
    ['--net tap,pool=lan', /^n3xctl: --net: "pool=lan"/],
    ['--net bridge:br0,network=lan,routed', /^n3xctl: --net: .*routed/],
    ['--net tap --network lan', /^n3xctl: --network .*--flake/],
    ['--flake github:me/vms --network lan,routed', /--network: "lan,routed" is not NAME\[,address=IP\]/],
  ] as const) {
    const wrong = await runCli(['vm', 'create', 'web', ...line.split(' '), ...socket]);
    t.equal(wrong.code, 2, line);
    t.match(wrong.stderr, message);
  }
});

t.test('a gateway on a VLAN is a router', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('createNetwork', () => ({ network: makeNetwork(), changed: true, index: 12 }));
  const run = (flags: string) =>
    runCli(`network create lan --ipv4 10.0.0.0/24 ${flags} --socket ${api.socket}`.split(' '));
  for (const flags of ['--vlan 20', '--vlan 20 --gateway external', '--vlan 20 --gateway 10.0.0.254']) await run(flags);
  for (const flags of ['--vlan 4095', '--vlan 20 --vxlan auto', '--vxlan auto --gateway external']) {
    t.match(await run(flags), { code: 2, stderr: /^n3xctl: [^\n]*--vlan[^\n]*\n$/ }, flags);
  }
  const ipv4 = { subnet: '10.0.0.0/24' };
  const link = { vlan: 20, gateway: 'external' };
  const specs = [
    { ipv4, link: { vlan: 20 } },
    { ipv4, link },
    { ipv4: { ...ipv4, gateway: '10.0.0.254' }, link },
  ];
  t.same(
    api.seen('createNetwork').map(({ body }) => body),
    specs.map((spec) => ({ name: 'lan', spec: { ...spec, holdSeconds: 600 } })),
  );
});
