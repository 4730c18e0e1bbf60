import { sampleFacts } from '@n3x/core/machine/sample';
import t from 'tap';
import { call, serve, TestCluster } from './test-cluster.ts';

const LAN = { name: 'lan', spec: { ipv4: { subnet: '10.0.0.0/29', gateway: '10.0.0.1' }, dns: ['9.9.9.9'] } };

function vm(name: string, network: string) {
  const source = { kind: 'inline', interfaces: [{ type: 'tap', network }] };
  return { name, spec: { source }, power: 'stopped' };
}

t.test('a network is made, seen, used, changed and deleted', async (t) => {
  const { socket } = await serve(t);
  t.match(await call(socket, 'POST', '/v1/networks', LAN), {
    status: 201,
    json: { changed: true, network: { name: 'lan', uses: 0, held: 0, free: { ipv4: 5 }, spec: { holdSeconds: 600 } } },
  });
  t.match(await call(socket, 'POST', '/v1/networks', LAN), { status: 200, json: { changed: false } });
  t.match((await call(socket, 'POST', '/v1/vms', vm('web', 'lan'))).json, {
    vm: { allocation: { addresses: [{ position: 0, network: 'lan', ipv4: { address: '10.0.0.2', prefix: 29 } }] } },
  });
  t.match((await call(socket, 'GET', '/v1/networks')).json, {
    items: [{ kind: 'network', name: 'lan', uses: 1, free: { ipv4: 4 } }],
    stale: false,
  });
  t.match((await call(socket, 'GET', '/v1/networks/lan')).json, {
    users: [{ vm: 'web', addresses: ['10.0.0.2'] }],
    releasedAddresses: { length: 0 },
  });
  t.match(await call(socket, 'DELETE', '/v1/networks/lan'), {
    status: 422,
    json: { error: { code: 'N3X_REFUSED', message: /network lan is in use by 1 interface of VMs/ } },
  });
  await call(socket, 'DELETE', '/v1/vms/web');
  t.match((await call(socket, 'GET', '/v1/networks/lan')).json, {
    uses: 0,
    held: 1,
    free: { ipv4: 4 },
    users: { length: 0 },
    releasedAddresses: [{ address: '10.0.0.2', vm: 'web', held: true }],
  });
  t.match(await call(socket, 'POST', '/v1/networks/lan/settings', { holdSeconds: 0 }), {
    status: 200,
    json: { changed: true, network: { held: 0, spec: { holdSeconds: 0 } } },
  });
  t.match(await call(socket, 'DELETE', '/v1/networks/lan'), { status: 200, json: { changed: true } });
  t.match((await call(socket, 'GET', '/v1/networks')).json, { items: { length: 0 } });
});

t.test('a name that does not exist is answered with the nearest', async (t) => {
  const { socket } = await serve(t);
  await call(socket, 'POST', '/v1/networks', LAN);
  const near = { status: 404, json: { error: { code: 'N3X_NOT_FOUND', message: /did you mean lan\?/ } } };
  t.match(await call(socket, 'GET', '/v1/networks/lna'), near);
  t.match(await call(socket, 'DELETE', '/v1/networks/lna'), near);
  t.match(await call(socket, 'POST', '/v1/networks/lna/settings', { holdSeconds: 1 }), near);
  t.match(await call(socket, 'POST', '/v1/vms', vm('web', 'lna')), near);
});

t.test('what is no network, and what is no address', async (t) => {
  const { socket } = await serve(t);
  const invalid = async (spec: unknown, message: RegExp) =>
    t.match(await call(socket, 'POST', '/v1/networks', { name: 'lan', spec }), {
      status: 400,
      json: { error: { code: 'N3X_INVALID', message } },
    });
  await invalid({}, /a network needs an IPv4 subnet, an IPv6 subnet or both/);
  await invalid({ ipv4: { subnet: '10.0.0.9/24' } }, /an address within a subnet: write 10\.0\.0\.0\/24/);
  await invalid({ ipv4: { subnet: '10.0.0.0/24' }, dns: ['x'] }, /not an IP address/);
  const source = { kind: 'inline', interfaces: [{ type: 'tap', ipv4: '10.0.0.9' }] };
  t.match(await call(socket, 'POST', '/v1/vms', { name: 'web', spec: { source } }), {
    status: 400,
    json: { error: { message: /10\.0\.0\.9 needs a network/ } },
  });
});

t.test('a host says which others it reaches over a network', async (t) => {
  const cluster = TestCluster.of(3);
  const { socket, host } = await serve(t, { cluster });
  const check = (network: string) => call(socket, 'GET', `/v1/hosts/n1/networks/${network}/check`);
  await call(socket, 'POST', '/v1/networks', LAN);
  t.match(await check('lan'), { status: 422, json: { error: { code: 'N3X_REFUSED', message: /without --vxlan/ } } });
  t.match(await check('lna'), { status: 404, json: { error: { message: /did you mean lan/ } } });
  const spec = { ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 'auto' } };
  const made = await call(socket, 'POST', '/v1/networks', { name: 'far', spec });
  const noAddress = /no address on the network yet/;
  t.match((await check('far')).json, { host: 'n1', items: [{ to: 'n2', problem: noAddress }, { to: 'n3' }] });
  const { createdIndex } = (made.json as { network: { createdIndex: number } }).network;
  cluster.apply({ type: 'networkHosts', name: 'far', createdIndex });
  const [, two, three] = cluster.state?.table('network').get('far')?.hosts ?? [];
  host.packets.set(two?.ipv4 ?? '', 9_000).set(three?.ipv4 ?? '', 1_300);
  t.match((await check('far')).json, {
    items: [
      { to: 'n2', bytes: 1430, problem: '' },
      {
        to: 'n3',
        bytes: 1300,
        problem:
          /^only packets of up to 1300 bytes arrive, and VMs send up to 1430: .*`n3xctl network set far --mtu 1300`/,
      },
    ],
  });
  host.packets.clear();
  t.match((await check('far')).json, {
    items: [{ bytes: 0, problem: /^no packet arrives: allow UDP port 7421/ }, Object],
  });
});

t.test('packets must fit through the host, and other machines on a VLAN are judged', async (t) => {
  const cluster = TestCluster.of(1);
  const { socket, host } = await serve(t, { cluster });
  const settings = cluster.state?.host(1)?.settings;
  if (settings === undefined) throw new Error('there is no host');
  const facts = sampleFacts({ trunk: { name: 'eth0', state: 'up', mtu: 1500, vlans: [] } });
  cluster.apply({ type: 'hostReport', hostId: 1, addresses: ['/ip4/192.0.2.1/tcp/7420'], settings, facts });
  const ipv4 = { subnet: '10.7.0.0/24', exclude: ['10.7.0.200'] };
  const create = (link: object) => call(socket, 'POST', '/v1/networks', { name: 'lan', spec: { ipv4, link } });
  t.match(await create({ vxlan: 'auto', mtu: 1451 }), { status: 422, json: { error: { message: /Use --mtu 1450/ } } });
  const routed = { name: 'far', spec: { ipv4: { subnet: '172.30.5.0/24' }, link: { vxlan: 'auto' } } };
  t.match(await call(socket, 'POST', '/v1/networks', routed), {
    status: 422,
    json: { error: { message: /host n1 routes 172\.30\.0\.0\/16 through wg0.*Choose another subnet$/ } },
  });
  await call(socket, 'POST', '/v1/networks', { ...routed, spec: { ...routed.spec, ipv4: { subnet: '10.9.0.0/24' } } });
  const setMtu = (mtu: number) => call(socket, 'POST', '/v1/networks/far/settings', { mtu });
  t.match(await setMtu(1451), { status: 422, json: { error: { message: /Use --mtu 1450/ } } });
  t.match(await setMtu(1450), { status: 200, json: { network: { mtu: 1450 } } });
  t.match(await create({ vlan: 20, gateway: 'external' }), { status: 201 });
  host.neighbours = {
    silentRouter: '10.7.0.1',
    duplicates: [{ address: '10.7.0.5', mac: '02:00:00:00:00:09', vm: 'web' }],
    offers: ['10.7.0.199', '10.7.0.200'].map((address) => ({ server: '10.7.0.9', address })),
  };
  t.match((await call(socket, 'GET', '/v1/hosts/n1/networks/lan/check')).json, {
    problems: [
      /of VM web: .* --exclude 10.7.0.200 --exclude 10.7.0.5`/,
      /gateway 10.7.0.1 does not answer/,
      /offers 10.7.0.199, which n3x may give/,
    ],
    notes: [/offers 10.7.0.200, which n3x gives to no VM/],
  });
});
