/** Snapshots that users take, restore and delete, and those of a schedule. */
import t from 'tap';
import { reconcileSnapshots, snapshotBlocker } from '../../host/snapshots/reconcile.ts';
import { reconcileChanges } from '../../host/volumes/changes.ts';
import { volumeBlocker } from '../../host/volumes/start-blocker.ts';
import { moveSnapshotStep } from './before-move.ts';
import { DataCluster, said } from './test-cluster.ts';

const EXT4 = { backend: 'ext4', snapshots: 'copy', changes: false } as const;
const only = (lab: DataCluster): string => lab.all('user')[0]?.id ?? '';

t.test('a snapshot is taken once, and its VM does not start before that', async (t) => {
  const lab = new DataCluster();
  lab.must(lab.apply({ type: 'vmSnapshot', name: 'db', as: 'before' }));
  t.equal(snapshotBlocker(lab.state, lab.db, 1)?.reason, 'TakingSnapshot');
  lab.settle();
  t.equal(snapshotBlocker(lab.state, lab.db, 1), undefined);
  t.match(lab.actions, [{ type: 'take', vm: 'db', volumes: [{ name: 'data' }, { name: 'log' }] }]);
  t.equal(lab.actions.length, 1);
  t.match(lab.all(), [{ name: 'before', holders: [{ host: 'n1' }] }]);
  t.match(said(lab.apply({ type: 'volumeSnapshot', uid: lab.uid(1), as: 'before' })), /already has a snapshot before/);
  t.match(said(lab.apply({ type: 'vmSnapshot', name: 'db', as: 's12' })), /looks like the id/);
  lab.run({ type: 'snapshotDelete', id: only(lab) });
  t.equal(lab.snapshots.get(1)?.size, 0);
});

t.test('a failed snapshot can be asked for again under its name', async (t) => {
  const lab = new DataCluster();
  lab.must(lab.apply({ type: 'vmSnapshot', name: 'db', as: 'a' }));
  lab.must(lab.apply({ type: 'snapshotFailed', hostId: 1, id: only(lab), failure: 'DiskFull: no room' }));
  lab.stop();
  t.match(said(lab.apply({ type: 'vmRestore', name: 'db', snapshot: only(lab) })), /could not be taken: DiskFull/);
  lab.run({ type: 'vmSnapshot', name: 'db', as: 'a' });
  t.same(
    lab.all().map(({ name, failure }) => [name, failure]),
    [['a', undefined]],
  );
});

t.test('a pool without reflinks copies a running VM only on request', async (t) => {
  const lab = new DataCluster({}, EXT4);
  lab.run({ type: 'vmSnapshot', name: 'db' });
  for (const changes of [{ replicateSeconds: 60 }, { snapshotSeconds: 60 }]) {
    t.match(said(lab.apply({ type: 'volumeSet', uid: lab.uid(), changes })), /is on ext4.*schedule backups/);
  }
  lab.stop();
  lab.must(lab.apply({ type: 'vmSnapshot', name: 'db' }));
  lab.run({ type: 'vmSetPower', name: 'db', power: 'running' });
  const shouldRun = lab.actions.map((action) => action.type === 'take' && action.shouldRun);
  t.same(shouldRun, [true, undefined], 'a start waits only for the snapshot of a stopped VM');
});

t.test('a snapshot that is deleted during its copy is dropped at once', async (t) => {
  const { state } = new DataCluster({}, EXT4);
  const input = { state, hostId: 1, observed: new Map(), trouble: () => undefined };
  const { actions } = reconcileSnapshots({ ...input, running: new Map([['s3', 'take']]) });
  t.same(actions, [{ type: 'drop', id: 's3' }]);
});

t.test('without reflinks, other hypervisors must be stopped', async (t) => {
  const volumes = [{ name: 'data', sizeMib: 100 }];
  const lab = new DataCluster({ source: { kind: 'inline', hypervisor: 'firecracker', volumes } }, EXT4);
  t.match(said(lab.apply({ type: 'vmSnapshot', name: 'db' })), /on ext4, and firecracker cannot copy.*stop the VM/);
  lab.stop();
  t.equal(said(lab.apply({ type: 'vmSnapshot', name: 'db' })), 'ok');
});

t.test('a restore needs a stopped VM, overwrites nothing, and keeps the other snapshots', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'volumeSnapshot', uid: lab.uid(), as: 'first' });
  const old = lab.uid();
  const log = lab.uid(1);
  const snapshot = only(lab);
  lab.run({ type: 'volumeSnapshot', uid: old, as: 'second' });
  t.match(said(lab.apply({ type: 'volumeRestore', uid: old, snapshot })), /stop it before its volumes are restored/);
  lab.stop();
  t.match(said(lab.apply({ type: 'volumeRestore', uid: log, snapshot })), /not a snapshot of volume log/);
  t.match(said(lab.apply({ type: 'vmRestore', name: 'db', snapshot })), /does not have volume log/);
  lab.must(lab.apply({ type: 'volumeRestore', uid: old, snapshot }));
  const view = { observed: lab.volumes.get(1) ?? null, copies: new Map(), failure: () => undefined };
  t.equal(volumeBlocker(lab.state, lab.db, 1, view)?.reason, 'RestoringVolumes');
  t.match(said(lab.apply({ type: 'snapshotDelete', id: snapshot })), /is being restored from it/);
  lab.settle();
  t.equal(volumeBlocker(lab.state, lab.db, 1, view), undefined);
  t.same([...(lab.volumes.get(1)?.keys() ?? [])], [old, log, lab.uid()]);
  t.match(lab.state.table('volume').get(old), { replaced: { by: 'restore', snapshot } });
  lab.run({ type: 'volumeDelete', uid: old });
  t.equal(lab.all().length, 2, 'the snapshots belong to the new volume');
  lab.run({ type: 'volumeRestore', uid: lab.uid(), snapshot: lab.all()[1]?.id ?? '' });
  t.equal(lab.db.volumes?.[0]?.line, old);
});

t.test('a restore that finds no room changes nothing', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  lab.stop();
  lab.pool(1, { sizeMib: 350 });
  const reports = [0, 1].map((at) => ({ uid: lab.uid(at), epoch: 0, usedBytes: 100 * 1_048_576 }));
  lab.must(lab.apply({ type: 'volumeReport', hostId: 1, reports }));
  const before = lab.db;
  t.match(
    said(lab.apply({ type: 'vmRestore', name: 'db', snapshot: only(lab) })),
    /150M free of 350M.*200M are needed/,
  );
  t.equal(lab.db, before);
});

t.test('a restore to a new volume works while the VM runs, and the new volume outlives the snapshot', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  const command = { type: 'volumeRestore', uid: lab.uid(), snapshot: only(lab), as: 'look' } as const;
  lab.run(command);
  t.match(said(lab.apply(command)), /has the name look/);
  lab.run({ type: 'snapshotDelete', id: only(lab) });
  t.match([...lab.state.table('volume').all()], [{ name: 'look', madeAs: 'data', origin: undefined }]);
  t.equal(lab.volumes.get(1)?.size, 3);
});

t.test('a rollback with data goes back to the build of the snapshot, and the VM stays stopped', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  lab.run({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, memoryMib: 1024 }, rebuild: false });
  lab.stop();
  lab.run({ type: 'vmRestore', name: 'db', snapshot: only(lab), withBuild: true });
  t.match(lab.db, { power: 'stopped', spec: { memoryMib: 512 }, revision: { restores: 1 } });
  t.equal(lab.state.table('volume').size, 2);
});

t.test('snapshots go with their last volume', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  lab.stop();
  const data = lab.uid();
  const log = lab.uid(1);
  for (const uid of [data, log]) {
    t.equal(lab.all().length, 1);
    lab.run({ type: 'volumeDetach', uid });
    lab.run({ type: 'volumeDelete', uid });
  }
  t.same([lab.all(), lab.snapshots.get(1)?.size], [[], 0]);
});

t.test('a snapshot on a disk that is not mounted is missing, and is not deleted when it is back', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  const disk = lab.snapshots.get(1) ?? new Map();
  lab.snapshots.set(1, new Map());
  lab.settle();
  t.match(lab.all()[0]?.holders, [{ missing: true }]);
  lab.snapshots.set(1, disk);
  lab.settle();
  t.same([lab.all()[0]?.holders, disk.size], [[{ hostId: 1, host: 'n1' }], 1]);
});

t.test('a schedule keeps what its retention says, catches up once, and rests while the VM is stopped', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: 60, retention: { last: 3 } } });
  const taken = (): number => lab.actions.filter(({ type }) => type === 'take').length;
  for (let step = 0; step < 10; step += 1) lab.settle(30);
  t.same([taken(), lab.all().length, lab.snapshots.get(1)?.size], [6, 3, 3]);
  lab.settle(86_400);
  t.equal(taken(), 7);
  lab.stop();
  for (let step = 0; step < 5; step += 1) lab.settle(60);
  t.equal(taken(), 8);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: null, retention: null } });
  t.same([lab.all().length, lab.db.volumes?.[0]?.protection], [3, undefined]);
});

t.test('a volume without a VM gets one more scheduled snapshot each time that a VM has had it', async (t) => {
  const lab = new DataCluster();
  const uid = lab.uid(1);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  lab.run({ type: 'volumeSet', uid, changes: { snapshotSeconds: 3600 } });
  lab.settle(60);
  lab.run({ type: 'volumeAttach', name: 'db', uid });
  lab.run({ type: 'volumeDetach', uid });
  for (let step = 0; step < 3; step += 1) lab.settle(3600);
  t.equal(lab.all('schedule').length, 2);
});

t.test('a moving VM runs until the target has a snapshot, and its own snapshots follow it', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db', as: 'mine' });
  const name = 'db';
  const uid = 'uid-db';
  const epoch = lab.db.assignment?.epoch ?? 0;
  lab.idle.add(2);
  lab.run({ type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId: 2 });
  const index = lab.all('move')[0]?.for ?? 0;
  t.equal(moveSnapshotStep(lab.state, lab.db), 'sending');
  lab.idle.clear();
  lab.settle();
  t.equal(moveSnapshotStep(lab.state, lab.db), 'over');
  lab.run({ type: 'vmMoveBuilt', hostId: 2, name, uid, index });
  lab.run({ type: 'vmRemoved', hostId: 1, name, uid, epoch, moveIndex: index });
  t.equal(lab.all('move').length, 1, 'it is the base of the copy');
  const volumes = [lab.uid(), lab.uid(1)].map((one) => ({ uid: one, epoch }));
  lab.idle.add(2);
  lab.run({ type: 'vmMoveCopied', hostId: 2, name, uid, index, volumes });
  t.match(lab.all(), [{ name: 'mine', targets: [{ hostId: 2 }] }]);
  for (const volume of volumes) lab.run({ type: 'volumeRemoved', hostId: 1, uid: volume.uid });
  t.match(said(lab.apply({ type: 'hostLeave', name: 'n1' })), /only host n1 has snapshot mine of db/);
  lab.idle.clear();
  lab.settle();
  t.same([lab.all()[0]?.holders, lab.snapshots.get(1)?.size], [[{ hostId: 2, host: 'n2' }], 0]);
});

t.test('a volume grows only after an earlier snapshot was taken, so that has the size in the log', async (t) => {
  const lab = new DataCluster();
  const image = {
    uid: lab.uid(),
    pool: 'default',
    epoch: 0,
    usedBytes: 0,
    sizeMib: 100,
    mark: { cluster: '', host: '' },
  };
  const actions = () =>
    reconcileChanges({ state: lab.state, hostId: 1, observed: new Map([[image.uid, image]]) }).actions;
  t.equal(said(lab.apply({ type: 'vmSnapshot', name: 'db' })), 'ok');
  t.equal(said(lab.apply({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 300 })), 'ok');
  t.same(actions(), []);
  lab.settle();
  t.match(actions(), [{ type: 'grow' }]);
  t.equal(lab.volumes.get(1)?.get(lab.uid())?.sizeMib, 300);
});

t.test('a volume grows while its VM runs, within its pool and its quota', async (t) => {
  const lab = new DataCluster();
  const { generation, spec } = lab.db;
  const grow = (sizeMib: number): string => said(lab.apply({ type: 'volumeGrow', uid: lab.uid(), sizeMib }));
  t.match(grow(50), /never shrink/);
  t.match(grow(901), /n1 has 800M free/);
  t.equal(grow(300), 'ok');
  t.equal(lab.db.volumes?.[0]?.growing, true);
  lab.settle();
  t.same([lab.db.volumes?.[0]?.growing, lab.volumes.get(1)?.get(lab.uid())?.sizeMib], [undefined, 300]);
  t.same([lab.db.generation, lab.state.indexes.projectUse('default').used.diskMib], [generation, 400]);
  const update = (sizeMib: number): string => {
    if (spec.source.kind !== 'inline') return '';
    const volumes = spec.source.volumes.map((one) => (one.name === 'data' ? { ...one, sizeMib } : one));
    const next = { ...spec, source: { ...spec.source, volumes } };
    return said(lab.apply({ type: 'vmUpdate', name: 'db', spec: next, rebuild: false }));
  };
  t.match(update(400), /grow it first, `n3xctl volume grow v\d+-0 400M`/);
  t.equal(update(300), 'ok');
  t.equal(said(lab.apply({ type: 'vmRollback', name: 'db', to: 1 })), 'ok');
});
