import t from 'tap';
import { BackupControl } from '../../control/backups.ts';
import { nextStep } from '../../host/backups/steps.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { taskStatuses } from '../warning/backup-maintenance.ts';
import { maintenanceWarnings } from '../warning/warnings.ts';
import type { BackupCommand } from './commands.ts';
import { isDue } from './due.ts';
import { activeJobs } from './queue.ts';
import { expired, isLastGood } from './stored.ts';

type Changes = BackupCommand<'backupScheduleSet'>['changes'];

const HOUR = 3600;
const DAY = 24 * HOUR;
const SETTINGS = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };

/** `db` has one backup by the schedule, which then gets these changes. */
class Scheduled extends DataCluster {
  readonly #control = new BackupControl();
  #nowMs = 0;

  constructor(changes: Changes) {
    super();
    for (const name of ['vault', 'offsite'])
      this.run({ type: 'backupTargetAdd', name, settings: { repository: `/${name}`, keyFile: '/key' } });
    this.run({ type: 'backupScheduleAdd', name: 'nightly', settings: SETTINGS });
    this.backUp();
    this.set(changes);
  }

  set(changes: Changes): string {
    return said(this.apply({ type: 'backupScheduleSet', name: 'nightly', changes }));
  }

  backUp(): void {
    this.settle(1);
    this.run({ type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: this.wallMs });
    this.end('backup');
    this.end('prune');
  }

  end(type: BackupJob['type'], ok = true, more: Partial<BackupCommand<'backupEnd'>> = {}): void {
    const { hostId = 0, name: job = 'j1', index } = activeJobs(this.state).find((one) => one.type === type) ?? {};
    const made = type === 'backup' && { made: { id: `${index}`.padEnd(64, 'a'), atMs: this.wallMs, isBase: false } };
    this.apply({ type: 'backupStart', hostId, job });
    this.run({ type: 'backupEnd', hostId, job, ok, message: 'so it went', bytes: 0, ...made, ...more });
  }

  /** Lets some seconds pass and the leader act. Returns the active jobs. */
  after(seconds = 0): string {
    this.settle(seconds);
    this.#nowMs += 60_000;
    for (const one of this.#control.plan(this.state, this.#nowMs, { selfId: 1, wallMs: this.wallMs, peers: new Map() }))
      if (one.type === 'command') this.run(one.command);
    const jobs = activeJobs(this.state).map(({ type, target }) => `${type} ${target}`);
    return jobs.join(', ');
  }

  get warnings(): string[] {
    return [...maintenanceWarnings(this.state, this.wallMs)].map(({ code }) => code);
  }
}

t.test('a second target must be usable, and stays while a schedule copies to it', async (t) => {
  const lab = new Scheduled({ copyTo: 'offsite' });
  t.match(lab.set({ copyTo: 'vault' }), /name another target/);
  t.match(lab.set({ copyTo: 'typo' }), /backup target typo does not exist/);
  const remove = () => said(lab.apply({ type: 'backupTargetRemove', name: 'offsite' }));
  t.equal(lab.after(), 'copy offsite');
  t.match(remove(), 'backup schedule set nightly --no-copy-to');
  t.same([lab.set({ copyTo: null }), remove(), lab.after(), lab.warnings], ['ok', 'ok', '', []]);
  for (const [name, credentialsFile] of Object.entries({ a: '/one', b: '/one', c: '/other' }))
    lab.run({
      type: 'backupTargetAdd',
      name,
      settings: { repository: `s3:s/${name}`, keyFile: '/k', credentialsFile },
    });
  const add = (copyTo: string) =>
    said(lab.apply({ type: 'backupScheduleAdd', name: 'cloud', settings: { ...SETTINGS, target: 'a', copyTo } }));
  t.match(add('c'), /two logins for S3/);
  t.equal(add('b'), 'ok');
});

t.test('a second target that is away gives one warning and few tries, and catches up', async (t) => {
  const lab = new Scheduled({ copyTo: 'offsite', verifyDays: 1 });
  let tries = 0;
  for (let quarter = 0; quarter < 4 * 72; quarter++) {
    const jobs = lab.after(HOUR / 4);
    if (jobs === 'verify vault') lab.end('verify');
    if (jobs !== 'copy offsite') continue;
    lab.end('copy', false);
    if (++tries === 1) t.same(lab.warnings, ['BackupCopyFailed']);
  }
  t.same([tries, lab.warnings, lab.db.backups?.failure], [22, ['BackupCopyOverdue'], undefined]);
  lab.backUp();
  t.equal(lab.after(), 'copy offsite', 'a new backup ends the wait');
  lab.end('copy');
  t.equal(lab.after(), 'prune offsite, verify offsite');
  lab.end('verify');
  t.same(lab.warnings, []);
});

t.test('a check follows its interval, whatever a clock has said, and a check by hand counts', async (t) => {
  const lab = new Scheduled({ verifyDays: 7 });
  t.equal(lab.after(400 * DAY), 'verify vault');
  t.same(lab.warnings, ['BackupVerifyOverdue']);
  lab.end('verify');
  t.equal(lab.after(-400 * DAY), 'verify vault');
  lab.end('verify', false);
  t.same([lab.after(5 * HOUR), lab.warnings], ['', ['BackupVerifyFailed']]);
  lab.run({ type: 'backupTargetVerify', name: 'vault', on: 2 });
  lab.end('verify');
  t.same([lab.warnings, lab.after(6 * DAY), lab.after(DAY)], [[], '', 'verify vault']);
});

t.test('a test waits for a backup of the VM as it is, and its own VM gets none', async (t) => {
  const lab = new Scheduled({ testDays: 30 });
  lab.run({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, memoryMib: 256 }, rebuild: false });
  t.same([lab.after(32 * DAY), lab.warnings], ['', ['BackupTestOverdue']]);
  lab.backUp();
  t.equal(lab.after(), 'test vault');
  const { hostId = 0, creates } = activeJobs(lab.state)[0] ?? {};
  const copy = () => lab.state.vm(creates?.name) ?? lab.db;
  for (const { uid } of copy().volumes ?? []) lab.apply({ type: 'volumeRestored', hostId, uid });
  const schedule = lab.state.table('backupschedule').get('nightly');
  t.same(
    [lab.db, copy()].map((vm) => schedule && isDue(lab.state, schedule, vm, lab.wallMs + 1, lab.wallMs)),
    [true, false],
  );
  lab.end('test');
  lab.backUp();
  t.same([lab.warnings, lab.after(29 * DAY), lab.after(DAY)], [[], '', 'test vault']);
});

t.test('the tests of a schedule have not passed while one of its VMs has no backup', async (t) => {
  const lab = new Scheduled({ testDays: 30 });
  lab.after();
  lab.end('test');
  const hasPassed = () => {
    const schedule = lab.state.table('backupschedule').get('nightly');
    return schedule && taskStatuses(lab.state, schedule, lab.wallMs)[0]?.passedAtMs !== null;
  };
  t.equal(hasPassed(), true);
  const { backups: _, ...unsaved } = lab.db;
  lab.state.put({ ...unsaved, name: 'other', uid: 'other' });
  t.same([hasPassed(), lab.warnings], [false, []]);
});

t.test('a test without room says that the boot was not checked', async (t) => {
  const lab = new Scheduled({ testDays: 30 });
  for (const hostId of [1, 2, 3]) lab.pool(hostId, { sizeMib: 50 });
  t.equal(lab.after(), '');
  const [warning] = maintenanceWarnings(lab.state, lab.wallMs);
  t.match(warning?.message, /^its test of db failed: its boot was not checked: no host can take the data/);
  const { index } = lab.state;
  lab.after(HOUR);
  t.equal(lab.state.index, index, 'the leader waits');
  lab.set({ testDays: null });
  t.same(lab.warnings, []);
});

t.test('only a copy of the last good backup stands in for a target that is away', async (t) => {
  const lab = new Scheduled({});
  const names = { id: 'copy', target: 'offsite', vm: 'db', vmUid: lab.db.uid, cluster: '', clusterId: '' };
  const rest = { ...names, atMs: 0, order: 20, schedule: null, consistency: '', sizeMib: 0, isWhole: true };
  const copy = { ...rest, original: lab.db.backups?.good[0]?.id };
  t.same(
    [isLastGood(lab.state, copy, ['vault']), isLastGood(lab.state, { ...copy, original: 'older' }, [])],
    [true, false],
  );
  t.equal(isLastGood(lab.state, copy, ['offsite']), false, 'the log knows nothing of that target');
  lab.set({ copyTo: 'offsite' });
  t.equal(isLastGood(lab.state, copy, ['offsite']), true);
  Object.assign(lab.state.cluster ?? {}, { recoveries: [{ lastIndex: 40, index: 90 }] });
  t.equal(isLastGood(lab.state, copy, []), false, 'a recovery may have lost a later one');
});

t.test('a long check that fails waits from its end, for all schedules of its target', async (t) => {
  const lab = new Scheduled({ verifyDays: 1 });
  lab.run({ type: 'backupScheduleAdd', name: 'other', settings: { ...SETTINGS, verifyDays: 1 } });
  t.same([lab.after(), lab.after(30 * HOUR)], ['verify vault', 'verify vault']);
  lab.end('verify', false, { tookMs: 30 * HOUR * 1000 });
  t.same([lab.after(5 * HOUR), lab.after(HOUR)], ['', 'verify vault']);
});

t.test('no check begins during a restore, and none ends for one', async (t) => {
  const lab = new Scheduled({ verifyDays: 7 });
  t.equal(lab.after(), 'verify vault');
  const of = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
  lab.run({ type: 'backupRestore', name: 'back', uid: 'u', spec: lab.db.spec, on: 1, of, labels: [], after: 'stay' });
  t.equal(lab.after(), 'verify vault, restore vault');
  lab.end('verify');
  t.equal(lab.after(8 * DAY), 'restore vault');
  lab.end('restore', false);
  t.equal(lab.after(), 'verify vault');
});

t.test('a backup that cannot be copied stops no prune, which may find damage', async (t) => {
  const lab = new Scheduled({ copyTo: 'offsite' });
  lab.after();
  lab.end('copy', false, { state: { index: 1 } });
  t.same([lab.after(), lab.after()], ['', 'prune offsite']);
  lab.end('prune', false, { isUnreadable: true });
  const { unreadable, pruneFailure } = lab.state.table('backuptarget').get('offsite') ?? {};
  t.same([unreadable, pruneFailure], [{ message: 'so it went' }, undefined]);
});

t.test('the second target can take the place of the first, which can then go', async (t) => {
  const lab = new Scheduled({ copyTo: 'offsite' });
  t.equal(lab.after(), 'copy offsite');
  t.match(lab.set({ target: 'ofsite' }), /ofsite/);
  t.match(lab.set({ target: 'offsite' }), /name another target for its copies/);
  t.equal(lab.set({ target: 'offsite', copyTo: null }), 'ok');
  t.equal(said(lab.apply({ type: 'backupTargetRemove', name: 'vault' })), 'ok');
  lab.backUp();
  t.strictSame([lab.db.backups?.good.map(({ target }) => target), lab.warnings], [['offsite'], []]);
});

t.test('an empty target is not checked', async (t) => {
  const lab = new Scheduled({});
  lab.run({ type: 'backupScheduleAdd', name: 'other', settings: { ...SETTINGS, target: 'offsite', verifyDays: 7 } });
  t.equal(lab.after(), '');
});

t.test('a copy fails if the list of its source has gaps, and is repeated after a jump of the clock', async (t) => {
  const lab = new Scheduled({ copyTo: 'offsite' });
  lab.after(400 * DAY);
  const [job] = activeJobs(lab.state);
  const results = [{ listing: { stored: [] }, sourceListing: { stored: [], gap: 'unread' } }, { state: { index: 1 } }];
  const begun = { state: lab.state, results, bytes: 0, isRepeated: false, hasBooted: false };
  t.has(job && nextStep({ ...begun, job }, undefined), { type: 'end', ok: false, message: 'unread' });
  lab.end('copy', false);
  t.same([lab.after(), lab.after(-400 * DAY)], ['', 'copy offsite']);
});

t.test('a copy that restic has repaired fails the job, and a snapshot of a repeated job does not', async (t) => {
  const lab = new Scheduled({ copyTo: 'offsite' });
  lab.after();
  const [job] = activeJobs(lab.state);
  const common = {
    vm: 'db',
    vmUid: lab.db.uid,
    cluster: '',
    clusterId: lab.state.cluster?.id ?? '',
    schedule: 'nightly',
    scheduleIndex: lab.state.table('backupschedule').get('nightly')?.createdIndex,
    atMs: lab.wallMs,
    order: 9,
    consistency: '',
    sizeMib: 1,
    isWhole: true,
  };
  const inVault = (...ids: string[]) => ids.map((id) => ({ ...common, id, target: 'vault' }));
  const step = (first: string[], original?: string) => {
    const stored = original === undefined ? [] : [{ ...common, id: 'copy', original, target: 'offsite' }];
    const results = [{ listing: { stored }, sourceListing: { stored: inVault(...first) } }, { state: { index: 1 } }];
    return (
      job && nextStep({ state: lab.state, results, bytes: 0, isRepeated: false, hasBooted: false, job }, undefined)
    );
  };
  t.has(step(['a'], 'a'), { type: 'end', ok: true });
  t.match(step(['a'], 'damaged copy'), { ok: false, message: /restic repair.* backup delete copy --target offsite/ });
  t.has(step([], 'damaged copy'), { ok: true }, 'nothing could replace it');
  lab.set({ keep: { last: 1 } });
  for (const twins of [
    ['a', 'b'],
    ['b', 'a'],
  ]) {
    t.has(step(twins), { type: 'copy', ids: ['a'] });
    t.match(expired(lab.state, inVault(...twins)), [{ id: /^b$/ }], 'the prune keeps the one that is copied');
  }
});
