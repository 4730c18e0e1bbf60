import t from 'tap';
import { activeJobs } from '../machine/backup/queue.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { BackupControl } from './backups.ts';

/** A cluster whose leader is n1. `look` lets its controller decide at a monotonic time, and returns the active jobs. */
function led() {
  const lab = new DataCluster();
  const control = new BackupControl();
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const peers = new Map([[2, { match: 0, lastHeardMs: null, heardSinceMs: null, unreachableSinceMs: 0 }]]);
  const look = (nowMs: number) => {
    for (const decision of control.plan(lab.state, nowMs, { selfId: 1, wallMs: lab.wallMs, peers })) {
      if (decision.type === 'command') lab.run(decision.command);
    }
    return activeJobs(lab.state);
  };
  return { lab, look };
}

t.test('the leader times a lost host by its own clock, and another host takes over the prune', async (t) => {
  const { lab, look } = led();
  lab.run({ type: 'backupTargetPrune', on: 2, name: 'vault' });
  lab.reach(2, false);
  lab.settle(-400 * 86_400);
  t.match(look(299_000), [{ hostId: 2 }]);
  t.same(look(301_000), []);
  t.match(look(312_000), [{ type: 'prune', hostId: 1 }]);
});

t.test('the jobs of a host that a recovery has left behind end immediately', async (t) => {
  const { lab, look } = led();
  lab.run({ type: 'backupTargetVerify', on: 3, name: 'vault' });
  lab.reach(3, false);
  t.same(look(0), []);
});

t.test('a failed prune goes to a host that has used the target', async (t) => {
  const { lab, look } = led();
  for (const [hostId, ok] of [
    [2, true],
    [1, false],
  ] as const) {
    lab.run({ type: 'backupTargetPrune', on: hostId, name: 'vault' });
    lab.run({ type: 'backupEnd', hostId, job: activeJobs(lab.state)[0]?.name ?? '', ok, message: '', bytes: 0 });
  }
  look(0);
  t.match(look(11_000), [{ type: 'prune', hostId: 2 }]);
});

t.test('a prune that keeps failing is repeated ever more rarely', async (t) => {
  const { lab, look } = led();
  lab.run({ type: 'backupTargetPrune', on: 1, name: 'vault' });
  let prunes = 0;
  for (let nowMs = 0; nowMs < 3_600_000; nowMs += 5_000) {
    for (const { name: job } of look(nowMs)) {
      look(nowMs + 1_000);
      lab.run({ type: 'backupEnd', hostId: 1, job, ok: false, message: 'no', bytes: 0 });
      prunes += 1;
    }
  }
  t.equal(prunes, 9);
});

t.test('a paused cluster neither prunes nor makes scheduled backups, until it goes on', async (t) => {
  const { lab, look } = led();
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  lab.run({ type: 'backupTargetPrune', on: 1, name: 'vault' });
  const job = activeJobs(lab.state)[0]?.name ?? '';
  lab.run({ type: 'backupEnd', hostId: 1, job, ok: false, message: '', bytes: 0 });
  const due = () => lab.apply({ type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: lab.wallMs });
  lab.run({ type: 'clusterSet', settings: { paused: true } });
  due();
  lab.apply({ type: 'backupTidy', name: 'vault', on: 1 });
  t.same([look(0), look(3_600_000)], [[], []]);
  lab.run({ type: 'clusterSet', settings: { paused: false } });
  look(3_700_000);
  due();
  t.same(
    look(3_800_000)
      .map(({ type }) => type)
      .sort(),
    ['backup', 'prune'],
  );
});
