/** Quotas of volumes without a VM, and of snapshots. */
import t from 'tap';
import type { QuotaChanges } from '../../model/project/project.ts';
import type { Command } from '../command.ts';
import { there } from '../mirror/test-cluster.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { ClusterState } from '../state/state.ts';
import { Transaction } from '../state/transaction.ts';

/** `db` has two volumes of 100M in the project `default`. */
class Lab extends DataCluster {
  limit(quotas: QuotaChanges): string {
    return this.try({ type: 'projectSet', name: 'default', quotas });
  }

  /** The answer to a command, after everything has followed from it. */
  try(command: Command): string {
    const answer = said(this.apply(command));
    this.settle();
    return answer;
  }

  get used() {
    return this.state.indexes.projectUse('default').used;
  }

  get detached(): string[] {
    return [...this.state.table('volume').all()].map(({ uid }) => uid);
  }

  snapshot(): string {
    this.run({ type: 'vmSnapshot', name: 'db' });
    return this.all('user').at(-1)?.id ?? '';
  }

  /** Sets the disk quota without a check, as a failover or an upgrade can leave a project beyond it. */
  exceed(maximum: number): void {
    const tx = new Transaction(this.state, this.state.index, 0);
    tx.put({ ...there(this.state.table('project').get('default')), quotas: { diskMib: { maximum } } });
    tx.finish();
  }
}

t.test('a restore to a new volume, and the growth of that volume, stay within the quota', async (t) => {
  const lab = new Lab();
  lab.limit({ diskMib: { maximum: 350 } });
  const snapshot = lab.snapshot();
  const copy = (as: string) => lab.try({ type: 'volumeRestore', uid: lab.uid(), snapshot, as });
  t.equal(copy('one'), 'ok');
  t.equal(
    copy('two'),
    `snapshot ${snapshot} cannot be restored as two: project default may have 350M of disk at most, has 300M, and 100M more are asked for. Delete VMs or detached volumes (100M) of default, or ask an admin to raise it: n3xctl project set default disk=400M`,
  );
  const [uid = ''] = lab.detached;
  t.match(
    lab.try({ type: 'volumeGrow', uid, sizeMib: 151 }),
    /^volume v\d+-0 cannot get 151M for one: project default/,
  );
  t.equal(lab.try({ type: 'volumeGrow', uid, sizeMib: 150 }), 'ok');
  t.equal(lab.used.diskMib, 350);
  lab.idle.add(1);
  lab.run({ type: 'volumeDelete', uid });
  t.same([lab.detached, lab.used.diskMib], [[uid], 200], 'a deletion does not wait for the host');
});

t.test('a restore in place needs room for the replaced volumes', async (t) => {
  const lab = new Lab();
  lab.limit({ diskMib: { maximum: 300 } });
  const snapshot = lab.snapshot();
  lab.stop();
  const full = /cannot be restored beside the current data: project default may have 300M of disk/;
  t.match(lab.try({ type: 'vmRestore', name: 'db', snapshot }), full);
  t.equal(lab.try({ type: 'volumeRestore', uid: lab.uid(), snapshot }), 'ok');
  const uid = lab.uid();
  t.match(lab.try({ type: 'volumeRestore', uid, snapshot }), full);
  lab.run({ type: 'volumeDetach', uid });
  t.match(lab.try({ type: 'volumeRestore', uid, snapshot }), full, 'also without a VM');
  t.equal(lab.used.diskMib, 300);
  t.equal(lab.try({ type: 'volumeAttach', name: 'db', uid }), 'ok', 'a volume of the project needs no more room');
});

t.test('a failover passes the quota, and the project can only shrink then', async (t) => {
  const lab = new Lab({ failover: 'restart', maxLossSeconds: 60 });
  t.equal(lab.limit({ diskMib: { maximum: 200 }, snapshotMib: { maximum: 0 } }), 'ok', 'replicas do not count');
  lab.run({ type: 'clusterSet', settings: { replicaWaitSeconds: 0 } });
  lab.settle(20);
  lab.lose();
  lab.settle();
  t.match([lab.db.assignment?.hostId, lab.used.diskMib], [2, 400]);
  lab.reach(1, true);
  lab.settle(20);
  lab.lose();
  lab.settle();
  t.equal(lab.used.diskMib, 600, 'and so does the next one');
  t.match(lab.try({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 101 }), /200M of disk at most, has 600M/);
  t.equal(said(lab.create('web')), 'ok', 'a VM without volumes');
  t.equal(lab.limit({ vcpu: { maximum: 8 } }), 'ok');
  t.equal(lab.limit({ diskMib: { maximum: 300 } }), 'ok');
  t.match(lab.limit({ diskMib: { maximum: 250 } }), /delete VMs or detached volumes \(400M\) of it first$/);
  for (const uid of lab.detached) lab.run({ type: 'volumeDelete', uid });
  t.equal(lab.try({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 101 }), 'ok');
});

t.test('failovers from a working host cannot be repeated beyond the quota', async (t) => {
  const lab = new Lab();
  lab.limit({ diskMib: { maximum: 200 } });
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 5 } });
  const failOver = (): string => {
    lab.stop();
    lab.settle(10);
    const snapshot = newestReplica(lab.state, lab.db)?.snapshot.id ?? '';
    return lab.try({ type: 'vmUseReplica', name: 'db', snapshot, acceptLoss: true });
  };
  t.equal(failOver(), 'ok');
  t.match(failOver(), /^VM db cannot fail over: project default may have 200M of disk at most, and has 400M\. Delete/);
  for (const uid of lab.detached) lab.run({ type: 'volumeDelete', uid });
  t.equal(failOver(), 'ok');
});

t.test('a snapshot counts with the size of its volumes', async (t) => {
  const lab = new Lab();
  t.match(lab.limit({ snapshotMib: { guaranteed: 1 } }), /cannot be guaranteed snapshots/);
  lab.limit({ snapshotMib: { maximum: 300 } });
  const id = lab.snapshot();
  t.equal(
    lab.try({ type: 'vmSnapshot', name: 'db' }),
    'no snapshot of VM db can be taken: project default may have 300M of snapshots at most, has 200M, and 200M more are asked for. Delete snapshots or schedules of default, or ask an admin to raise it: n3xctl project set default snapshots=400M',
  );
  t.equal(lab.try({ type: 'volumeSnapshot', uid: lab.uid() }), 'ok');
  lab.stop();
  const log = lab.uid(1);
  lab.run({ type: 'volumeDetach', uid: log });
  t.match(lab.try({ type: 'volumeSnapshot', uid: log }), /300M of snapshots at most/);
  lab.run({ type: 'volumeDelete', uid: log });
  t.equal(lab.used.snapshotMib, 300, 'it keeps the data of a deleted volume');
  lab.run({ type: 'snapshotDelete', id });
  t.equal(lab.used.snapshotMib, 100);
});

t.test('a schedule gets its room when it is set, and never stops for a quota', async (t) => {
  const lab = new Lab();
  lab.limit({ snapshotMib: { maximum: 300 } });
  const set = (snapshotSeconds: number | null, last: number, uid = lab.uid()) =>
    lab.try({ type: 'volumeSet', uid, changes: { snapshotSeconds, retention: { last } } });
  t.match(set(5, 3), /^VM db cannot keep that many snapshots of data: .* 400M more are asked for/);
  t.equal(set(5, 2), 'ok');
  t.match(lab.try({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 110 }), /snapshots at most, has 300M, and 30M more/);
  for (let round = 0; round < 5; round += 1) lab.settle(5);
  const taken = lab.all('schedule').map(({ atMs }) => lab.wallMs - atMs);
  t.same([taken.toSorted(), lab.used.snapshotMib], [[0, 5000], 300]);
  t.equal(set(null, 2), 'ok');
  t.equal(lab.used.snapshotMib, 200, 'its snapshots stay');
  t.match(set(5, 1, lab.uid(1)), /has 200M, and 200M more/);
  t.equal(set(5, 2), 'ok', 'they count once');
  const loaded = ClusterState.fromRecords(lab.state.index, lab.state.records(), lab.state.limits);
  t.same(loaded.indexes.projectUse('default'), lab.state.indexes.projectUse('default'), 'the same after a restart');
});

t.test('a project beyond its disk quota keeps working', async (t) => {
  const lab = new Lab();
  lab.limit({ diskMib: { maximum: 700 } });
  const snapshot = lab.snapshot();
  t.equal(lab.try({ type: 'volumeRestore', uid: lab.uid(), snapshot, as: 'copy' }), 'ok');
  const [uid = ''] = lab.detached;
  t.equal(lab.try({ type: 'volumeGrow', uid, sizeMib: 500 }), 'ok');
  lab.exceed(200);
  t.equal(lab.used.diskMib, 700);
  t.equal(lab.try({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, vcpu: 2 }, rebuild: false }), 'ok');
  lab.stop();
  t.equal(lab.try({ type: 'volumeAttach', name: 'db', uid }), 'ok');
  t.equal(lab.try({ type: 'vmSetPower', name: 'db', power: 'running' }), 'ok');
  t.match(lab.try({ type: 'volumeGrow', uid, sizeMib: 501 }), /200M of disk at most, has 700M/);
});
