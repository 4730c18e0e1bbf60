import t from 'tap';
import { nextSteps } from '../../control/vm-sets.ts';
import { sampleSpec } from '../sample.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const SET = { name: 'web', uid: 'set' } as const;

/** A set whose only VM was on n3, which has been removed. */
function afterRemoval(replicateSeconds: number): DataCluster {
  const lab = new DataCluster();
  const template = sampleSpec({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
  lab.run({ type: 'vmSetCreate', ...SET, template, replicas: 1, maxUnavailable: 1, onFailure: 'rollback' });
  lab.run({ type: 'vmSetStep', ...SET, step: { type: 'create', ordinal: 0 } });
  lab.must(lab.assign('web-0', 3));
  lab.settle();
  lab.run({ type: 'volumeSet', uid: lab.state.vm('web-0')?.volumes?.[0]?.uid ?? '', changes: { replicateSeconds } });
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
