import t from 'tap';
import type { SavedState } from '../../model/backup/stored-backup.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { warningsOf } from '../warning/warnings.ts';
import { activeJobs } from './queue.ts';
import { chooseState, expiredStates, savesState } from './saved-states.ts';

const DAY_MS = 86_400_000;

function saved(digit: string, index: number, more: Partial<SavedState> = {}): SavedState {
  const id = `${digit}${index}`.padEnd(64, 'f');
  return { id, cluster: 'n3x', clusterId: digit.repeat(32), host: 'n1', index, atMs: index, formerly: [], ...more };
}

t.test('the log says which state is the newest, whatever the clock said', async (t) => {
  const states = [saved('a', 5, { atMs: 900 }), saved('a', 7), saved('a', 6)];
  t.equal(chooseState(states, {}).index, 7);
  t.equal(chooseState(states, { state: 'a5ffffff' }).index, 5);
  t.throws(() => chooseState(states, { state: '12345678' }), { code: 'N3X_NOT_FOUND', message: /from a7ffffff/ });
});

t.test('a recovered cluster counts once, and a drill never hides the real cluster', async (t) => {
  const states = [saved('a', 5), saved('b', 1000, { formerly: [{ clusterId: 'a'.repeat(32), atMs: 6 }] })];
  t.equal(chooseState(states, {}).index, 1000);
  t.equal(chooseState(states, { cluster: 'aaaaaaaa' }).index, 5);
  states.push(saved('a', 7), saved('c', 3, { cluster: 'shop' }));
  t.throws(() => chooseState(states, { cluster: 'n3x' }), { code: 'N3X_INVALID', message: /bbbbbbbb .* aaaaaaaa / });
  t.equal(chooseState(states, { cluster: 'shop' }).index, 3);
  t.throws(() => chooseState(states, { cluster: 'shoq' }), { code: 'N3X_NOT_FOUND' });
});

t.test('a prune keeps three states, one of each of seven days, and all of other clusters', async (t) => {
  const { state } = new DataCluster();
  const clusterId = state.cluster?.id ?? '';
  const own = Array.from({ length: 18 }, (_, at) => saved('a', at, { clusterId, atMs: (at * DAY_MS) / 2 }));
  const states = [...own, saved('b', 0)];
  const gone = expiredStates(state, 'vault', { stored: [], states });
  const left = states.filter(({ id }) => !gone.includes(id)).map(({ index }) => index);
  t.strictSame(left, [5, 7, 9, 11, 13, 15, 16, 17, 0]);
});

t.test('scheduled backups share a fresh state, and a failure is a warning until the next one', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const backUp = (failure: { failure?: string }) => {
    lab.run({ type: 'backupNow', name: 'db', target: 'vault' });
    const [job] = activeJobs(lab.state);
    if (job === undefined) throw new Error('there is no job');
    const made = { id: 'a'.repeat(64), atMs: lab.wallMs, isBase: false };
    const state = { index: lab.state.index, ...failure };
    lab.run({ type: 'backupEnd', hostId: 1, job: job.name, bytes: 1, ok: true, message: '', made, state });
    return { ...job, schedule: 'nightly' };
  };
  const warns = () => warningsOf(lab.state, lab.wallMs).some(({ code }) => code === 'StateNotSaved');
  t.ok(savesState(lab.state, backUp({ failure: 'it is full' })));
  t.ok(warns());
  const job = backUp({});
  t.notOk(warns());
  t.notOk(savesState(lab.state, job));
  for (const other of [{ schedule: undefined }, { vm: 'new' }, { createdAtMs: 0 }, { createdAtMs: lab.wallMs * 2 }])
    t.ok(savesState(lab.state, { ...job, ...other }), JSON.stringify(other));
});
