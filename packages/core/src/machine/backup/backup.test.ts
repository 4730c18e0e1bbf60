import t from 'tap';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { vmSpecSchema } from '../../model/vm/vm.ts';
import { DataCluster, said, XFS } from '../snapshot/test-cluster.ts';
import { copiesOf } from '../warning/copies.ts';
import { warningsOf } from '../warning/warnings.ts';
import { activeJobs } from './queue.ts';
import { expired, vanished } from './stored.ts';

const HOUR_MS = 3_600_000;
const NOW = { type: 'backupNow', name: 'db', target: 'vault' } as const;
const OF = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };

class BackedUp extends DataCluster {
  constructor(can = XFS) {
    super({}, can);
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
    this.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  }

  job(type: BackupJob['type']): { hostId: number; job: string } {
    const { hostId = 0, name = '' } = activeJobs(this.state).find((one) => one.type === type) ?? {};
    return { hostId, job: name };
  }

  end(type: BackupJob['type'], ok = true): void {
    const made = ok && type === 'backup' ? { made: { id: OF.backup, atMs: this.wallMs, isBase: true } } : {};
    this.run({ type: 'backupEnd', ...this.job(type), ok, message: 'so it went', bytes: 0, ...made });
  }

  due(slotMs: number): number {
    this.run({ type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs });
    return activeJobs(this.state).filter(({ type }) => type === 'backup').length;
  }

  events(reason: string): string[] {
    return [...this.state.events()].filter((one) => one.reason === reason).map(({ message }) => message);
  }
}

t.test('only the snapshot of the last good backup stays, and only while it can be a base', async (t) => {
  const lab = new BackedUp();
  for (const ok of [true, true, false]) {
    lab.run(NOW);
    t.match(said(lab.apply(NOW)), /the last backup of VM db has not ended/);
    lab.end('backup', ok);
    t.same(
      lab.all('backup').map(({ id }) => id),
      [lab.db.backups?.good[0]?.base],
    );
  }
  t.match(lab.db.backups?.failure, { message: 'so it went' });
  t.match(said(lab.apply({ type: 'backupTargetRemove', name: 'vault' })), /schedule nightly uses backup target vault/);
  lab.run({ type: 'backupScheduleRemove', name: 'nightly' });
  lab.run({ type: 'backupTargetRemove', name: 'vault' });
  t.same([lab.all('backup'), lab.db.backups], [[], undefined]);
});

t.test('missed times make one backup, and a failure is tried three times', async (t) => {
  const lab = new BackedUp();
  t.equal(lab.due(lab.wallMs - 1), 0, 'a time from before the schedule does not count');
  lab.settle(72 * 3600);
  const slotMs = lab.wallMs - HOUR_MS;
  t.equal(lab.due(slotMs), 1);
  lab.end('backup');
  lab.settle(3600);
  t.same([lab.due(slotMs), lab.due(slotMs - 24 * HOUR_MS)], [0, 0]);
  lab.settle(24 * 3600);
  for (let look = 0; look < 12; look++) {
    if (lab.due(slotMs + 24 * HOUR_MS) > 0) lab.end('backup', false);
    lab.settle(600);
  }
  t.equal(lab.events('BackupFailed').length, 3);
  for (let look = 0; look < 3; look++) {
    lab.run({ type: 'backupOverdue', name: 'db', schedule: 'nightly' });
    t.equal(lab.events('BackupOverdue').length, Math.min(look, 1));
    lab.settle(4 * 3600);
  }
});

t.test('a pool without instant snapshots backs up running VMs too', async (t) => {
  const lab = new BackedUp({ backend: 'ext4', snapshots: 'copy', changes: false });
  t.equal(said(lab.apply(NOW)), 'ok');
  t.match(lab.all('backup'), [{ vm: 'db' }]);
});

t.test('retention runs alone, and the jobs of a lost host end', async (t) => {
  const lab = new BackedUp();
  lab.due(lab.wallMs);
  lab.end('backup');
  lab.run({ type: 'backupVerify', on: 2, of: OF });
  lab.run({ type: 'backupStart', ...lab.job('verify') });
  t.match(said(lab.apply({ type: 'backupStart', ...lab.job('prune') })), /must wait/);
  lab.reach(2, false);
  lab.settle(400 * 86_400);
  lab.run({ type: 'backupSweep', lost: [1] });
  t.equal(activeJobs(lab.state).length, 2, 'neither a wall clock nor a late word of the leader ends a job');
  lab.run({ type: 'backupSweep', lost: [2] });
  t.match(lab.events('BackupVerifyFailed'), [/has lost host n2/]);
  for (let start = 0; start < 4; start++) lab.run({ type: 'backupStart', ...lab.job('prune') });
  t.match(lab.events('BackupPruneFailed'), [/has stopped 3 times/]);
});

t.test('a schedule goes on after a clock was far ahead, and repeats a failure', async (t) => {
  const lab = new BackedUp();
  lab.settle(400 * 86_400);
  lab.due(lab.wallMs);
  lab.end('backup');
  lab.settle(-397 * 86_400);
  lab.run({ type: 'backupOverdue', name: 'db', schedule: 'nightly' });
  t.match(lab.events('BackupOverdue'), [/a clock has jumped/]);
  const slotMs = lab.wallMs;
  t.equal(lab.due(slotMs), 1);
  lab.end('backup', false);
  t.equal(lab.due(slotMs), 0);
  lab.settle(15 * 60);
  t.equal(lab.due(slotMs), 1);
});

t.test('a full pool leaves the record of changes alone, which takes no room', async (t) => {
  const lab = new BackedUp();
  lab.makesViews = true;
  lab.run(NOW);
  lab.end('backup');
  const base = lab.db.backups?.good[0]?.base;
  lab.run(NOW);
  lab.run({ type: 'backupEnd', ...lab.job('backup'), ok: false, message: '', bytes: 0, isPoolFull: true });
  t.same(
    lab.all('backup').map(({ id }) => id),
    [base],
  );
});

t.test('the snapshot of the last backup never blocks the next', async (t) => {
  const lab = new BackedUp();
  const backUp = () => {
    lab.run(NOW);
    lab.end('backup');
    return lab.db.backups?.good[0]?.base ?? '';
  };
  const base = backUp();
  lab.idle.add(1);
  lab.run(NOW);
  t.match(said(lab.apply({ type: 'snapshotDelete', id: base })), /belongs to a backup/, 'a job compares with it');
  lab.run({ type: 'snapshotFailed', hostId: 1, id: activeJobs(lab.state)[0]?.snapshot ?? '', failure: 'no room' });
  lab.end('backup', false);
  t.same(lab.all('backup'), []);
  t.match(lab.db.backups?.failure?.message, /to free space, so try again$/);
  lab.idle.clear();
  backUp();
  lab.run(NOW);
  lab.run({ type: 'backupEnd', ...lab.job('backup'), ok: false, message: '', bytes: 0, isPoolFull: true });
  t.same(lab.all('backup'), [], 'also when the pieces of a backup find no room');
  t.equal(said(lab.apply({ type: 'snapshotDelete', id: backUp() })), 'ok');
  backUp();
  lab.settle(31 * 3600);
  lab.run({ type: 'backupSweep' });
  t.equal(lab.all('backup').length, 1, 'a schedule keeps it');
  lab.run({ type: 'backupScheduleRemove', name: 'nightly' });
  lab.run({ type: 'backupSweep' });
  t.same(lab.all('backup'), []);
});

t.test('a target stays untidy until a prune has gone well, but no prune keeps it', async (t) => {
  const lab = new BackedUp();
  const untidy = () => lab.state.table('backuptarget').get('vault')?.untidy;
  const tidy = { type: 'backupTidy', name: 'vault', on: 2 } as const;
  lab.run({ type: 'backupDelete', on: 1, of: OF });
  for (const _ of [1, 2]) lab.run({ type: 'backupStart', ...lab.job('delete'), starts: 0 });
  t.match(activeJobs(lab.state), [{ starts: 1 }], 'a repeated start counts once');
  lab.run({ type: 'backupCancel', job: lab.job('delete').job });
  for (const ok of [false, true]) {
    t.ok(untidy());
    lab.run(tidy);
    lab.run({ type: 'backupStart', ...lab.job('prune') });
    t.match(activeJobs(lab.state), [{ type: 'prune', full: true }]);
    lab.end('prune', ok);
  }
  lab.run(tidy);
  t.same([untidy(), activeJobs(lab.state)], [undefined, []]);
  lab.run({ type: 'backupScheduleSet', name: 'nightly', changes: { keep: { last: 1 } } });
  lab.run(tidy);
  t.match(activeJobs(lab.state), [{ type: 'prune' }], 'a new retention applies without a new backup');
  lab.run({ type: 'backupScheduleRemove', name: 'nightly' });
  lab.run({ type: 'backupTargetRemove', name: 'vault' });
  t.same(activeJobs(lab.state), []);
});

t.test('a restore creates a waiting VM, or nothing', async (t) => {
  const lab = new BackedUp();
  const spec = (sizeMib: number) =>
    vmSpecSchema.parse({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib, keep: true }] } });
  const restore = {
    type: 'backupRestore' as const,
    name: 'copy',
    uid: 'u',
    spec: spec(100),
    on: 2,
    of: OF,
    labels: ['was'],
    after: 'start' as const,
  };
  t.match(said(lab.apply({ ...restore, name: 'db' })), /^VM db exists: choose another name/);
  t.match(said(lab.apply({ ...restore, spec: spec(5000) })), /cannot go to n2/);
  t.equal(lab.state.vm('copy'), undefined);
  lab.run(restore);
  const waiting = { created: true, origin: { type: 'outside' }, madeAs: 'was', place: { host: 'n2' } };
  t.match(lab.state.vm('copy'), { power: 'stopped', volumes: [waiting] });
  t.equal(lab.volumes.get(2)?.size, 0, 'the host makes no empty image');
  lab.run({ type: 'backupCancel', job: lab.job('restore').job });
  t.equal(lab.state.vm('copy')?.deleting, true);
  t.notOk(lab.state.vm('copy')?.volumes?.[0]?.keep, 'no empty volume stays');
});

t.test('a restore that is under way leaves no volume without data behind', async (t) => {
  const lab = new BackedUp();
  const spec = vmSpecSchema.parse({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
  lab.run({ type: 'backupRestore', name: 'copy', uid: 'u', spec, on: 2, of: OF, labels: [], after: 'start' });
  const { volumes, assignment } = lab.state.vm('copy') ?? {};
  t.match(said(lab.apply({ type: 'volumeDetach', uid: volumes?.[0]?.uid ?? '' })), /is being restored/);
  t.match(said(lab.apply({ type: 'volumeRecreate', name: 'copy' })), /is being restored/);
  lab.run({ type: 'vmDelete', name: 'copy', keepVolumes: true });
  lab.run({ type: 'vmRemoved', name: 'copy', uid: 'u', hostId: 2, epoch: assignment?.epoch ?? 0 });
  t.same([...lab.state.table('volume').all()], []);
});

t.test('a restored VM has the state version of its data, and so has its next backup', async (t) => {
  const lab = new BackedUp();
  const spec = vmSpecSchema.parse({ source: { kind: 'inline' } });
  const restore = { type: 'backupRestore', name: 'copy', uid: 'u', spec, on: 2, of: OF, after: 'stay' } as const;
  lab.run({ ...restore, labels: [], stateVersion: '24.11' });
  t.equal(lab.state.vm('copy')?.stateVersion, '24.11');
  lab.end('restore');
  lab.run({ ...NOW, name: 'copy' });
  t.equal(activeJobs(lab.state).find(({ type }) => type === 'backup')?.saved?.stateVersion, '24.11');
});

t.test('damage is a warning until a check has read the same data', async (t) => {
  const lab = new BackedUp();
  const codes = () => warningsOf(lab.state, lab.wallMs).map(({ code }) => code);
  const verify = (backup: string | undefined, end: { ok: boolean; isUnreadable?: true }) => {
    if (backup === undefined) lab.run({ type: 'backupTargetVerify', on: 1, name: 'vault' });
    else lab.run({ type: 'backupVerify', on: 1, of: { ...OF, backup: backup.repeat(64) } });
    lab.run({ type: 'backupEnd', ...lab.job('verify'), message: 'so it went', bytes: 0, ...end });
    return codes();
  };
  const good = { ok: true } as const;
  const damaged = { ok: false, isUnreadable: true } as const;
  t.same(verify('a', { ok: false }), [], 'a lost connection is no damage');
  t.same(verify('a', damaged), ['BackupUnreadable']);
  lab.run(NOW);
  lab.end('backup');
  t.equal(copiesOf(lab.state, lab.db, lab.wallMs).backup?.problem?.code, 'BackupUnreadable', 'of a later backup too');
  t.same(verify('b', good), ['BackupUnreadable']);
  t.same(verify('a', good), []);
  for (const backup of ['a', 'b']) verify(backup, damaged);
  t.same(verify('b', good), ['BackupUnreadable']);
  t.same(verify(undefined, good), []);
});

t.test('a failed prune is a warning until one goes well', async (t) => {
  const lab = new BackedUp();
  for (const ok of [false, true]) {
    lab.run({ type: 'backupTargetPrune', on: 1, name: 'vault' });
    lab.end('prune', ok);
    t.same(
      warningsOf(lab.state, lab.wallMs).map(({ key }) => key),
      ok ? [] : ['backuptarget/vault/prune'],
    );
  }
});

t.test('no backup expires in a damaged target', async (t) => {
  const lab = new BackedUp();
  const stored = [1, 2].map((order) => ({
    ...OF,
    id: String(order),
    order,
    vmUid: lab.db.uid,
    cluster: '',
    clusterId: lab.state.cluster?.id ?? '',
    atMs: lab.wallMs,
    consistency: 'stopped',
    sizeMib: 1,
    isWhole: true,
    schedule: 'nightly',
    scheduleIndex: lab.state.table('backupschedule').get('nightly')?.createdIndex,
  }));
  t.same(expired(lab.state, stored), [stored[0]]);
  lab.run({ type: 'backupVerify', on: 1, of: OF });
  lab.run({ type: 'backupEnd', ...lab.job('verify'), ok: false, message: '', bytes: 0, isUnreadable: true });
  t.same(expired(lab.state, stored), []);
});

t.test('a backup that another program has deleted no longer counts', async (t) => {
  const lab = new BackedUp();
  lab.due(lab.wallMs);
  lab.end('backup');
  t.same(vanished(lab.state, 'other', []), []);
  const end = { ok: true, message: '', bytes: 0, vanished: vanished(lab.state, 'vault', []) };
  lab.run({ type: 'backupEnd', ...lab.job('prune'), ...end });
  t.same([lab.db.backups?.good, lab.all('backup')], [[], []]);
  t.match(warningsOf(lab.state, lab.wallMs), [{ code: 'BackupFailed', message: /no longer finds backup aaaaaaaa/ }]);
});

t.test('a schedule whose labels no VM has is a warning', async (t) => {
  const lab = new BackedUp();
  lab.run({ type: 'backupScheduleSet', name: 'nightly', changes: { select: { tier: 'prod' } } });
  const found = () => warningsOf(lab.state, lab.wallMs).filter(({ code }) => code === 'ScheduleEmpty');
  t.match(found(), [{ name: 'nightly', message: /no VM has tier=prod/ }]);
  lab.create('web', { labels: { tier: 'prod' } });
  t.same(found(), []);
});

t.test('backups to another target do not end the warning about a failure', async (t) => {
  const lab = new BackedUp();
  lab.run({ type: 'backupTargetAdd', name: 'usb', settings: { repository: '/srv/usb', keyFile: '/key' } });
  const backUp = (target: string, ok: boolean) => {
    lab.run({ ...NOW, target });
    lab.end('backup', ok);
    return warningsOf(lab.state, lab.wallMs).map(({ message }) => message);
  };
  const warned = ['its backup to vault failed: so it went'];
  t.same([backUp('vault', false), backUp('usb', false), backUp('usb', true)], [warned, warned, warned]);
  t.same(backUp('vault', true), []);
});

t.test('a rename asks for a backup, and a scheduled one waits for its end', async (t) => {
  const lab = new BackedUp();
  lab.run(NOW);
  lab.end('backup');
  t.match(lab.apply({ type: 'vmRename', name: 'db', to: 'main' }), {
    values: { notes: 'n3xctl backup create main --target vault' },
  });
  lab.run({ type: 'vmRename', name: 'main', to: 'db' });
  lab.settle(3600);
  t.same([lab.due(lab.wallMs), lab.events('BackupFailed')], [0, []]);
  lab.stop();
  t.equal(lab.due(lab.wallMs), 1);
});

t.test('a restored VM has the hardware of its backup, and so have its clone and its next backup', async (t) => {
  for (const [saved, expected] of [
    [{}, 1],
    [{ hardware: 2 }, 2],
  ] as const) {
    const lab = new BackedUp();
    const spec = vmSpecSchema.parse({ source: { kind: 'inline' } });
    lab.run({
      type: 'backupRestore',
      name: 'copy',
      uid: 'u',
      spec,
      on: 2,
      of: OF,
      after: 'stay',
      labels: [],
      ...saved,
    });
    lab.end('restore');
    lab.run({ type: 'vmClone', name: 'copy', to: 'clone', uid: 'c', power: 'stopped' });
    lab.run({ ...NOW, name: 'copy' });
    t.same(
      ['copy', 'clone'].map((name) => lab.state.vm(name)?.hardware),
      [expected, expected],
    );
    t.equal(activeJobs(lab.state).find(({ type }) => type === 'backup')?.saved?.hardware, expected);
  }
});
