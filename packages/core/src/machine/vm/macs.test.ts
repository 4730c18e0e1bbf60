import t from 'tap';
import { specNeeds } from '../../access/needs.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { SampleCluster } from '../sample.ts';

const MAC = 'bc:24:11:00:00:01';

const specOf = (...interfaces: object[]) => vmSpecSchema.parse({ source: { kind: 'inline', interfaces } });
const USER = specOf({ type: 'user', mac: MAC });

function lab(): SampleCluster {
  const cluster = new SampleCluster();
  cluster.join('n2', { facts: { trunk: { name: 'eth0', state: 'up', mtu: 1500, vlans: [] } } });
  for (const [at, [name, link]] of Object.entries({ inner: { vxlan: 42 }, outer: { vlan: 7 } }).entries()) {
    const spec = networkSpecSchema.parse({ ipv4: { subnet: `10.${at}.0.0/24`, gateway: `10.${at}.0.1` }, link });
    cluster.apply({ type: 'networkCreate', name, spec });
  }
  return cluster;
}

t.test('a chosen MAC is unicast, plain, and none of n3x', async (t) => {
  const wrong = {
    '01:00:5e:00:00:01': /multicast/,
    '02:6e:00:00:01:00': /reserved/,
    '00:00:00:00:00:00': /zeros/,
    'BC-24': /like/,
  };
  for (const [mac, why] of Object.entries(wrong)) t.throws(() => specOf({ type: 'tap', mac }), why);
  t.throws(() => specOf({ type: 'tap', mac: MAC }, { type: 'user', mac: MAC }), /same MAC/);
});

t.test('one VM has it, and no set', async (t) => {
  const cluster = lab();
  cluster.create('a', specOf({ type: 'tap' }, { type: 'user', mac: MAC }));
  t.same(cluster.state.vm('a')?.allocation.macs, ['02:6e:00:00:01:00', MAC]);
  t.match(cluster.create('b', USER), { error: { code: 'N3X_CONFLICT', message: /VM a has it/ } });
  cluster.create('b');
  const update = { type: 'vmUpdate', name: 'b', spec: USER, rebuild: false } as const;
  t.match(cluster.apply(update), { ok: false });
  cluster.apply({ type: 'vmDelete', name: 'a' });
  t.match(cluster.apply(update), { ok: true });
  const set = { name: 's', uid: 's', template: USER, replicas: 2, maxUnavailable: 1, onFailure: 'pause' } as const;
  t.match(cluster.apply({ type: 'vmSetCreate', ...set }), { error: { message: /cannot share/ } });
});

t.test('on a network it changes only while the VM is stopped', async (t) => {
  const cluster = lab();
  cluster.create('a', specOf({ type: 'tap', network: 'inner', mac: MAC }));
  cluster.assign('a');
  const update = {
    type: 'vmUpdate',
    name: 'a',
    spec: specOf({ type: 'tap', network: 'inner' }),
    rebuild: false,
  } as const;
  t.match(cluster.apply(update), { error: { message: /while it runs/ } });
  cluster.apply({ type: 'vmSetPower', name: 'a', power: 'stopped' });
  t.match(cluster.apply(update), { ok: true });
});

t.test('it is a privilege where other machines are', async (t) => {
  const cluster = lab();
  cluster.apply({
    type: 'projectSet',
    name: 'default',
    quotas: {},
    approve: { networks: ['inner', 'outer'], sources: [] },
  });
  const needs = (one: object) =>
    specNeeds(cluster.state, 'a', specOf({ type: 'tap', ...one })).map(({ action }) => action);
  t.same(needs({ network: 'inner', mac: MAC }), []);
  t.same(needs({ network: 'outer' }), []);
  t.same(needs({ network: 'outer', mac: MAC }), ['vm.privileged']);
});
