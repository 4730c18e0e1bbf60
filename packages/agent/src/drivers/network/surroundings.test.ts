import t from 'tap';
import { closedNetworks, type DefaultRoute, type LinkAddress } from './surroundings.ts';

const LAN: LinkAddress = { link: 'lan', address: '192.168.1.10', prefix: 24 };
const CLUSTER: LinkAddress = { link: 'ring', address: '10.0.10.1', prefix: 24 };
const STORAGE: LinkAddress = { link: 'disks', address: '10.0.20.1', prefix: 24 };
const ROUTER: DefaultRoute = { link: 'lan', gateway: '192.168.1.1' };

t.test('the storage network and a separate cluster network are closed', async (t) => {
  const addresses = [LAN, CLUSTER, STORAGE, { link: 'disks', address: 'fd20::1', prefix: 64 }];
  for (const routes of [[ROUTER], []]) {
    t.same(closedNetworks({ cluster: 'ring', storage: 'disks' }, addresses, routes), {
      links: ['disks', 'ring'],
      subnets: ['10.0.10.0/24', '10.0.20.0/24', 'fd20::/64'],
    });
  }
});

t.test('the way out stays open', async (t) => {
  const none = { links: [], subnets: [] };
  t.same(closedNetworks({ cluster: 'lan', storage: null }, [LAN, CLUSTER], [ROUTER]), none);
  t.same(closedNetworks({ cluster: 'ring', storage: 'lan' }, [LAN, CLUSTER], [ROUTER]).links, ['ring']);
  t.same(closedNetworks({ cluster: 'lan', storage: 'disks' }, [LAN, STORAGE], []).links, ['disks'], 'without a router');
  for (const routes of [[ROUTER], []])
    t.same(closedNetworks({ cluster: null, storage: LAN.address }, [LAN], routes), none);
});

t.test('a storage address closes its subnet, also on the link of the LAN', async (t) => {
  const closed = closedNetworks(
    { cluster: null, storage: STORAGE.address },
    [LAN, { ...STORAGE, link: 'lan' }],
    [ROUTER],
  );
  t.same(closed, { links: [], subnets: ['10.0.20.0/24'] });
});
