import t from 'tap';
import { hostNetworks } from '../../host/networks/host-networks.ts';
import { builtInParams, PROFILE_NUMBERS } from '../../model/host/link-profile.ts';
import { PROFILES_MAX } from '../../model/host/shaping.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import type { Command } from '../command.ts';
import { SampleCluster } from '../sample.ts';
import { clusterWarnings } from '../warning/warnings.ts';

const EDGE = { type: 'linkProfileCreate', name: 'edge', links: builtInParams('lossy') } as const;
const LAN = networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 42 } });
const refused = (code: string, message = /./) => ({ error: { code: `N3X_${code}`, message } });
const uses = (shape: string): Command[] => [
  { type: 'networkCreate', name: 'wan', spec: { ...LAN, ipv4: { subnet: '10.8.0.0/24' }, link: { vxlan: 43 }, shape } },
  { type: 'networkSet', name: 'lan', changes: { shape } },
  { type: 'vmShape', name: 'web', shape },
];

function lab() {
  const cluster = new SampleCluster();
  cluster.join('n2', { settings: { role: 'agent' } });
  cluster.members([1], [2]);
  cluster.apply({ type: 'networkCreate', name: 'lan', spec: LAN });
  cluster.create('web', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  cluster.assign('web');
  const shape = (name: string, shape: string | null, acceptFreeze = false) =>
    cluster.apply({ type: 'hostShape', name, shape, seconds: 60, acceptFreeze });
  return { cluster, shape };
}

t.test('a profile works wherever a built-in one does, and stays while it is used', async (t) => {
  const { cluster, shape } = lab();
  for (const use of uses('edge')) t.match(cluster.apply(use), refused('INVALID', /link profile edge/));
  t.match(shape('n2', 'edge'), refused('INVALID'));
  t.match([cluster.apply(EDGE), cluster.apply(EDGE)], [{ changed: true }, { changed: false }]);
  t.match(cluster.apply({ ...EDGE, links: builtInParams('satellite') }), refused('CONFLICT'));
  t.match(cluster.apply({ ...EDGE, name: 'default' }), refused('CONFLICT'));
  for (const use of uses('edge')) t.match(cluster.apply(use), { changed: true });
  const own = { shape: { links: EDGE.links } };
  t.match(hostNetworks(cluster.state, 1).networks[0], { ...own, guests: [own] });
  shape('n2', 'edge');
  t.match(cluster.apply({ type: 'linkProfileDelete', name: 'edge' }), refused('REFUSED', /host n2, network lan/));
});

t.test('profiles are limited, and have different numbers', async (t) => {
  const { cluster } = lab();
  for (let at = 0; at < PROFILE_NUMBERS - 5; at++) cluster.apply(EDGE);
  for (let at = 1; at < PROFILES_MAX; at++) cluster.apply({ ...EDGE, name: `p${at}` });
  t.equal(new Set(cluster.state.cluster?.linkProfiles?.map(({ number }) => number)).size, PROFILES_MAX);
  t.match(cluster.apply({ ...EDGE, name: 'more' }), refused('REFUSED'));
  cluster.apply({ type: 'linkProfileDelete', name: 'edge' });
  t.match(cluster.apply({ ...EDGE, name: 'more' }), { changed: true });
});

t.test('it needs consent for the VMs of the host, and for all VMs if the host can vote', async (t) => {
  const { cluster, shape } = lab();
  t.match(shape('n2', 'lossy'), { changed: true });
  cluster.create('app');
  cluster.assign('app', 2);
  cluster.create('db', { failover: 'stay' });
  t.match(shape('n2', 'lossy'), refused('REFUSED', /lease\. Then app may/));
  t.match(shape('n1', 'lossy'), refused('REFUSED', /quorum\. Then app(,| and) web may/));
  t.match([shape('n1', 'lossy', true), shape('n1', null)], [{ changed: true }, { changed: true }]);
});

t.test('a warning lasts until the host confirms the end, or a user clears the failure', async (t) => {
  const { cluster, shape } = lab();
  const codes = () => [...clusterWarnings(cluster.state)].map(({ code }) => code);
  const over = { type: 'hostShaped', hostId: 2, isOn: false } as const;
  const former = shape('n2', 'satellite');
  const { index } = shape('n2', 'lossy');
  shape('n2', null);
  cluster.apply({ ...over, index: former.index });
  t.same(codes(), ['HostShaped']);
  cluster.apply({ ...over, index });
  t.same(codes(), []);
  cluster.apply({ ...over, index: shape('n2', 'lossy').index, failure: 'no netem' });
  t.same(codes(), ['ShapingFailed']);
  shape('n2', null);
  t.same(codes(), []);
});
