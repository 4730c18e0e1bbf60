/** The room of pools: pools that have failed, snapshots that are full copies, and restores of large volumes. */
import t from 'tap';
import { schedule } from '../../scheduler/schedule.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { clusterWarnings } from '../warning/warnings.ts';
import { freeMib, promisedMib } from './room.ts';

const MIB = 1_048_576;
const EXT4 = { backend: 'ext4', snapshots: 'copy', changes: false } as const;

function move(lab: DataCluster, targetId: number): string {
  const epoch = lab.db.assignment?.epoch ?? 0;
  return said(lab.apply({ type: 'vmMove', name: 'db', uid: 'uid-db', epoch, cause: 'migrate', targetId }));
}

function hostOf(lab: DataCluster, id: number) {
  const host = lab.state.host(id);
  if (host === undefined) throw new Error(`no host ${id}`);
  return host;
}

/** Lets the host of `db` find this much data in each of its volumes. */
function fill(lab: DataCluster, mib: number): void {
  const reports = [0, 1].map((at) => ({ uid: lab.uid(at), epoch: 0, usedBytes: mib * MIB }));
  for (const found of reports) lab.volumes.get(1)?.set(found.uid, { ...found, pool: 'default' });
  // The host of a stopped VM reports that by itself.
  if (lab.db.power === 'running') lab.must(lab.apply({ type: 'volumeReport', hostId: 1, reports }));
  lab.settle();
}

t.test('a pool that has failed is reported once, and gets nothing new until it is back', async (t) => {
  const lab = new DataCluster();
  const events = () => [...lab.state.events(0)].filter(({ reason }) => reason.startsWith('Pool'));
  for (const failure of ['EIO', 'EIO again']) lab.pool(2, { failure });
  t.match(events(), [{ reason: 'PoolFailed', severity: 'warning', message: 'cannot use its pool default: EIO' }]);
  t.match([...clusterWarnings(lab.state)], [{ code: 'PoolFailed', key: 'host/n2/pool/default', message: /EIO again/ }]);
  lab.create('web', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 10 }] } });
  t.match(schedule(lab.state, 1), [{ name: 'web', hostId: 3 }]);
  t.match(said(lab.assign('web', 2)), /cannot use its pool default: EIO again/);
  t.match(move(lab, 2), /cannot use its pool default/);
  lab.create('plain');
  t.equal(said(lab.assign('plain', 2)), 'ok', 'the host still takes VMs without volumes');
  lab.pool(2, {});
  t.same([...clusterWarnings(lab.state)], []);
  t.same(
    events().map(({ reason }) => reason),
    ['PoolFailed', 'PoolBack'],
  );
  t.equal(said(lab.assign('web', 2)), 'ok');
});

t.test('a pool that works and makes no volumes gets no new VM', async (t) => {
  const lab = new DataCluster();
  for (const hostId of [1, 2]) lab.pool(hostId, { refusal: 'a disk is missing' });
  lab.create('web', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 10 }] } });
  t.match(schedule(lab.state, 1), [{ name: 'web', hostId: 3 }]);
  t.match(said(lab.assign('web', 2)), /cannot use its pool default: a disk is missing/);
  t.equal(lab.db.assignment?.hostId, 1);
});

t.test('what a failed pool cannot do is refused with its cause, but a VM may try to leave it', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  const snapshot = lab.all()[0]?.id ?? '';
  lab.stop();
  lab.pool(1, { failure: 'EROFS' });
  t.match(said(lab.apply({ type: 'vmSnapshot', name: 'db' })), /pool default of n1 has failed: EROFS/);
  t.match(said(lab.apply({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 110 })), /cannot use its pool default/);
  for (const as of [{}, { as: 'old' }]) {
    t.match(said(lab.apply({ type: 'volumeRestore', uid: lab.uid(), snapshot, ...as })), /default: EROFS$/);
  }
  t.equal(move(lab, 2), 'ok');
});

t.test('a move counts the snapshots that become full copies', async (t) => {
  const lab = new DataCluster();
  lab.usedMib = 40;
  lab.pool(2, { can: EXT4, sizeMib: 400 });
  lab.pool(3, { sizeMib: 200 });
  for (let count = 0; count < 3; count += 1) lab.run({ type: 'vmSnapshot', name: 'db' });
  t.match(move(lab, 2), /has 400M free of 400M in its pool default, where full copies of the snapshots take 240M more/);
  t.equal(lab.all().length, 3, 'none is dropped');
  t.equal(move(lab, 3), 'ok', 'instant snapshots share their blocks');
  lab.run({ type: 'vmMigrateCancel', name: 'db' });
  lab.run({ type: 'snapshotDelete', id: lab.all()[0]?.id ?? '' });
  t.equal(move(lab, 2), 'ok');
  lab.pool(1, { can: EXT4 });
  t.equal(freeMib(lab.state, hostOf(lab, 1), 'default'), 1000 - 200 - 160, 'copies that exist are assigned room too');
});

t.test('so does the move of a volume without a VM', async (t) => {
  const lab = new DataCluster();
  const uid = lab.uid(1);
  lab.usedMib = 60;
  lab.pool(2, { can: EXT4, sizeMib: 150 });
  lab.run({ type: 'volumeSnapshot', uid });
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  t.match(said(lab.apply({ type: 'volumeMove', uid, host: 'n2' })), /160M are needed, because each snapshot becomes/);
});

t.test('snapshots leave the room that volumes were promised', async (t) => {
  const lab = new DataCluster();
  const promised = () => promisedMib(lab.state, hostOf(lab, 1), 'default', () => false);
  fill(lab, 30);
  t.equal(promised(), 140);
  lab.run({ type: 'vmSnapshot', name: 'db' });
  t.match(lab.actions.at(-1), { type: 'take', volumes: [{ promisedMib: 140 }, { promisedMib: 140 }] });
  lab.pool(1, { overcommit: 2 });
  t.equal(promised(), 40, 'an overcommitted pool promises a share');
  lab.create('web', { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 70 }] } });
  lab.must(lab.assign('web', 2));
  t.equal(move(lab, 2), 'ok');
  lab.settle();
  t.match(lab.actions.at(-1), { type: 'fetch', volumes: [{ promisedMib: 70 }, Object] }, 'a move fills its own room');
});

t.test('a volume with more than half of its pool is restored if the data that it keeps fits', async (t) => {
  const lab = new DataCluster();
  lab.pool(1, { sizeMib: 260 });
  lab.run({ type: 'vmSnapshot', name: 'db' });
  const snapshot = lab.all()[0]?.id ?? '';
  const old = lab.uid();
  const restore = (more = {}) => said(lab.apply({ type: 'volumeRestore', uid: lab.uid(), snapshot, ...more }));
  const waysOut = /move or delete other volumes of n1, or enlarge the pool or raise its `overcommit`, and restart n3xd/;
  lab.stop();
  fill(lab, 61);
  t.match(restore(), /has 60M free of 260M in its pool default, and 61M are needed/);
  t.match(restore(), waysOut);
  t.match(restore({ as: 'copy' }), waysOut);
  fill(lab, 20);
  t.equal(restore(), 'ok');
  lab.settle();
  const attach = () => said(lab.apply({ type: 'volumeAttach', name: 'db', uid: old, as: 'old' }));
  t.match(attach(), /a guest could write 80M more to it, and the pool default of n1 has 40M left/);
  t.equal(restore(), 'ok', 'the empty part of a replaced volume is room for the next restore');
  lab.settle();
  lab.run({ type: 'volumeDetach', uid: lab.uid() });
  t.equal(attach(), 'ok', 'a restore can be undone');
});

t.test('a volume whose host was removed during its deletion can be forgotten', async (t) => {
  const lab = new DataCluster();
  const uid = lab.uid(0);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  lab.reach(1, false);
  lab.run({ type: 'volumeDelete', uid });
  lab.must(lab.apply({ type: 'hostRemove', name: 'n1', force: true }));
  lab.members([2, 3]);
  lab.must(lab.apply({ type: 'hostRemoved', hostId: 1 }));
  t.match(lab.state.table('volume').get(uid), { deleting: true });
  lab.must(lab.apply({ type: 'volumeDelete', uid }));
  t.equal(lab.state.table('volume').get(uid), undefined);
});
