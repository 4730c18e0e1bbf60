/** Which activations count as deploys. The simulator's workload `deploys` covers what follows from them. */
import t from 'tap';
import type { Activation } from '../../model/deploy/deploy.ts';
import { SampleCluster } from '../sample.ts';
import { warningsOf } from '../warning/warnings.ts';

type Asked = Omit<Activation, 'id'>;
const switched = (digest: string, askedAtMs: number): Asked => ({ cause: 'switch', digest, askedAtMs });
const booted = (digest: string, askedAtMs?: number): Asked => ({
  cause: 'boot',
  digest,
  ...(askedAtMs !== undefined && { askedAtMs }),
});

function deployed(...activations: Asked[]) {
  const cluster = new SampleCluster();
  const last = () => cluster.state.host(1)?.deploy;
  for (const [at, asked] of activations.entries()) {
    const after = last()?.id;
    const activation = { id: `a${at}`, ...asked };
    cluster.apply({ type: 'deployBegin', hostId: 1, activation, objects: [], ...(after && { after }) });
  }
  return { cluster, last };
}

t.test('a boot is a deploy only if somebody has asked for its generation since the last one', (t) => {
  const cases: [string, Asked[], string, 'isOutdated' | 'isRepeat' | undefined][] = [
    ['a reboot', [booted('b', 19)], 'b', 'isRepeat'],
    ['an older entry of the boot menu', [booted('a', 9)], 'b', 'isOutdated'],
    ['an entry that n3x has never seen', [booted('c', 5)], 'b', 'isOutdated'],
    ['the default after that', [booted('a', 9), booted('b', 19)], 'b', 'isRepeat'],
    ['nixos-rebuild boot', [booted('c', 30)], 'c', undefined],
    ['nixos-rebuild boot --rollback', [booted('a', 30)], 'a', undefined],
    ['a switch, with a clock that is behind', [switched('a', 1)], 'a', undefined],
    ['a netboot of a new configuration', [booted('c')], 'c', undefined],
    ['a netboot of a former one', [booted('a')], 'b', 'isOutdated'],
  ];
  for (const [what, activations, digest, flag] of cases) {
    const { cluster, last } = deployed(switched('a', 10), switched('b', 20), ...activations);
    const flags = (['isOutdated', 'isRepeat'] as const).filter((one) => last()?.[one]);
    t.same([last()?.digest, flags], [digest, flag ? [flag] : []], what);
    const codes = warningsOf(cluster.state, 0).map(({ code }) => code);
    t.equal(codes.includes('DeployBehind'), flag === 'isOutdated');
  }
  t.end();
});

t.test('a late copy of a deploy, or of its end, does not undo a later one', (t) => {
  const { cluster, last } = deployed(switched('a', 10), switched('b', 20));
  const before = last();
  const activation = { id: 'a0', ...switched('a', 10) };
  t.match(cluster.apply({ type: 'deployBegin', hostId: 1, activation, objects: [] }), { ok: false });
  const end = { type: 'deployEnd', hostId: 1, index: before?.index ?? 0, problems: [], changed: [] } as const;
  cluster.apply({ ...end, id: 'a0', problems: [], changed: [] });
  t.same(last(), before);
  cluster.apply({ ...end, id: 'a1', problems: [{ kind: 'vm', name: 'wiki', message: 'no room' }], changed: [] });
  t.match(
    warningsOf(cluster.state, 0).find(({ code }) => code === 'DeployFailed'),
    { message: /wiki: no room/ },
  );
  t.end();
});
