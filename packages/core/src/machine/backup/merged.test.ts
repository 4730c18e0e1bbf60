import t from 'tap';
import type { StoredBackup } from '../../model/backup/stored-backup.ts';
import { LONE_ID, loneCluster, mergeInto } from '../merge/test-merge.ts';
import { Transaction } from '../state/transaction.ts';
import { JudgedCluster } from '../test-judged.ts';
import { withMergedBackups } from './merged.ts';
import { expired, isOfCurrentProject, isOwn, newestFirst } from './stored.ts';

const target = new JudgedCluster();
const lone = loneCluster();
// The log of the merged cluster is the longer one.
for (let count = 0; count < 50; count++) lone.apply({ type: 'vmDelete', name: 'none' });
for (const cluster of [target, lone]) {
  cluster.apply({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/mnt/nas', keyFile: '/key' } });
  const settings = { target: 'nas', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { last: 2 } };
  cluster.apply({ type: 'backupScheduleAdd', name: 'nightly', settings });
  cluster.apply({ type: 'projectCreate', name: 'shop', quotas: {} });
  const schedule = cluster.state.table('backupschedule').get('nightly');
  const tx = new Transaction(cluster.state, cluster.state.index, 0);
  if (schedule !== undefined) tx.put({ ...schedule, agingIndex: cluster === lone ? 57 : 2 });
  tx.finish();
}
lone.create('db');
for (let count = 0; count < 10; count++) lone.apply({ type: 'vmDelete', name: 'none' });
t.ok(mergeInto(target, lone).ok);
const { state } = target;
const scheduleIndexIn = (one: JudgedCluster) => one.state.table('backupschedule').get('nightly')?.createdIndex;

function backup(id: string, order: number, changes: Partial<StoredBackup> = {}): StoredBackup {
  const made = { cluster: 'solo', clusterId: LONE_ID, schedule: 'nightly', scheduleIndex: scheduleIndexIn(lone) };
  // The clock ran backwards.
  const rest = { atMs: 1e6 - order, consistency: '', sizeMib: 1, isWhole: true };
  return { id, order, target: 'nas', vm: 'db', vmUid: 'uid-db', ...made, ...rest, ...changes };
}

const listed = (...stored: StoredBackup[]) => withMergedBackups(state.cluster, { stored }).stored;
const ids = (backups: readonly StoredBackup[]) => backups.map(({ id }) => id);

t.test('old backups come before all new ones, in their own order, and expire with them', async (t) => {
  const own = { clusterId: state.cluster?.id ?? '', scheduleIndex: scheduleIndexIn(target), atMs: 0 };
  const all = listed(backup('first', 57), backup('new', state.index + 1, own), backup('second', 60));
  t.same(ids(newestFirst(state, all)), ['new', 'second', 'first']);
  t.same(ids(expired(state, all)), ['first']);
});

t.test(
  'no schedule deletes the backups of a deleted one, or those that the merged cluster knew nothing of',
  async (t) => {
    const ofDeleted = [10, 11, 12].map((order) => backup('a', order, { scheduleIndex: scheduleIndexIn(target) }));
    const unknown = [1, 2, 3].map((later) => backup('b', lone.state.index + later));
    t.same(expired(state, listed(...ofDeleted, ...unknown)), []);
  },
);

t.test('the backups of a deleted VM expire as they would have without the merge', async (t) => {
  const gone = { vm: 'gone', vmUid: 'uid-gone' };
  const own = { ...gone, clusterId: state.cluster?.id ?? '', scheduleIndex: scheduleIndexIn(target) };
  const ofDb = [backup('db1', 61), backup('db2', 62)];
  const expiredOf = (...stored: StoredBackup[]) => ids(expired(state, listed(...ofDb, ...stored)));
  t.same(expiredOf(backup('a', 3, own), backup('b', 4, own)), [], "another cluster's backups are no later ones");
  t.same(expiredOf(backup('a', 57, gone), backup('b', 58, gone)), ['a'], 'those of its own cluster are');
  t.same(expiredOf(backup('a', 55, gone), backup('b', 56, gone)), [], 'one from before its schedule aged keeps all');
});

t.test("a project's members see only the backups of the project that came along", async (t) => {
  const all = listed(backup('now', 60, { vm: 'shop.db' }), backup('earlier', 20, { vm: 'shop.db' }));
  t.same(ids(all.filter((one) => isOwn(state, one) && isOfCurrentProject(state, one))), ['now']);
});
