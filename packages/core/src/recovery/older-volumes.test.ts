import t from 'tap';
import { reconcileSnapshots } from '../host/snapshots/reconcile.ts';
import { reconcileVolumes } from '../host/volumes/reconcile.ts';
import { SampleCluster } from '../machine/sample.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { ClusterState } from '../machine/state/state.ts';
import type { ObservedVolume } from '../ports/volumes.ts';
import { renew } from './renew.ts';

/** The cluster that is restored from a backup of this moment. */
function restored({ state, wallMs }: DataCluster): SampleCluster {
  const { meta, records } = renew(ClusterState.fromRecords(state.index, [...state.records()]), {
    clusterId: 'fe'.repeat(16),
    cause: 'restored',
    atMs: wallMs,
    lastIndex: state.index,
    term: 9,
    successor: { type: 'member', hostId: 1 },
  });
  return new SampleCluster(undefined, ClusterState.fromRecords(meta.index, records));
}

/** The types of a host's actions for an image. Its reports are applied. */
function look(cluster: SampleCluster, hostId: number, image: Omit<ObservedVolume, 'pool' | 'usedBytes'>): string[] {
  const observed = new Map([[image.uid, { ...image, pool: 'default', usedBytes: 0 }]]);
  const { actions, proposals } = reconcileVolumes({
    state: cluster.state,
    hostId,
    observed,
    copies: new Map(),
    trouble: () => undefined,
    isBusy: () => false,
    mayReportProgress: () => false,
    mayReport: () => false,
  });
  for (const { command } of proposals) cluster.apply(command);
  return actions.map(({ type }) => type);
}

t.test('a volume that has moved in the lost time stays on its new host', async (t) => {
  const lab = new DataCluster();
  const uid = lab.uid();
  look(lab, 1, { uid, epoch: 5 });
  const after = restored(lab);
  t.same(look(lab, 2, { uid, epoch: 5 }), ['remove'], 'without a lost time it is a leftover');
  t.same(look(after, 2, { uid, epoch: 5 }), []);
  t.same(look(after, 2, { uid, epoch: 4 }), ['remove'], 'older data is a leftover');
  look(after, 1, { uid, epoch: after.state.index });
  t.same(look(after, 2, { uid, epoch: lab.state.index + 100 }), [], 'what was written in the lost time stays');
});

t.test('a snapshot that has followed it stays until a user deletes it', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  const id = lab.all('user')[0]?.id ?? '';
  const observed = new Map([[id, { id, isWhole: true, copiedBytes: 0 }]]);
  const onSecond = ({ state }: SampleCluster) =>
    reconcileSnapshots({ state, hostId: 2, observed, running: new Map(), trouble: () => undefined }).actions;
  const after = restored(lab);
  t.same(onSecond(lab), [{ type: 'drop', id }]);
  t.same(onSecond(after), []);
  after.apply({ type: 'snapshotSeen', hostId: 1, id, isThere: false });
  t.same(onSecond(after), []);
  after.apply({ type: 'snapshotDelete', id });
  t.same(onSecond(after), [{ type: 'drop', id }]);
});

t.test('a volume that has grown in the lost time gets its size back, also for backups', async (t) => {
  const lab = new DataCluster();
  const after = restored(lab);
  t.same(look(after, 1, { uid: lab.uid(), epoch: 0, sizeMib: 200 }), []);
  after.apply({ type: 'backupExport', name: 'db' });
  t.match([...after.state.table('snapshot').all()], [{ parts: [{ sizeMib: 200 }, { sizeMib: 100 }] }]);
});
