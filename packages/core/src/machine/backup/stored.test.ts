import t from 'tap';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import type { StoredBackup } from '../../model/backup/stored-backup.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';
import { Transaction } from '../state/transaction.ts';
import { expired, isOfCurrentProject, isOfDeletedVm, meantByName, newestFirst } from './stored.ts';

const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { last: 1 } };

/** A cluster with a schedule, and backups that differ from that schedule's usual one. The first is the newest. */
function scene(others: Partial<StoredBackup>[], schedule: Partial<BackupSchedule> = { createdIndex: 5 }) {
  const lab = new SampleCluster();
  lab.apply({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const nightly = { kind: 'backupschedule', name: 'nightly', settings, createdAtMs: 0, modifiedIndex: 1 } as const;
  new Transaction(lab.state, lab.state.index, 0).put({ ...nightly, ...schedule });
  const stored = others.map((one, at) => ({
    id: '',
    target: 'vault',
    vm: 'db',
    vmUid: 'a',
    cluster: '',
    clusterId: lab.state.cluster?.id ?? '',
    schedule: 'nightly',
    scheduleIndex: schedule.createdIndex,
    atMs: 50_000 - at,
    order: 100 - at,
    consistency: '',
    sizeMib: 1,
    isWhole: true,
    ...one,
  }));
  return { lab, stored, expired: () => expired(lab.state, stored).map(({ id }) => id) };
}

t.test('retention deletes only old backups of its own schedules', async (t) => {
  const { expired } = scene([
    { id: 'newest, under a slow clock', atMs: 1 },
    { id: 'old' },
    { id: 'by hand', schedule: null },
    { id: 'foreign', clusterId: 'x' },
    { id: 'deleted VM', vmUid: 'b' },
    { id: 'removed', schedule: 'weekly' },
    { id: 'of an earlier schedule with this name', scheduleIndex: 4 },
    { id: 'of a schedule of an earlier build', scheduleIndex: undefined, order: undefined },
    { id: 'step', isWhole: false },
    { id: 'foreign step', isWhole: false, clusterId: 'x' },
  ]);
  t.same(expired(), ['step', 'old']);
});

t.test('a schedule of an earlier build goes on with the backups that it has made since its creation', async (t) => {
  const others = [{ id: 'newest' }, { id: 'old' }, { id: 'older', order: undefined }, { id: 'before', atMs: 9 }];
  t.same(scene(others, { createdAtMs: 5_000 }).expired(), ['old', 'older']);
});

t.test('retention spares a backup until its restore has ended', async (t) => {
  const of = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
  const { lab, expired } = scene([{ id: 'newest' }, { id: of.backup }]);
  lab.apply({ type: 'backupRestore', name: 'db', uid: 'u', spec: sampleSpec(), on: 1, of, labels: [], after: 'start' });
  t.same(expired(), []);
  lab.apply({ type: 'backupCancel', job: `j${lab.state.index}` });
  t.same(expired(), [of.backup]);
});

t.test('the log orders the backups of each cluster, whatever their clocks said', async (t) => {
  const { lab, stored } = scene([
    { id: 'of an earlier build, from the future', atMs: 9, order: undefined },
    { id: 'foreign first', atMs: 8, order: 1, clusterId: 'x' },
    { id: 'first', atMs: 7, order: 10 },
    { id: 'second', atMs: 6, order: 20 },
    { id: 'foreign second', atMs: 5, order: 2, clusterId: 'x' },
  ]);
  t.same(
    newestFirst(lab.state, stored).map(({ id }) => id),
    ['second', 'foreign second', 'first', 'of an earlier build, from the future', 'foreign first'],
  );
});

t.test('the log says whether a backup is of a living project, whatever the clocks said', async (t) => {
  const slow = { vm: 'shop.db', atMs: 0 };
  const fast = { vm: 'shop.db', atMs: 9e12 };
  const { lab, stored } = scene([slow, { ...fast, order: 1 }, { ...fast, order: undefined }]);
  lab.apply({ type: 'projectCreate', name: 'shop', quotas: {} }, { atMs: 5_000 });
  t.same(
    stored.map((one) => isOfCurrentProject(lab.state, one)),
    [true, false, false],
  );
});

t.test('retention spares the backups of the time that a recovery has lost', async (t) => {
  const { lab, expired } = scene([{ id: 'newest' }, { id: 'lost', order: 50 }, { id: 'known', order: 40 }]);
  Object.assign(lab.state.cluster ?? {}, { recoveries: [{ lastIndex: 40, index: 90 }] });
  t.same(expired(), ['known']);
});

t.test('a name means the VM that has it now, and else the last one that had it', async (t) => {
  const { lab, stored } = scene([{ id: 'renamed and deleted' }, { id: 'own', vmUid: 'uid-db' }]);
  t.equal(meantByName(lab.state, stored)?.id, 'renamed and deleted');
  lab.create('db');
  t.equal(meantByName(lab.state, stored)?.id, 'own');
});

t.test('the backups of a deleted VM expire as its schedule goes on, but never the last', async (t) => {
  const old = ['last', 'second', 'third'].map((id, at) => ({ id, order: 50 - at }));
  const after = (runs: number, agingIndex = 50) => {
    const later = Array.from({ length: 2 * runs }, (_, at) => ({ vmUid: at % 2 === 0 ? 'uid-b' : 'uid-c' }));
    const schedule = { createdIndex: 5, agingIndex, settings: { ...settings, keep: { last: 3 } } };
    const made = scene([...later, ...old.map((one) => ({ ...one, vmUid: 'uid-db' }))], schedule);
    for (const name of ['b', 'c']) made.lab.create(name);
    return made;
  };
  t.same(
    [0, 1, 3].map((runs) => after(runs).expired()),
    [[], ['third'], ['second', 'third']],
  );
  t.same(after(3, 51).expired(), [], 'it was deleted before the upgrade');
  const { lab, expired } = after(3);
  lab.create('db');
  t.same(expired(), [], 'it exists, and only gets no backups');
});

t.test('copies expire only while their schedule makes them, and stand in for a damaged target', async (t) => {
  const copies = ['new', 'old'].map((id) => ({ id, target: 'offsite', original: 'x' }));
  t.same(scene(copies).expired(), []);
  const { lab, stored, expired } = scene(copies, { createdIndex: 5, settings: { ...settings, copyTo: 'offsite' } });
  const both = stored.flatMap((one) => [one, { ...one, target: 'vault', original: undefined }]);
  t.same([expired(), newestFirst(lab.state, both)[0]?.target], [['old'], 'vault']);
  Object.assign(lab.state.table('backuptarget').get('vault') ?? {}, { unreadable: { message: '' } });
  t.same([expired(), newestFirst(lab.state, both)[0]?.target], [[], 'offsite']);
});

t.test('a VM counts as deleted only if the state has seen its backup made', async (t) => {
  const { lab, stored } = scene([
    { id: 'exists', vmUid: 'b' },
    { id: 'deleted', order: 10 },
    { id: 'later', order: 100 },
    { id: 'of an early build', order: undefined },
    { id: 'foreign', clusterId: 'x' },
  ]);
  const deleted = () => stored.filter((one) => isOfDeletedVm(lab.state, new Set('b'), one)).map(({ id }) => id);
  t.same(deleted(), ['deleted', 'later', 'of an early build']);
  const { cluster } = lab.state;
  const recovery = { fromClusterId: 'fe'.repeat(16), cause: 'restored', atMs: 1, lastIndex: 50, index: 1000 } as const;
  if (cluster !== undefined) lab.state.put({ ...cluster, recoveries: [recovery] });
  t.same(deleted(), ['deleted']);
});
