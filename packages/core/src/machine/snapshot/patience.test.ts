/** The wait before a failover that loses writes, and the warning after it. */
import t from 'tap';
import { SnapshotControl } from '../../control/snapshots.ts';
import { evacuationNotes } from '../../notes/host.ts';
import { graceProblem } from '../../notes/max-loss.ts';
import { warningsOf } from '../warning/warnings.ts';
import { automaticFailover } from './failover.ts';
import { DataCluster } from './test-cluster.ts';

/** A cluster without the setting `replica-wait`, as after an upgrade. */
function patient(): DataCluster {
  return new DataCluster({ failover: 'restart', maxLossSeconds: 60 });
}

const hostOf = (lab: DataCluster) => lab.db.assignment?.hostId;
const waitOf = (lab: DataCluster) => automaticFailover(lab.state, lab.db, lab.wallMs)?.wait;
const losses = (lab: DataCluster) => warningsOf(lab.state, lab.wallMs).filter(({ code }) => code === 'WritesLost');

t.test('a VM waits longer than its limit of loss, and then names what it has lost', async (t) => {
  const lab = patient();
  const old = lab.uid();
  lab.wallMs += 10_000;
  lab.lose();
  lab.settle(119);
  t.same([hostOf(lab), waitOf(lab), losses(lab)], [undefined, { leftMs: 1_000, cause: 'lost' }, []]);
  lab.settle(1);
  t.equal(hostOf(lab), 2);
  const { afterMs = 0, untilMs = 0 } = lab.state.table('volume').get(old)?.replaced ?? {};
  t.equal(untilMs - afterMs, 10_000);
  lab.reach(1, true);
  lab.settle(30 * 86_400);
  t.match(losses(lab), { length: 1, 0: { name: /^db$/, message: new RegExp(`UTC. n1 keeps them in ${old}`) } });
  for (const { uid } of [...lab.state.table('volume').all()]) lab.run({ type: 'volumeDelete', uid });
  t.same(losses(lab), []);
});

t.test('a deleted host keeps no writes', async (t) => {
  const lab = patient();
  const old = lab.uid();
  lab.wallMs += 10_000;
  lab.lose();
  lab.settle(120);
  lab.run({ type: 'hostRemove', name: 'n1', force: true });
  lab.run({ type: 'hostRemoved', hostId: 1 });
  t.match(
    losses(lab)[0]?.message,
    new RegExp(`They were in ${old}.* on n1, which has left the cluster: .n3xctl volume delete ${old}`),
  );
  for (const { uid } of [...lab.state.table('volume').all()]) lab.run({ type: 'volumeDelete', uid });
  t.same(losses(lab), []);
});

t.test('a cluster without the setting waits two minutes, and one with an explicit 0 does not', async (t) => {
  const lab = patient();
  t.equal(lab.state.cluster?.settings.replicaWaitSeconds, undefined);
  lab.wallMs += 10_000;
  lab.lose();
  t.same(waitOf(lab), { leftMs: 120_000, cause: 'lost' });
  // An early release recorded a failover without that time.
  const { leaseEndedAtMs: _, ...unstamped } = lab.db;
  t.same(automaticFailover(lab.state, unstamped, lab.wallMs)?.wait, { leftMs: 120_000, cause: 'lost' });
  lab.run({ type: 'clusterSet', settings: { replicaWaitSeconds: 0 } });
  t.equal(hostOf(lab), 2);
});

t.test('a step of the wall clock does not end the wait', async (t) => {
  for (const stepMs of [900_000, -900_000]) {
    const lab = patient();
    lab.wallMs += 10_000;
    lab.lose();
    const control = new SnapshotControl();
    const failsOver = (nowMs: number, wallMs: number) =>
      control.plan(lab.state, nowMs, { wallMs }).some(({ key }) => key.startsWith('vmUseReplica'));
    const stepped = (nowMs: number) => failsOver(nowMs, lab.wallMs + stepMs + nowMs);
    t.same([failsOver(0, lab.wallMs), stepped(1_000), stepped(119_000)], [false, false, false]);
    // After a step back, the replica is from the future, so the VM waits for its owner.
    t.equal(stepped(120_000), stepMs > 0);
  }
});

t.test('a host that was there, but could not run the VM, gets the whole wait when it goes', async (t) => {
  const lab = patient();
  lab.lose();
  t.match(lab.db.status.message, /it waits for n1 before it loses writes/);
  lab.reach(1, true);
  lab.wallMs += 600_000;
  lab.reach(1, false);
  t.same(waitOf(lab), { leftMs: 120_000, cause: 'lost' });
});

t.test('an evacuation says that it ends the wait', async (t) => {
  const lab = patient();
  t.same(evacuationNotes(lab.state, 'n1'), []);
  lab.lose();
  t.match(evacuationNotes(lab.state, 'n1'), [{ code: 'EvacuationLosesWrites', message: /db/ }]);
});

t.test('a host that is still heard gets five times as long', async (t) => {
  const lab = patient();
  lab.lose();
  lab.run({ type: 'hostReachable', hostId: 1, reachable: false, trouble: 'disk' });
  lab.settle(599);
  t.same(waitOf(lab), { leftMs: 1_000, cause: 'heard' });
  lab.settle(1);
  t.equal(hostOf(lab), 2);
});

t.test('so does a host that is missing after an outage, even if it was lost long before', async (t) => {
  const lab = patient();
  lab.lose();
  lab.wallMs += 3_600_000;
  lab.run({ type: 'clusterResumed' });
  lab.settle(599);
  t.same(waitOf(lab), { leftMs: 1_000, cause: 'outage' });
});

t.test('a host that has come back after an outage gets the usual time', async (t) => {
  const lab = patient();
  lab.run({ type: 'clusterResumed' });
  lab.settle(40);
  lab.lose();
  t.same(waitOf(lab), { leftMs: 120_000, cause: 'lost' });
});

t.test('a user ends the wait, without accepting more loss', async (t) => {
  const lab = patient();
  lab.lose();
  lab.settle(100);
  lab.run({
    type: 'vmUseReplica',
    name: 'db',
    snapshot: automaticFailover(lab.state, lab.db, lab.wallMs)?.snapshot ?? '',
  });
  t.equal(hostOf(lab), 2);
});

t.test('a grace that rules out the failover is named', async (t) => {
  const { state, db } = patient();
  const problem = (hostLossGraceSeconds: number) =>
    graceProblem(state, { ...db.spec, maxLossSeconds: 180, hostLossGraceSeconds });
  t.equal(problem(60), undefined);
  t.match(problem(150), /may not fail over by itself/);
  t.match(problem(300), /never fails over by itself: .*replica-wait/);
});
