/** Replicas, and failover with them. */
import t from 'tap';
import { planPlacement } from '../../control/placement.ts';
import { REPLICA_HOST_GRACE_MS } from '../../control/replica-hosts.ts';
import { volumeBlocker } from '../../host/volumes/start-blocker.ts';
import { schedule } from '../../scheduler/schedule.ts';
import { newestReplica } from './replicas.ts';
import { DataCluster, said } from './test-cluster.ts';

const MOVES = { failover: 'restart', maxLossSeconds: 900 } as const;
const newest = (lab: DataCluster): string => newestReplica(lab.state, lab.db)?.snapshot.id ?? 'none';
const use = (lab: DataCluster, more = {}): string =>
  said(lab.apply({ type: 'vmUseReplica', name: 'db', snapshot: newest(lab), ...more }));

/** A cluster whose failovers do not wait for the lost host. `patience.test.ts` tests that wait. */
function impatient(...options: ConstructorParameters<typeof DataCluster>): DataCluster {
  const lab = new DataCluster(...options);
  lab.run({ type: 'clusterSet', settings: { replicaWaitSeconds: 0 } });
  return lab;
}

t.test('replicas follow each other as differences, and the old one goes only after the new one is whole', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 300 } });
  const first = newest(lab);
  t.match(lab.all(), [{ parts: [{ name: 'data' }, { name: 'log' }], holders: [{ host: 'n1' }, { host: 'n2' }] }]);
  t.equal(lab.state.indexes.stored(2, 'default'), 200, 'its host reserves room');
  lab.idle.add(2);
  for (let step = 0; step < 3; step += 1) lab.settle(300);
  t.same([newest(lab), lab.all().length], [first, 2], 'no round begins while one is on its way');
  t.match(lab.apply({ type: 'snapshotExpire', id: first }), { changed: false });
  t.match(said(lab.apply({ type: 'snapshotDelete', id: first })), /is a replica of VM db/);
  lab.idle.clear();
  lab.settle();
  t.match(lab.actions.filter(({ type }) => type === 'fetch')[1], { volumes: [{ base: { snapshot: first } }] });
  t.same([lab.all().length, lab.snapshots.get(2)?.size], [1, 1]);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 0 } });
  t.same([lab.all(), lab.db.replication, lab.state.indexes.stored(2, 'default')], [[], undefined, 0]);
});

t.test('a pool can ask for replicas, and a VM says when it has too few', async (t) => {
  const lab = new DataCluster();
  lab.pool(2, { sizeMib: 150 });
  lab.pool(1, { replicateSeconds: 60 });
  lab.settle();
  t.same(lab.db.replication, { hostIds: [3] });
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicas: 2 } });
  t.match(lab.db.replication, { hostIds: [3], problem: /needs 2 other hosts with free space/ });
  t.match(said(lab.apply({ type: 'hostLeave', name: 'n3' })), /only host n3 has the replica of db/);
});

t.test('a host that cannot fetch does not make the replica on another host older', async (t) => {
  const lab = impatient({ ...MOVES, maxLossSeconds: 15 });
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicas: 2 } });
  lab.idle.add(3);
  lab.settle(5);
  const id = newest(lab);
  const since = lab.state.table('snapshot').get(id)?.targets[0]?.since ?? 0;
  lab.run({ type: 'snapshotFetched', hostId: 3, id, since, problem: 'DiskFull: no room' });
  for (let round = 0; round < 3; round += 1) {
    lab.settle(5);
    t.match(newestReplica(lab.state, lab.db), { snapshot: { atMs: lab.wallMs }, hosts: [{ name: 'n2' }] });
  }
});

t.test('another host gets the replicas after a long absence, not after a reboot', async (t) => {
  const lab = impatient(MOVES);
  lab.reach(2, false);
  lab.settle(REPLICA_HOST_GRACE_MS / 1000 - 1);
  t.same(lab.db.replication?.hostIds, [2]);
  lab.settle(1);
  t.match(newestReplica(lab.state, lab.db)?.hosts, [{ name: 'n3' }]);
});

const EXT4 = { backend: 'ext4', snapshots: 'copy', changes: false } as const;

t.test('a VM with a limit for lost data is placed and moved only where it gets replicas', async (t) => {
  const lab = impatient(MOVES);
  for (const hostId of [2, 3]) lab.pool(hostId, { can: EXT4 });
  const source = { kind: 'inline' as const, volumes: [{ name: 'data', sizeMib: 10 }] };
  lab.create('plain', { source, failover: 'restart' });
  lab.create('safe', { source, ...MOVES });
  t.match(schedule(lab.state, 1), [
    { name: 'plain', hostId: 2 },
    { name: 'safe', hostId: 1 },
  ]);
  t.match(said(lab.assign('safe', 3)), /cannot replicate a running VM from its pool default on ext4/);
  const epoch = lab.db.assignment?.epoch ?? 0;
  const move = lab.apply({ type: 'vmMove', name: 'db', uid: 'uid-db', epoch, cause: 'migrate', targetId: 2 });
  t.match(said(move), /cannot replicate a running VM/);
  lab.lose();
  lab.settle();
  t.equal(lab.db.assignment?.hostId, 2, 'but it continues from a replica on such a host');
});

t.test('a VM says that it waits for its data only if it cannot continue from a replica', async (t) => {
  const after = (ms: number) => {
    const lab = impatient(MOVES);
    lab.wallMs += ms;
    lab.lose();
    return planPlacement(lab.state, { selfId: 2, inFlight: new Set(), wallMs: lab.wallMs });
  };
  t.same(after(0), []);
  t.match(after(901_000), [{ command: { type: 'vmUnplaceable', reason: 'WaitsForData' } }]);
});

t.test('a short limit for lost data shortens that wait', async (t) => {
  const lab = impatient({ ...MOVES, maxLossSeconds: 60 });
  lab.reach(2, false);
  lab.settle(30);
  t.same(lab.db.replication?.hostIds, [3]);
});

t.test('a VM fails over by itself, and what it wrote later stays on the old host', async (t) => {
  const lab = impatient(MOVES);
  const old = lab.uid();
  const replica = newest(lab);
  lab.idle.add(2);
  lab.settle(300);
  lab.lose();
  lab.idle.delete(2);
  lab.settle(10);
  t.match(lab.db, { assignment: { hostId: 2 }, volumes: [{ line: old, origin: undefined, place: { host: 'n2' } }] });
  t.match(lab.state.table('volume').get(old), {
    place: { host: 'n1' },
    replaced: { by: 'failover', snapshot: replica },
  });
  t.equal(newest(lab), replica, 'no round begins while its new host prepares the volumes');
  lab.reportProcess();
  t.match(newestReplica(lab.state, lab.db), { hosts: [{ name: 'n3' }] }, 'it is protected again at once');
  lab.reach(1, true);
  lab.settle(3600);
  t.ok(lab.volumes.get(1)?.has(old));
  t.same([...(lab.snapshots.get(1)?.keys() ?? [])], [replica], 'the common snapshot stays for the way back');
  const epoch = lab.db.assignment?.epoch ?? 0;
  lab.run({ type: 'vmMove', name: 'db', uid: 'uid-db', epoch, cause: 'migrate', targetId: 1 });
  t.match(lab.actions.at(-1), { type: 'fetch', hostId: 1, volumes: [{ base: { snapshot: replica, uid: old } }] });
});

t.test('after a failover, the next host gets one full copy and then differences', async (t) => {
  const lab = impatient(MOVES);
  lab.lose();
  lab.idle.add(3);
  lab.settle();
  lab.reportProcess();
  t.equal(lab.all('replica').length, 1, 'no new round interrupts the copy');
  lab.idle.delete(3);
  lab.settle();
  const fetched = lab.actions.flatMap((one) => (one.type === 'fetch' && one.hostId === 3 ? [one.volumes[0]] : []));
  t.same(
    fetched.map((volume) => volume?.base !== undefined),
    [false, true],
  );
});

t.test('a round that only the old host has never becomes a replica of the new data', async (t) => {
  const lab = impatient(MOVES);
  const replica = newest(lab);
  lab.idle.add(2).add(3);
  lab.settle(300);
  lab.lose();
  lab.settle();
  lab.reach(1, true);
  t.same([lab.db.assignment?.hostId, newest(lab)], [2, replica]);
});

t.test('an older replica needs the consent of a user, and only the newest one is taken', async (t) => {
  const lab = impatient(MOVES);
  const first = newest(lab);
  lab.settle(300);
  lab.wallMs += 901_000;
  lab.lose();
  lab.settle();
  t.equal(lab.db.assignment, null);
  t.match(use(lab), /on n2, is 16m old.*--accept-loss/);
  t.match(use(lab, { acceptLoss: true, snapshot: first }), /the newest replica of VM db is/);
  t.match(use(lab, { acceptLoss: true, host: 'n1' }), /n1 is the host that it leaves/);
  t.equal(use(lab, { acceptLoss: true, host: 'n3' }), 'ok');
  lab.settle();
  t.match(lab.db, { assignment: { hostId: 3 }, volumes: [{ origin: undefined }] }, 'n3 has fetched the replica');
});

t.test('nothing fails over while the VM may run, its host is back, or the newest replica is away', async (t) => {
  const lab = impatient(MOVES);
  t.match(use(lab, { acceptLoss: true }), /its host n1 is up/);
  lab.reach(1, false);
  t.match(use(lab, { acceptLoss: true }), /wait until the lease of that host has ended/);
  lab.lose();
  lab.reach(2, false);
  t.match(use(lab, { acceptLoss: true }), /on n2, which is unreachable too/);
  lab.reach(2, true);
  lab.reach(1, true);
  lab.settle();
  t.equal(lab.db.volumes?.[0]?.place?.host, 'n1');
});

t.test('a VM without a lease fails over only after its host was removed, and by hand', async (t) => {
  const lab = new DataCluster();
  lab.pool(1, { replicateSeconds: 60 });
  lab.settle();
  lab.reach(1, false);
  t.match(use(lab, { acceptLoss: true }), /n3xctl host remove n1/);
  lab.run({ type: 'hostRemove', name: 'n1', force: false });
  lab.run({ type: 'hostRemoved', hostId: 1 });
  lab.settle(86_400);
  t.match(lab.db.status.message, /n3xctl vm failover db/);
  t.equal(use(lab, { acceptLoss: true }), 'ok', 'the replica has outlived the setting of the pool');
});

t.test('a second failover before the first start uses the same replica', async (t) => {
  const lab = impatient(MOVES);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicas: 2 } });
  const replica = newest(lab);
  lab.lose();
  lab.idle.add(2);
  lab.settle();
  lab.lose();
  lab.settle();
  t.match(lab.db, { assignment: { hostId: 3 } });
  const kept = [...lab.state.table('volume').all()].filter(({ deleting }) => deleting !== true);
  t.same(
    kept.map(({ place, replaced }) => [place?.host, replaced?.snapshot]),
    [
      ['n1', replica],
      ['n1', replica],
    ],
  );
});

/** `db` continues on n3, which has yet to fetch the replica from n2. n1 has left. */
function fetching(): DataCluster {
  const lab = new DataCluster({ failover: 'restart' });
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 300 } });
  lab.lose();
  lab.run({ type: 'hostRemove', name: 'n1', force: false });
  lab.run({ type: 'hostRemoved', hostId: 1 });
  lab.idle.add(3);
  lab.run({ type: 'vmUseReplica', name: 'db', snapshot: newest(lab), acceptLoss: true, host: 'n3' });
  return lab;
}

t.test('a VM says that it cannot be restored for as long as no host can supply its replica', async (t) => {
  const lab = fetching();
  const blocker = () =>
    volumeBlocker(lab.state, lab.db, 3, { observed: new Map(), copies: new Map(), failure: () => undefined });
  const failed = { phase: 'failed', reason: 'RestoreFailed', message: /is only on n1, n2: bring.*recreate-volumes db/ };
  t.equal(blocker()?.reason, 'RestoringVolumes');
  lab.reach(2, false);
  t.match(blocker(), failed);
  lab.reach(2, true);
  t.equal(blocker()?.reason, 'RestoringVolumes');
  lab.run({ type: 'hostRemove', name: 'n2', force: true });
  lab.run({ type: 'hostRemoved', hostId: 2 });
  t.match(blocker(), failed);
  lab.stop();
  t.equal(said(lab.apply({ type: 'volumeRecreate', name: 'db' })), 'ok', 'the way out works');
});

t.test('a host does not leave with the only data of a restore, even if replication has ended', async (t) => {
  const lab = fetching();
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 0 } });
  const leave = () => said(lab.apply({ type: 'hostLeave', name: 'n2' }));
  t.match(leave(), /only host n2 has the data for restoring volume/);
  lab.idle.delete(3);
  lab.settle();
  t.equal(leave(), 'ok');
});

t.test('a stopped VM whose disk is lost continues without loss', async (t) => {
  const lab = impatient(MOVES);
  lab.stop();
  lab.settle(300);
  const replica = newest(lab);
  lab.settle(86_400);
  t.equal(newest(lab), replica, 'nothing is replicated while nothing can change');
  t.match(lab.apply({ type: 'vmUseReplica', name: 'db', snapshot: replica }), { values: { hostId: 2, lossMs: 0 } });
});

t.test('a stop that its host has confirmed is proof enough, even if the host dies afterwards', async (t) => {
  const replicated = (): DataCluster => {
    const lab = new DataCluster();
    lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 300 } });
    return lab;
  };
  const confirmed = replicated();
  const unheard = replicated();
  const again = replicated();
  for (const lab of [confirmed, again]) lab.stop();
  for (const lab of [confirmed, unheard, again]) lab.reach(1, false);
  again.run({ type: 'vmSetPower', name: 'db', power: 'running' });
  t.match(use(again, { acceptLoss: true }), /may still run on n1/);
  for (const lab of [unheard, again]) {
    lab.run({ type: 'vmSetPower', name: 'db', power: 'stopped' });
    t.match(use(lab, { acceptLoss: true }), /may still run on n1/);
  }
  t.match(use(confirmed), /--accept-loss/);
  t.equal(use(confirmed, { acceptLoss: true }), 'ok');
  t.match(confirmed.db, { power: 'stopped', assignment: { hostId: 2 } });
});

t.test('a limit for lost data needs a lease and replicas', async (t) => {
  const lab = impatient(MOVES);
  t.match(said(lab.create('other', { maxLossSeconds: 60, failover: 'stay' })), /needs --failover restart/);
  t.match(said(lab.apply({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 0 } })), /--max-loss/);
});
