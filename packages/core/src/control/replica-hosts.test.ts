/** Replica hosts whose pools are full or have failed. */
import t from 'tap';
import { newestReplica, replicaRounds } from '../machine/snapshot/replicas.ts';
import { DataCluster, said, XFS } from '../machine/snapshot/test-cluster.ts';
import { chooseReplicaHosts, FULL_HOST_REST_MS } from './replica-hosts.ts';

/** Rounds come every 20 s, and a host is replaced after 30 s. */
const MOVES = { failover: 'restart', maxLossSeconds: 60 } as const;

const holders = (lab: DataCluster) => newestReplica(lab.state, lab.db)?.hosts.map(({ id }) => id);

/** A host says how its fetch of the newest round goes. */
function tell(lab: DataCluster, hostId: number, problem: string): void {
  const [{ id = '', targets = [] } = {}] = replicaRounds(lab.state, lab.db);
  const since = targets.find((one) => one.hostId === hostId)?.since ?? 0;
  lab.run({ type: 'snapshotFetched', hostId, id, since, problem, ...(problem === 'full' && { isFull: true }) });
}

/** n2 has a replica, and has just found no room for the next one. */
function full(): DataCluster {
  const lab = new DataCluster(MOVES);
  lab.idle.add(2);
  lab.settle(20);
  tell(lab, 2, 'full');
  return lab;
}

t.test('a full host is replaced, and keeps its replica until the new one is whole', async (t) => {
  const lab = full();
  lab.idle.add(3);
  lab.settle(29);
  t.same(lab.db.replication, { hostIds: [2] });
  tell(lab, 2, '');
  tell(lab, 2, 'full');
  lab.settle(1);
  t.same(lab.db.replication?.hostIds, [3], 'a little progress does not begin the wait again');
  t.same(holders(lab), [2]);
  lab.idle.clear();
  lab.settle();
  t.same([holders(lab), lab.snapshots.get(2)?.size], [[3], 0]);
});

t.test('a host that has room again, or another problem, stays', async (t) => {
  const lab = full();
  const other = full();
  lab.idle.clear();
  tell(other, 2, 'SourceUnreachable');
  for (const one of [lab, other]) {
    one.settle(10);
    one.settle(100);
    t.same(one.db.replication, { hostIds: [2] });
  }
});

t.test('two full hosts do not take turns', async (t) => {
  const lab = full();
  lab.idle.add(3);
  lab.settle(30);
  tell(lab, 3, 'full');
  lab.settle(FULL_HOST_REST_MS / 1000 - 1);
  t.same([lab.db.replication?.hostIds, holders(lab)], [[3], [2]]);
  lab.settle(1);
  t.match(lab.db.replication, { hostIds: [2], full: [{ hostId: 3 }] }, 'the first one may have room by now');
});

t.test(
  'a host whose pool has failed is replaced, but not for a late mount, and not by another such host',
  async (t) => {
    const lab = new DataCluster(MOVES);
    for (const id of [2, 3]) lab.pool(id, { failure: 'EIO' });
    lab.idle.add(2);
    lab.settle(100);
    t.same(lab.db.replication?.hostIds, [2]);
    lab.pool(3, {});
    lab.settle();
    t.same([lab.db.replication?.hostIds, holders(lab)], [[3], [3]]);
    lab.pool(2, {});
    lab.pool(3, { failure: 'not mounted' });
    lab.settle(29);
    t.same(lab.db.replication?.hostIds, [3]);
  },
);

t.test('a pool that hangs holds up neither the other replicas nor the growth of a volume', async (t) => {
  const lab = new DataCluster(MOVES);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicas: 2 } });
  lab.idle.add(2);
  lab.pool(2, { failure: 'no answer' });
  for (let round = 0; round < 3; round += 1) lab.settle(20);
  t.match(newestReplica(lab.state, lab.db), { snapshot: { atMs: lab.wallMs }, hosts: [{ id: 3 }] });
  t.equal(said(lab.apply({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 110 })), 'ok');
});

t.test('in a large cluster, the VMs of one pass choose different hosts', async (t) => {
  const lab = new DataCluster(MOVES);
  const ids = Array.from({ length: 77 }, (_, at) => at + 4);
  for (const id of ids) lab.join(`n${id}`);
  lab.members([1, 2, 3], ids);
  for (const hostId of ids) {
    lab.apply({ type: 'hostReachable', hostId, reachable: true });
    lab.pool(hostId, { can: XFS });
  }
  const effort = { searches: 20 };
  const chosen = ids.slice(0, 20).flatMap((id) => {
    const vm = { ...lab.db, allocation: { ...lab.db.allocation, cid: id } };
    return chooseReplicaHosts(lab.state, vm, { count: 2, everySeconds: 20 }, lab.wallMs, effort).hostIds;
  });
  t.ok(new Set(chosen).size >= 8, chosen.join());
  t.equal(effort.searches, 0);
});
