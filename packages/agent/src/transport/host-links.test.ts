import t from 'tap';
import { lanExits } from './announce.ts';
import { addressFinder, clusterNetwork, storageFinder } from './host-links.ts';
import type { MachineNetwork } from './machine-network.ts';

const LINKS = { lo: ['127.0.0.1'], a: ['10.0.10.1'], b: ['fe80::1', 'fd20::1', '10.0.20.1'], c: ['192.0.2.1'] };

function machine(links: Record<string, readonly string[]> = LINKS): MachineNetwork {
  const addresses = Object.entries(links).flatMap(([name, list]) =>
    list.map((address) => {
      const family = address.includes(':') ? 6 : 4;
      return { address, family, interface: name, loopback: name === 'lo', passing: false } as const;
    }),
  );
  return { addresses, defaultRoutes: new Set(['c']) };
}

/** The announced IP addresses at the second look, and the warnings of both looks. */
function announced(cluster: string | null, storage: string | null, network = machine()) {
  const warnings: unknown[] = [];
  const find = addressFinder(
    { listen: { announce: null }, network: { cluster, storage } },
    { addresses: () => ['/ip4/0.0.0.0/tcp/7420', '/ip6/::/tcp/7420'] },
    { log: (_level, _event, fields) => warnings.push(fields['message']) },
    () => network,
  );
  find();
  return { ips: find().map((address) => address.split('/')[2]), warnings };
}

t.test('other hosts learn the addresses of the cluster interface, and none of the storage interface', async (t) => {
  t.same(announced(null, null).ips, ['192.0.2.1', '10.0.10.1', '10.0.20.1', 'fd20::1']);
  t.same(announced('a', null), { ips: ['10.0.10.1'], warnings: [] });
  for (const storage of ['b', '10.0.20.1']) t.same(announced(null, storage).ips, ['192.0.2.1', '10.0.10.1']);
  t.same(announced('b', '10.0.20.1').ips, ['fd20::1'], 'both can share an interface');
  const exits = lanExits(['/ip4/10.0.10.1/tcp/7420'], clusterNetwork({ cluster: 'a', storage: 'b' }, machine()));
  t.same(exits, [{ family: 4, via: '10.0.10.1' }]);
});

t.test('a host says once that no address is left for the cluster', async (t) => {
  const { warnings } = announced('typo', null);
  t.equal(warnings.length, 1);
  t.match(warnings[0], /^interface typo has no address/);
  t.match(announced(null, 'b', machine({ lo: LINKS.lo, b: LINKS.b })).warnings, [/set network\.cluster$/]);
  t.same(announced(null, null, machine({ lo: LINKS.lo })).warnings, []);
});

t.test('the storage address is given, or comes from an interface', async (t) => {
  const place = (storage: string | null, network = machine()) =>
    storageFinder({ storage, storagePort: 7422 }, () => network)?.();
  t.equal(place(null), undefined);
  t.same(place('fd20::9'), { ip: 'fd20::9', port: 7422 });
  t.equal(place('b')?.ip, '10.0.20.1');
  t.equal(place('b', machine({ b: ['fe80::1', 'fd20::1'] }))?.ip, 'fd20::1');
  t.throws(() => place('b', machine({ b: ['fe80::1'] })), /interface b is down or has no address/);
});
