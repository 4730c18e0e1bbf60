import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import type { Cluster } from '../model/cluster/cluster.ts';
import { liftToFloor } from '../recovery/lift.ts';

function changeCluster({ state }: SampleCluster, changes: Partial<Cluster>): void {
  if (state.cluster !== undefined) state.put({ ...state.cluster, ...changes });
}

t.test('a lifted state binds a VM whose modules have disks to its host', async (t) => {
  for (const disks of [0, 1]) {
    const lab = new SampleCluster();
    lab.create('db', { source: { kind: 'inline', modules: [{ kind: 'text', name: 'm', text: '{}' }] } });
    lab.assign('db');
    for (const { dataPlaces: _, home: __, ...old } of [...lab.state.vms()]) {
      lab.state.put({ ...old, status: { ...old.status, evaluated: { vcpu: 1, memoryMib: 512, disks } } });
    }
    changeCluster(lab, { commandFormat: 7 });
    liftToFloor(lab.state, 0);
    const { dataPlaces, home } = lab.state.vm('db') ?? {};
    t.same([dataPlaces?.map(({ type }) => type), home?.host], disks === 0 ? [[], undefined] : [['unknown'], 'n1']);
    t.equal(lab.state.cluster?.commandFormat, 8);
    t.equal(lab.state.cluster?.settings.reserveStopped, undefined, 'the steps of format 9 wait for its raise');
  }
});

t.test('a state at the floor is not lifted', async (t) => {
  const lab = new SampleCluster();
  changeCluster(lab, { commandFormat: 8 });
  const { index, version } = lab.state;
  liftToFloor(lab.state, 0);
  t.same([lab.state.index, lab.state.version], [index, version]);
});

t.test('the raise to 9 writes out absent settings, and keeps chosen ones', async (t) => {
  const usual = { voters: 3, replaceAfterSeconds: 60 } as const;
  const chosen = { reserveStopped: false, vcpuOvercommit: 4, replicaWaitSeconds: 0 };
  const implied = { reserveStopped: true, vcpuOvercommit: 1, replicaWaitSeconds: 120 };
  for (const isOld of [true, false]) {
    const lab = new SampleCluster();
    const settings = {
      flake: 'git+ssh://git.example/infra?ref=main',
      intervalSeconds: 60,
      stepSeconds: 600,
      rollout: {},
    };
    lab.apply({ type: 'followCreate', name: 'infra', settings, draft: { secretHash: 'f'.repeat(64) } });
    const follows = lab.state.table('follow');
    if (isOld) for (const follow of [...follows.all()]) lab.state.put({ ...follow, settings });
    else lab.apply({ type: 'clusterSet', settings: chosen });
    changeCluster(lab, { commandFormat: 8 });

    t.match(lab.apply({ type: 'commandFormatRaise', format: 9 }), { ok: true });
    const expected = isOld ? implied : chosen;
    t.same(lab.state.cluster?.settings, { ...usual, ...expected });
    t.equal(lab.state.cluster?.macMask, 0);
    t.equal(lab.state.host(1)?.vcpuOvercommit, expected.vcpuOvercommit);
    t.equal(follows.get('infra')?.settings.rollback, isOld ? 'all' : 'failed');
  }
});

t.test('the raise to 9 tells the volumes of deleted VMs from those of their namesakes', async (t) => {
  const lab = new SampleCluster();
  changeCluster(lab, { commandFormat: 8 });
  lab.create('db');
  const bornMs = lab.state.vm('db')?.createdAtMs ?? 0;
  const fields = { kind: 'volume', name: 'data', sizeMib: 16, fsType: 'ext4', pool: 'default', created: true } as const;
  const place = { hostId: 1, host: 'n1', since: 1 };
  const owners = [
    ['db', bornMs - 1],
    ['db', bornMs + 1],
    ['gone', bornMs + 1],
  ] as const;
  for (const [at, [formerVm, createdAtMs]] of owners.entries())
    lab.state.put({ ...fields, uid: `v1-${at}`, place, writer: 0, modifiedIndex: 1, formerVm, createdAtMs });
  const shown = () => [...lab.state.table('volume').all()].map((one) => `${one.formerVm} ${one.vmDeleted ?? false}`);

  t.match(lab.apply({ type: 'commandFormatRaise', format: 9 }), { ok: true });
  t.same(shown(), ['db true', 'db false', 'gone true']);
  t.match(lab.apply({ type: 'vmRename', name: 'db', to: 'gone' }), { ok: true });
  t.same(shown(), ['db true', 'gone false', 'gone true'], 'a rename takes only its own volumes along');
});
