import t from 'tap';
import { guarded } from '../access/test-access.ts';
import { withData } from '../access/test-data.ts';
import { objectView } from './object-view.ts';

t.test('a watch shows a volume and a schedule as their lists do', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  const uid = data.vm('db');
  data.stop('db');
  t.equal((await lab.root('POST', `/v1/volumes/${uid}/detach`, {})).status, 200);
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.must({ type: 'backupScheduleAdd', name: 'nightly', settings });
  const { state } = data;
  for (const [kind, path] of [
    ['volume', 'volumes'],
    ['backupschedule', 'backup-schedules'],
  ] as const) {
    const listed = await lab.root('GET', `/v1/${path}`);
    // Any time before the schedule's next run gives the same view.
    const nowMs = Number(listed.at('items.0.nextAtMs') ?? 1) - 1;
    const watched = [...state.table(kind).all()].map((object) => objectView(state, object, 1, nowMs));
    t.equal(watched.length, 1);
    t.strictSame(JSON.parse(JSON.stringify(watched)), listed.at('items'));
  }
});
