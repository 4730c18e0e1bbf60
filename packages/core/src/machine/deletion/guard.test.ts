import t from 'tap';
import { planCollection } from '../../collection/plan.ts';
import { planSets } from '../../control/vm-sets.ts';
import { activeJobs } from '../backup/queue.ts';
import type { Command } from '../command.ts';
import { sampleSpec } from '../sample.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const PROTECT = { type: 'vmProtect', name: 'db', isOn: true } as const;
const LIFT = { ...PROTECT, isOn: false } as const;
const BACKUP = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
const DISK = { source: { kind: 'inline' as const, volumes: [{ name: 'data', sizeMib: 100 }] } };

/** `db` is stopped and protected. It has a user's snapshot, scheduled ones, and a volume from before a restore. */
function withData() {
  const lab = new DataCluster({ failover: 'restart' });
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: 60, retention: { last: 2 } } });
  lab.settle(60);
  lab.run({ type: 'vmSnapshot', name: 'db', as: 'old' });
  lab.stop();
  lab.run(PROTECT);
  const replaced = lab.uid(1);
  const snapshot = lab.all('user')[0]?.id ?? '';
  lab.run({ type: 'volumeRestore', uid: replaced, snapshot });
  lab.create('other');
  return { lab, replaced, snapshot };
}

const LOSSES: Record<string, (made: ReturnType<typeof withData>) => Command> = {
  delete: () => ({ type: 'vmDelete', name: 'db' }),
  'delete with kept volumes': () => ({ type: 'vmDelete', name: 'db', keepVolumes: true }),
  release: () => ({ type: 'vmRelease', name: 'db' }),
  wipe: () => ({ type: 'volumeRecreate', name: 'db' }),
  detach: ({ lab }) => ({ type: 'volumeDetach', uid: lab.uid() }),
  disposable: ({ lab }) => ({
    type: 'vmUpdate',
    name: 'db',
    spec: { ...lab.db.spec, disposable: true },
    rebuild: false,
  }),
  'the replaced volume': ({ replaced }) => ({ type: 'volumeDelete', uid: replaced }),
  'the replaced volume for another VM': ({ replaced }) => ({ type: 'volumeAttach', name: 'other', uid: replaced }),
  'the replaced volume for a new VM': ({ replaced: from }) => {
    const spec = sampleSpec({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100, from }] } });
    return { type: 'vmCreate', name: 'new', uid: 'new', spec, power: 'stopped' };
  },
  snapshot: ({ snapshot }) => ({ type: 'snapshotDelete', id: snapshot }),
  'scheduled snapshot': ({ lab }) => ({ type: 'snapshotDelete', id: lab.all('schedule')[0]?.id ?? '' }),
  'smaller retention': ({ lab }) => ({ type: 'volumeSet', uid: lab.uid(), changes: { retention: { last: 1 } } }),
  'shorter interval': ({ lab }) => ({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: 5 } }),
  backup: () => ({ type: 'backupDelete', on: 1, of: BACKUP }),
};

for (const [what, loss] of Object.entries(LOSSES)) {
  t.test(`${what}: refused without a trace, until the protection is lifted`, async (t) => {
    const made = withData();
    const { lab } = made;
    lab.apply({ type: 'vmSetPower', name: 'other', power: 'stopped' });
    const objects = () => [...lab.state.objects()].filter(({ kind }) => kind !== 'request');
    const before = objects();
    t.match(lab.apply(loss(made)), {
      error: { code: 'N3X_REFUSED', message: /^VM db is protected, .+ unprotect db`$/, details: { protected: true } },
    });
    t.strictSame([objects(), lab.last.objectChanges], [before, []]);
    lab.run(LIFT);
    t.equal(said(lab.apply(loss(made))), 'ok');
  });
}

t.test('the life of a protected VM goes on', async (t) => {
  const { lab, snapshot } = withData();
  t.match(lab.apply(PROTECT), { changed: false });
  const [oldest] = lab.all('schedule');
  for (const _ of [1, 2]) lab.settle(60);
  t.same([lab.all('schedule').length, lab.state.table('snapshot').get(oldest?.id)], [2, undefined]);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { retention: { last: 3 }, replicateSeconds: 60 } });
  lab.run({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 110 });
  lab.run({ type: 'volumeRestore', uid: lab.uid(), snapshot, as: 'copy' });
  const copy = [...lab.state.table('volume').all()].find(({ name }) => name === 'copy');
  lab.run({ type: 'volumeDelete', uid: copy?.uid ?? '' });
  lab.run({ type: 'vmDelete', name: 'other' });
  lab.settle(60);
  lab.lose();
  lab.run({ type: 'vmUseReplica', name: 'db', snapshot: lab.all('replica').at(-1)?.id ?? '', acceptLoss: true });
  t.match(lab.db, { protected: true, assignment: { hostId: 2 } });
});

t.test('a volume that is being restored may be restored again, but not detached with its snapshots', async (t) => {
  const { lab, snapshot } = withData();
  for (const _ of [1, 2]) t.equal(said(lab.apply({ type: 'volumeRestore', uid: lab.uid(), snapshot })), 'ok');
  t.match(said(lab.apply({ type: 'volumeDetach', uid: lab.uid() })), /VM db is protected/);
});

t.test('a backup schedule cannot get a smaller retention', async (t) => {
  const { lab } = withData();
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  lab.run({ type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: lab.wallMs });
  const change = (changes: object) => said(lab.apply({ type: 'backupScheduleSet', name: 'nightly', changes }));
  const answers = [{ keep: { days: 1 } }, { at: ['02:30', '14:30'] }, { keep: { days: 8 } }].map(change);
  t.match(answers, [/VM db is protected/, /delete its backups sooner/, /^ok$/]);
});

t.test('a set keeps its protected VM, also when that is lost', async (t) => {
  const lab = new DataCluster();
  const name = 'web';
  const template = sampleSpec({ ...DISK, failover: 'stay' });
  lab.run({ type: 'vmSetCreate', name, uid: 'set', template, replicas: 2, maxUnavailable: 2, onFailure: 'pause' });
  const step = (): number => planSets(lab.state).filter((one) => 'command' in one && lab.apply(one.command)).length;
  step();
  lab.must(lab.assign('web-0', 3));
  lab.run({ ...PROTECT, name: 'web-0' });
  t.match(said(lab.apply({ type: 'vmSetScale', name, replicas: 0 })), /VM web-0 is protected/);
  t.match(said(lab.apply({ type: 'vmSetDelete', name })), /VM web-0 is protected/);
  t.match(lab.state.vm('web-1'), { deleting: false }, 'the other VM stays too');
  lab.run({ type: 'vmSetScale', name, replicas: 1 });
  t.match(said(lab.apply({ ...PROTECT, name: 'web-1' })), /it is being deleted/);
  lab.run({ type: 'vmSetUpdate', name, template: { ...template, disposable: true }, rebuild: false });
  step();
  t.match(lab.state.table('vmset').get(name)?.revisions.at(-1), { outcome: 'failed', message: /web-0 is protected/ });
  lab.reach(3, false);
  lab.run({ type: 'hostRemove', name: 'n3', force: false });
  lab.run({ type: 'hostRemoved', hostId: 3 });
  step();
  t.same([step(), lab.state.vm('web-0')?.status.phase], [0, 'lost']);
});

t.test('a plan keeps a protected VM, and a plan from before the protection is refused', async (t) => {
  const lab = new DataCluster();
  const plan = (objects: Parameters<typeof planCollection>[2]['objects']) => {
    const context = { uid: () => 'u', sees: () => true, refusal: () => undefined };
    const steps = planCollection(lab.state, 'app', { objects, prune: true, take: true }, context);
    for (let next = steps.next(); ; next = steps.next()) if (next.done) return next.value;
  };
  lab.run(plan([{ kind: 'vm', name: 'db', spec: lab.db.spec }]).command);
  const earlier = plan([{ kind: 'vm', name: 'new', spec: sampleSpec() }]);
  lab.run(PROTECT);
  t.match(plan([]).view.objects, [{ name: 'db', action: 'keep', notes: [/VM db is protected/] }]);
  t.match(said(lab.apply(earlier.command)), /VM db is protected/);
  t.equal(lab.state.vm('new'), undefined);
});

t.test('no protection is promised that cannot be kept', async (t) => {
  t.match(said(new DataCluster({ disposable: true }).apply(PROTECT)), /is disposable.+--no-disposable/);
  const lab = new DataCluster();
  t.match(lab.apply({ ...PROTECT, name: 'dv' }), { error: { code: 'N3X_NOT_FOUND' } });
  t.match(lab.apply({ ...PROTECT, ifModifiedIndex: 1 }), { error: { code: 'N3X_CONFLICT' } });
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  lab.run({ type: 'backupDelete', on: 1, of: BACKUP });
  t.match(said(lab.apply(PROTECT)), `job ${activeJobs(lab.state)[0]?.name} deletes one of its backups`);
  lab.run({ type: 'backupRestore', name: 'copy', uid: 'c', spec: sampleSpec(DISK), on: 2, labels: [], after: 'stay' });
  t.match(said(lab.apply({ ...PROTECT, name: 'copy' })), /is being created from a backup or a file by job/);
  lab.run({ type: 'vmDelete', name: 'db' });
  t.match(said(lab.apply(PROTECT)), /it is being deleted/);
});
