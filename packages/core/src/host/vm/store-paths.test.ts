import t from 'tap';
import { SampleCluster } from '../../machine/sample.ts';
import { peersFor } from './store-paths.ts';

const SOURCE = '/nix/store/a-source';

/** Three servers, and confined agents. */
function clusterOf(hosts: number) {
  const cluster = new SampleCluster();
  cluster.apply({ type: 'userCreate', name: 'ops' });
  cluster.apply({ type: 'clusterSourcesSet', nixpkgs: { ref: 'github:a/b', stored: `path:${SOURCE}?narHash=x` } });
  const { state } = cluster;
  const first = state.host(1);
  for (let id = 2; first !== undefined && id <= hosts; id++) {
    const settings = { ...first.settings, role: id > 3 ? 'agent' : 'server' } as const;
    state.put({ ...first, id, name: `n${id}`, peerId: `peer-${id}`, settings });
  }
  return state;
}

t.test('a confined host is asked last, and only for a source with a hash', async (t) => {
  const state = clusterOf(5);
  const asked = (path: string) =>
    peersFor(state, 1, 'web', path).map(({ host, pin }) => `${host.id}${pin ? ' checked' : ''}`);
  t.same(asked('/nix/store/a-runner').sort(), ['2', '3']);
  t.same(asked(SOURCE).slice(2), ['4 checked', '5 checked']);
});

t.test('the sources reach 1,000 hosts in three steps, and no host serves more than eight', async (t) => {
  const state = clusterOf(1000);
  const steps = new Map([1, 2, 3].map((id) => [id, 0]));
  const served = new Map<number, number>();
  const choices = new Set<number>();
  for (let id = 4; id <= 1000; id++) {
    const ids = peersFor(state, id, '', SOURCE).map(({ host }) => host.id);
    const [first = 0] = ids;
    choices.add(new Set(ids).size);
    steps.set(id, 1 + Math.max(...ids.map((one) => steps.get(one) ?? Number.NaN)));
    served.set(first, (served.get(first) ?? 0) + 1);
  }
  t.same([Math.max(...steps.values()), Math.max(...served.values()), [...choices]], [3, 8, [3]]);
});
