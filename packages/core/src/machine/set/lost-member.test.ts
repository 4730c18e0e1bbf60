import t from 'tap';
import { nextSteps } from '../../control/vm-sets.ts';
import { activeJobs } from '../backup/queue.ts';
import { sampleSpec } from '../sample.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const SET = { name: 'web', uid: 'set' } as const;

/** Restores a backup into `web-0`, on this host. */
function restore(lab: DataCluster, hostId: number): void {
  const of = { target: 'nas', backup: 'a'.repeat(64), vm: 'web-0' };
  const volumes = [{ name: 'data', sizeMib: 100, fsType: 'ext4' as const }];
  lab.run({ type: 'backupRestoreInPlace', name: 'web-0', on: hostId, of, atMs: 5, volumes, start: true });
  for (const volume of lab.state.table('volume').all())
    if (volume.place?.hostId === hostId)
      lab.volumes.get(hostId)?.set(volume.uid, { ...volume, epoch: 0, usedBytes: 0 });
  lab.settle();
  const job = activeJobs(lab.state)[0]?.name ?? '';
  const exchange = () => lab.run({ type: 'backupExchange', hostId, job, bytes: 1 });
  exchange();
  const { name, uid, assignment, generation, status } = lab.state.vm('web-0') ?? lab.db;
  if (assignment !== null) {
    const stopped = { ...status, phase: 'stopped', observedGeneration: generation } as const;
    lab.run({ type: 'vmReport', hostId, reports: [{ name, uid, epoch: assignment.epoch, status: stopped }] });
  }
  exchange();
}

/** A set whose only VM was on n3, which has been removed. */
function afterRemoval(replicateSeconds: number, { keep = false, backedUp = false } = {}): DataCluster {
  const lab = new DataCluster();
  const template = sampleSpec({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100, keep }] } });
  lab.run({ type: 'vmSetCreate', ...SET, template, replicas: 1, maxUnavailable: 1, onFailure: 'rollback' });
  lab.run({ type: 'vmSetStep', ...SET, step: { type: 'create', ordinal: 0 } });
  lab.must(lab.assign('web-0', 3));
  lab.settle();
  lab.run({ type: 'volumeSet', uid: lab.state.vm('web-0')?.volumes?.[0]?.uid ?? '', changes: { replicateSeconds } });
  if (backedUp) {
    lab.run({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/srv/r', keyFile: '/key' } });
    restore(lab, 3);
  }
  lab.reach(3, false);
  lab.run({ type: 'hostRemove', name: 'n3', force: false });
  lab.run({ type: 'hostRemoved', hostId: 3 });
  return lab;
}

function steps({ state }: DataCluster): string[] {
  return [...state.table('vmset').all()].flatMap((set) => nextSteps(state, set)).map(({ type }) => type);
}

t.test('a set replaces a lost VM whose data is gone', async (t) => {
  t.same(steps(afterRemoval(0)), ['remove']);
});

t.test('a lost VM with a replica waits, and continues from it', async (t) => {
  const lab = afterRemoval(60);
  t.same(steps(lab), []);
  t.match(said(lab.apply({ type: 'vmSetStep', ...SET, step: { type: 'remove', ordinal: 0 } })), /is still needed/);
  lab.run({ type: 'vmUseReplica', name: 'web-0', snapshot: lab.all('replica')[0]?.id ?? '', acceptLoss: true });
  lab.run({ type: 'vmSetPower', name: 'web-0', power: 'running' });
  t.match(lab.state.vm('web-0'), { power: 'running', memberOf: { set: 'web' }, assignment: { hostId: Number } });
  t.same(steps(lab), []);
});

t.test('a user may give its replica up', async (t) => {
  const lab = afterRemoval(60);
  lab.run({ type: 'vmDelete', name: 'web-0' });
  t.same(steps(lab), ['create']);
});

t.test('a lost VM with a backup or a kept volume gets no empty successor', async (t) => {
  for (const data of [{ backedUp: true }, { keep: true }]) {
    const lab = afterRemoval(0, data);
    t.same(steps(lab), []);
    t.match(said(lab.apply({ type: 'vmSetStep', ...SET, step: { type: 'remove', ordinal: 0 } })), /is still needed/);
    lab.run({ type: 'vmDelete', name: 'web-0' });
    t.same(steps(lab), ['create'], 'until a user deletes it');
  }
});

t.test('a lost VM continues from its backup', async (t) => {
  const lab = afterRemoval(0, { backedUp: true });
  t.match(lab.state.vm('web-0')?.status.message, /backup restore web-0 --in-place/);
  restore(lab, 2);
  t.match(lab.state.vm('web-0'), { power: 'running', memberOf: { set: 'web' }, volumes: [{ place: { hostId: 2 } }] });
  t.same(steps(lab), []);
});
