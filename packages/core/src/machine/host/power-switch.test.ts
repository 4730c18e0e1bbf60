import t from 'tap';
import { assert } from '../../base/assert.ts';
import type { PowerMethod } from '../../model/host/power-method.ts';
import { SampleCluster, sampleFacts, sampleSettings } from '../sample.ts';
import { sampleRecipient, sampleSecret } from '../test-arbitrary-secrets.ts';
import { orderForBmc, whyNoPowerCut } from './power-switch.ts';

const BMC = { type: 'ipmi', address: 'bmc.test', port: 623, user: 'n3x', secret: 'pw' } as const;

function lab() {
  const cluster = new SampleCluster();
  for (const name of ['n2', 'n3']) cluster.join(name);
  cluster.members([1, 2, 3]);
  const obstacle = (id: number) => {
    const host = cluster.state.host(id);
    assert(host !== undefined, 'the host exists');
    return whyNoPowerCut(cluster.state, host);
  };
  return { cluster, obstacle };
}

t.test('a method needs its secret, belongs to one host, and outlasts reports', async (t) => {
  const { cluster } = lab();
  const set = (name: string, method: PowerMethod | null) => cluster.apply({ type: 'hostPowerMethod', name, method });
  t.match(set('n2', BMC), { error: { code: 'N3X_NOT_FOUND' } });
  cluster.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
  cluster.apply(sampleSecret(cluster.state, 'pw'));
  t.match([set('n2', BMC), set('n2', BMC)], [{ changed: true }, { changed: false }]);
  t.match(set('n3', { ...BMC, address: 'BMC.test' }), { error: { code: 'N3X_CONFLICT', message: /host n2/ } });
  const facts = sampleFacts({ kernel: 'new' });
  cluster.apply({ type: 'hostReport', hostId: 2, addresses: [], settings: sampleSettings(), facts });
  t.same(cluster.state.host(2)?.powerMethod, BMC);
  t.match([set('n2', null), set('n2', null)], [{ changed: true }, { changed: false }]);
});

t.test('VMs protect a host until it is lost', async (t) => {
  const { cluster, obstacle } = lab();
  t.equal(obstacle(2), undefined);
  cluster.create('web');
  cluster.assign('web', 2);
  t.match(obstacle(2), /n2 is up and runs web/);
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.equal(obstacle(2), undefined);
  t.match(obstacle(3), /n3 votes, and n2 is away/);
});

t.test('the only voter is needed', async (t) => {
  const { cluster, obstacle } = lab();
  cluster.members([1], [2, 3]);
  t.match(obstacle(1), /only voter/);
  t.equal(obstacle(2), undefined);
});

t.test('a BMC gets only orders that fit its state', async (t) => {
  const orders = (power: 'on' | 'off') => (['on', 'off', 'cycle'] as const).map((order) => orderForBmc(order, power));
  t.strictSame(orders('on'), [undefined, 'off', 'cycle']);
  t.strictSame(orders('off'), ['on', undefined, 'on']);
});
