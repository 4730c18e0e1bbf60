import t from 'tap';
import { activeJobs } from '../backup/queue.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { copiesOf } from './copies.ts';
import { foldWarnings, warningsOf } from './warnings.ts';

const HOUR_MS = 3_600_000;
const YEAR_MS = 400 * 24 * HOUR_MS;

class Lab extends DataCluster {
  copies(laterMs = 0) {
    return copiesOf(this.state, this.db, this.wallMs + laterMs);
  }

  warnings(laterMs = 0): string[] {
    return warningsOf(this.state, this.wallMs + laterMs).map(({ key, code }) => `${key} ${code}`);
  }

  schedule(): void {
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
    this.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  }

  /** Lets an hour pass, and the schedule make a backup. */
  backUp(ok: boolean): void {
    this.settle(3600);
    this.run({ type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: this.wallMs });
    const job = activeJobs(this.state).find(({ type }) => type === 'backup')?.name ?? '';
    const made = ok ? { made: { id: 'a'.repeat(64), atMs: this.wallMs, isBase: true } } : {};
    this.run({ type: 'backupEnd', hostId: 1, job, ok, message: 'the disk is full', bytes: 0, ...made });
  }

  /** The warnings about the copies of `db`. */
  codes(laterMs = 0): (string | undefined)[] {
    const { backup, replica, snapshot } = this.copies(laterMs);
    return [backup, replica, snapshot].flatMap((copy) => copy?.problem?.code ?? []);
  }
}

t.test('a VM has no answer until it has a copy, or should have one', async (t) => {
  const lab = new Lab();
  t.same(lab.copies(), { backup: undefined, replica: undefined, snapshot: undefined });
  lab.run({ type: 'vmSnapshot', name: 'db', as: 'before' });
  t.same(lab.copies(YEAR_MS).snapshot, { atMs: lab.wallMs, isCurrent: false }, 'a manual one is never late');
});

t.test('a backup is as asked, fails, is overdue, and is as asked again', async (t) => {
  const lab = new Lab();
  lab.schedule();
  t.same(lab.copies(HOUR_MS).backup, {
    atMs: null,
    isCurrent: false,
    asked: { withoutMs: HOUR_MS, isLate: false, failures: 0 },
  });
  t.same([lab.codes(30 * HOUR_MS), lab.codes(30 * HOUR_MS + 1)], [[], ['BackupOverdue']], 'also without any job');
  lab.backUp(true);
  const { wallMs: atMs } = lab;
  lab.backUp(false);
  t.match(lab.copies().backup, {
    atMs,
    asked: { withoutMs: HOUR_MS, isLate: false, failures: 1 },
    problem: { code: 'BackupFailed', message: 'its backup to vault failed: the disk is full' },
  });
  t.match(lab.copies(30 * HOUR_MS).backup?.problem, { code: 'BackupOverdue', message: /nightly .* the disk is full$/ });
  t.ok(lab.warnings().includes('vm/db/backup BackupFailed'));
  t.ok(lab.warnings(30 * HOUR_MS).includes('vm/db/backup BackupOverdue'), 'the key stays');
  lab.backUp(true);
  t.same(lab.codes(), []);
});

t.test('a failed backup without a schedule is a warning too, for a while', async (t) => {
  const lab = new Lab();
  lab.schedule();
  lab.backUp(false);
  lab.run({ type: 'backupScheduleRemove', name: 'nightly' });
  t.same([lab.codes(), lab.codes(31 * HOUR_MS)], [['BackupFailed'], []]);
});

t.test('a replica is late after the limit of loss, unless the VM has not run since', async (t) => {
  const lab = new Lab({ failover: 'restart', maxLossSeconds: 900 });
  t.same([lab.codes(900_000), lab.codes(900_001)], [[], ['ReplicaLate']]);
  const [hostId = 0] = lab.db.replication?.hostIds ?? [];
  lab.reach(hostId, false);
  t.match(lab.copies().replica?.problem, { code: 'ReplicaFailed', message: /^n\d holds its replicas, and is unreach/ });
  lab.reach(hostId, true);
  lab.stop();
  lab.settle(300);
  t.match(lab.copies(YEAR_MS).replica, { isCurrent: true, asked: { withoutMs: 0 }, problem: undefined });
});

t.test('a new VM has time for its first replica', async (t) => {
  const lab = new Lab();
  lab.idle.add(2).add(3);
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 60 } });
  t.equal(lab.copies().replica?.atMs, null);
  t.same([lab.codes(), lab.codes(240_001)], [[], ['ReplicaLate']]);
});

t.test('scheduled snapshots are late, or fail for a reason', async (t) => {
  const lab = new Lab();
  lab.run({ type: 'volumeSet', uid: lab.uid(1), changes: { snapshotSeconds: 60 } });
  t.same([lab.codes(240_000), lab.codes(240_001)], [[], ['SnapshotLate']]);
  lab.run({ type: 'volumeSnapshot', uid: lab.uid(0), as: 'other' });
  t.equal(lab.copies(240_001).snapshot?.asked?.failures, 1, 'a snapshot of another volume does not help');
  lab.pool(1, { can: { backend: 'tmpfs', snapshots: 'none', changes: false } });
  t.match(lab.copies().snapshot?.problem, { code: 'SnapshotFailed', message: /^volume log gets no snapshots: pool/ });
});

t.test('a copy from the future is never fresh', async (t) => {
  const lab = new Lab({ failover: 'restart', maxLossSeconds: 900 });
  lab.schedule();
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: 3600 } });
  lab.settle(YEAR_MS / 1000);
  lab.backUp(true);
  t.same([lab.codes(), lab.codes(-30_000)], [[], []], 'clocks may differ a little');
  for (const backMs of [120_000, YEAR_MS]) {
    t.same(lab.codes(-backMs), ['ClockJumped', 'ClockJumped', 'ClockJumped']);
    t.equal(lab.copies(-backMs).backup?.asked?.withoutMs, Number.POSITIVE_INFINITY);
  }
});

t.test('warnings name hosts and VMs, and the first ten of each code', async (t) => {
  const lab = new Lab();
  for (let number = 10; number < 35; number++) lab.create(`web-${number}`);
  lab.reach(1, false);
  const all = foldWarnings(lab.state, warningsOf(lab.state, lab.wallMs));
  t.match(all.slice(0, 3), [
    { key: 'host/n1/state', code: 'HostUnreachable', severity: 'error' },
    { key: 'vm/db/state', code: 'VmLost' },
    { key: 'vm/web-10/state', code: 'VmPending', severity: 'warning' },
  ]);
  t.match(all, { length: 13, 12: { key: 'more/VmPending', count: 15, message: '15 more, such as vm web-20' } });
});
