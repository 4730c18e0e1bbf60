/** The advice for the disks of a set, followed on the state machine. */
import t from 'tap';
import type { Vm, Volume } from '../../model/vm/vm.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';

const withDisk = (changes: Partial<Volume> = {}) =>
  sampleSpec({
    source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 1024, mountPoint: '/data', ...changes }] },
  });

/** The set `api`, whose one VM has made its disk. */
function withSet() {
  const lab = new SampleCluster();
  const host = lab.state.host(1);
  if (host?.facts === undefined) throw new Error('the sample has no host');
  const pools = [{ name: 'default', path: '/srv', reserveMib: 0, capacityMib: 40_960 }];
  const { addresses, settings, facts } = host;
  lab.apply({ type: 'hostReport', hostId: 1, addresses, settings: { ...settings, pools }, facts });
  const create = (name: string, changes?: Partial<Volume>) => {
    const set = { name, uid: `set-${name}` };
    const limits = { replicas: 1, maxUnavailable: 1, onFailure: 'pause' } as const;
    lab.apply({ type: 'vmSetCreate', ...set, template: withDisk(changes), ...limits });
    lab.apply({ type: 'vmSetStep', ...set, step: { type: 'create', ordinal: 0 } });
  };
  create('api');
  lab.assign('api-0', 1);
  const vm = lab.state.vm('api-0') as Vm;
  const own = { hostId: 1, name: vm.name, uid: vm.uid, epoch: vm.assignment?.epoch ?? 0 };
  const uid = vm.volumes?.[0]?.uid ?? '';
  lab.apply({ type: 'volumesCreated', ...own, volumes: [uid] });
  const advice = (changes: Partial<Volume>) =>
    said(lab.apply({ type: 'vmSetUpdate', name: 'api', template: withDisk(changes), rebuild: false }));
  return { lab, create, own, uid, advice };
}

/** The verbs of the advised commands. */
const verbsOf = (text: string) => text.match(/(?<=`n3xctl )\w+ \w+/g);

t.test('a disk grows first, so that it fits the new set', async (t) => {
  const { lab, create, own, uid, advice } = withSet();
  const text = advice({ sizeMib: 2048 });
  t.same(verbsOf(text), ['volume grow', 'vm create', 'vm delete', 'volume attach', 'vm start']);
  t.match(text, /volume grow api-0\/data 2G.* --no-start`/);
  t.has(lab.apply({ type: 'volumeGrow', uid, sizeMib: 2048 }), { ok: true });
  lab.apply({ type: 'volumeGrown', hostId: 1, uid, sizeMib: 2048 });
  create('big', { sizeMib: 2048 });
  lab.apply({ type: 'vmSetDelete', name: 'api', keepVolumes: true });
  lab.apply({ type: 'vmRemoved', ...own });
  t.has(lab.apply({ type: 'volumeAttach', name: 'big-0', uid }), { ok: true });
  t.has(lab.state.vm('big-0')?.volumes, [{ uid, sizeMib: 2048 }]);
});

t.test('data that no disk can take along is copied before the set is deleted', async (t) => {
  const { advice } = withSet();
  for (const changes of [{ pool: 'fast' }, { fsType: 'xfs', sizeMib: 2048 }, { sizeMib: 512 }] as const) {
    t.same(verbsOf(advice(changes)), ['vm create', 'vm delete']);
    t.match(advice(changes), /copy the data.*Only then run `n3xctl vm delete/);
  }
});
