import t from 'tap';
import { BackupControl } from '../../control/backups.ts';
import { chooseJobs } from '../../host/backups/choose.ts';
import { Pace } from '../../host/backups/pace.ts';
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { StoredBackup } from '../../model/backup/stored-backup.ts';
import { type VmSpecInput, vmSpecSchema } from '../../model/vm/vm.ts';
import type { Command } from '../command.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import type { BackupCommand } from './commands.ts';
import { activeJobs } from './queue.ts';
import { expired } from './stored.ts';
import { jobInTheWay } from './turns.ts';

const DAY = 86_400;
const OF = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
const AWAY = { ok: false, isPassing: true, message: 'the target is away' } as const;
const LASTING = { ok: false, isUntidy: true, bytes: 5 } as const;

/** The leader and the first host decide as they really do. The tests give the results of the attempts. */
class Jobs extends DataCluster {
  readonly #control = new BackupControl();
  #nowMs = 0;
  #silentSinceMs = 0;

  constructor(spec: Partial<VmSpecInput> = {}) {
    super(spec);
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  }

  /** Creates a job, lets the host begin what it may, and returns the job's name. */
  ask(command: Command): string {
    const name = `j${this.state.index + 1}`;
    this.run(command);
    this.after(0);
    return name;
  }

  backUp(name = 'db'): string {
    return this.ask({ type: 'backupNow', name, target: 'vault' });
  }

  restore(name: string): string {
    const spec = vmSpecSchema.parse({ vcpu: 1, memoryMib: 64, source: { kind: 'inline' } });
    return this.ask({ type: 'backupRestore', name, uid: name, spec, on: 1, of: OF, labels: [], after: 'stay' });
  }

  addVm(name: string, sizeMib = 1): void {
    this.create(name, { vcpu: 1, memoryMib: 64, source: { kind: 'inline', volumes: [{ name: 'data', sizeMib }] } });
    this.must(this.assign(name, 1));
    this.settle();
    const reports = (this.state.vm(name)?.volumes ?? []).map(({ uid }) => ({
      uid,
      epoch: 0,
      usedBytes: sizeMib * 2 ** 20,
    }));
    this.run({ type: 'volumeReport', hostId: 1, reports });
  }

  job(name: string): BackupJob {
    const job = this.state.table('backup').get(name);
    if (job === undefined) throw new Error(`there is no job ${name}`);
    return job;
  }

  waitsFor(name: string): string | undefined {
    return jobInTheWay(this.state, this.job(name), activeJobs(this.state))?.name;
  }

  end(name: string, end: Partial<BackupCommand<'backupEnd'>> = {}): BackupJob {
    const { hostId, starts, type } = this.job(name);
    const made = type === 'backup' && end.ok !== false && { made: { id: OF.backup, atMs: 0, isBase: false } };
    this.run({ type: 'backupEnd', hostId, job: name, starts, ok: true, message: '', bytes: 0, ...made, ...end });
    return this.job(name);
  }

  silence(): void {
    this.reach(1, false);
    this.#silentSinceMs = this.#nowMs;
  }

  /** Lets some seconds pass. Returns the active jobs. */
  after(seconds: number): string[] {
    this.settle(seconds);
    this.#nowMs += Math.max(1, seconds) * 1000;
    const { state, wallMs } = this;
    const peer = { match: 0, lastHeardMs: null, heardSinceMs: null, unreachableSinceMs: this.#silentSinceMs };
    for (const one of this.#control.plan(state, this.#nowMs, { selfId: 2, wallMs, peers: new Map([[1, peer]]) }))
      if (one.type === 'command') this.run(one.command);
    const isBegun = (job: BackupJob) => job.state === 'running';
    const chosen = chooseJobs({ state, hostId: 1, wallMs, active: activeJobs(state), isBegun, slotMs: () => wallMs });
    if (!this.idle.has(1)) {
      for (const { name: job, starts } of chosen.starts) this.run({ type: 'backupStart', hostId: 1, job, starts });
      for (const command of chosen.due.values()) this.run(command);
    }
    return activeJobs(state).map((job) => `${job.type} ${job.state}`);
  }

  /** The orders of those steps of `db` that a prune would delete. */
  prunedSteps(...orders: number[]): (number | undefined)[] {
    const about = { ...OF, vmUid: 'uid-db', cluster: '', clusterId: this.state.cluster?.id ?? '', schedule: null };
    const step = { ...about, atMs: 0, consistency: '', sizeMib: 1, isWhole: false };
    const stored: StoredBackup[] = orders.map((order, at) => ({ ...step, id: String(at), order }));
    return expired(this.state, stored).map(({ order }) => order);
  }
}

t.test('the newest steps of a failed or cancelled backup stay, and no prune follows', async (t) => {
  for (const isCancelled of [false, true]) {
    const lab = new Jobs();
    const job = lab.backUp();
    if (isCancelled) lab.run({ type: 'backupCancel', job });
    else lab.end(job, LASTING);
    t.same([lab.after(60), lab.after(6 * DAY)], [[], []]);
    t.same(lab.prunedSteps(3, 4, 4), [3]);
  }
});

t.test('they go after a good backup, with their VM, from a full target, and after a week', async (t) => {
  const causes: Record<string, (lab: Jobs) => void> = {
    good: (lab) => lab.end(lab.backUp()),
    full: (lab) => lab.end(lab.backUp(), { ok: false, isTargetFull: true }),
    week: (lab) => lab.after(8 * DAY),
    deleted: (lab) => {
      const epoch = lab.db.assignment?.epoch ?? 0;
      lab.run({ type: 'vmDelete', name: 'db' });
      lab.run({ type: 'vmRemoved', name: 'db', uid: 'uid-db', hostId: 1, epoch });
    },
  };
  for (const [name, cause] of Object.entries(causes)) {
    const lab = new Jobs();
    lab.end(lab.backUp(), LASTING);
    cause(lab);
    for (const _ of [1, 2]) lab.after(20);
    t.same([lab.after(20), lab.prunedSteps(4)], [['prune running'], [4]], name);
  }
});

t.test('a job that has moved no data gets three attempts, with growing delays', async (t) => {
  const lab = new Jobs();
  const job = lab.backUp();
  t.match(lab.end(job, AWAY), { state: 'waiting', paused: { message: AWAY.message } });
  t.same([lab.after(4), lab.after(1)], [['backup waiting'], ['backup running']]);
  lab.end(job, AWAY);
  t.same([lab.after(9), lab.after(1)], [['backup waiting'], ['backup running']]);
  t.equal(lab.end(job, AWAY).state, 'failed');
});

t.test('a backup that fails once a day goes on while it gets further, and not for ever otherwise', async (t) => {
  const lab = new Jobs();
  const job = lab.backUp();
  for (let day = 1; day <= 40; day++) {
    lab.run({ type: 'backupProgress', hostId: 1, job, bytes: 40, progress: { percent: day } });
    if (day % 2 === 0) lab.end(job, { ...AWAY, bytes: 40 });
    else lab.run({ type: 'backupStart', hostId: 1, job });
    t.same(lab.after(DAY), ['backup running']);
  }
  let failures = 1;
  for (; lab.job(job).state === 'running'; failures++) {
    lab.end(job, { ...AWAY, bytes: 40 });
    lab.after(900);
  }
  t.equal(failures, 30);
});

t.test('a job that keeps ending n3xd fails, and the end of an earlier attempt is void', async (t) => {
  const lab = new Jobs();
  const job = lab.backUp();
  for (const _ of [1, 2]) lab.run({ type: 'backupStart', hostId: 1, job });
  t.equal(lab.end(job, { starts: 1 }).state, 'running');
  lab.run({ type: 'backupStart', hostId: 1, job });
  t.match(lab.job(job), { state: 'failed', message: /has stopped 3 times/ });
});

t.test('a backup and a restore wait an hour for their host', async (t) => {
  const lab = new Jobs();
  lab.backUp();
  lab.restore('back');
  lab.silence();
  t.same(lab.after(600), ['backup waiting', 'restore waiting']);
  lab.reach(1, true);
  t.same(lab.after(10), ['backup running', 'restore running']);
  lab.silence();
  t.same(lab.after(3_700), []);
});

t.test('a backup that loses its snapshot gets a new one with the present volumes, ten times', async (t) => {
  const lab = new Jobs();
  const job = lab.backUp();
  const seen = new Set<string | undefined>();
  lab.run({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 120 });
  while (lab.job(job).state !== 'failed') {
    const { snapshot = '', retries } = lab.job(job);
    seen.add(snapshot);
    lab.snapshots.get(1)?.delete(snapshot);
    t.same([lab.after(1), lab.job(job).snapshot], [['backup running'], snapshot], 'its host may have read it all');
    lab.end(job, retries?.snapshots === 10 ? LASTING : AWAY);
    lab.after(5);
    if (seen.size === 1) t.match(lab.all('backup'), [{ id: lab.job(job).snapshot, parts: [{ sizeMib: 120 }] }]);
  }
  t.same([seen.size, lab.all('backup')], [11, []]);
});

t.test('a backup follows its VM to the host that takes it over', async (t) => {
  const lab = new Jobs({ failover: 'restart', maxLossSeconds: 600 });
  const job = lab.backUp();
  lab.lose();
  for (const _ of [1, 2, 3]) lab.settle(60);
  lab.after(1);
  const { hostId, state, snapshot } = lab.job(job);
  t.not(hostId, 1);
  t.same([state, lab.all('backup').map((one) => [one.id, one.hostId])], ['waiting', [[snapshot, hostId]]]);
});

t.test('a restore starts beside every other job, and no prune or deletion starts under it', async (t) => {
  const others: Command[] = [
    { type: 'backupNow', name: 'db', target: 'vault' },
    { type: 'backupTargetVerify', on: 1, name: 'vault' },
    { type: 'backupTargetPrune', on: 1, name: 'vault' },
    { type: 'backupDelete', on: 1, of: { ...OF, backup: 'b'.repeat(64) } },
  ];
  for (const command of others) {
    const lab = new Jobs();
    const other = lab.ask(command);
    const restore = lab.restore('back');
    t.same([lab.job(other).state, lab.job(restore).state], ['running', 'running'], command.type);
    lab.run({ type: 'backupCancel', job: other });
    for (const remover of others.slice(2)) t.equal(lab.waitsFor(lab.ask(remover)), restore);
  }
});

t.test('a backup counts as damaged only when a second attempt without a prune cannot read it', async (t) => {
  const lab = new Jobs();
  const unreadable = () => lab.state.table('backuptarget').get('vault')?.unreadable !== undefined;
  const prune = lab.ask({ type: 'backupTargetPrune', on: 1, name: 'vault' });
  const job = lab.restore('back');
  const lacksPack = { ok: false, isUnreadable: true } as const;
  lab.end(job, lacksPack);
  lab.after(60);
  lab.end(prune);
  t.same([lab.end(job, lacksPack).state, unreadable()], ['waiting', false]);
  lab.after(60);
  t.same([lab.end(job, lacksPack).state, unreadable()], ['failed', true]);
});

t.test('a restore that gets further outlasts any number of outages', async (t) => {
  const lab = new Jobs();
  const job = lab.restore('back');
  for (const bytes of [100, 200, 300]) {
    t.equal(lab.end(job, { ok: false, isUnreadable: true, bytes }).state, 'waiting');
    lab.after(60);
  }
});

t.test('two large backups leave a place for the others', async (t) => {
  const lab = new Jobs();
  lab.pool(1, { sizeMib: 100_000 });
  for (const name of ['a', 'b', 'c']) lab.addVm(name, 10_000);
  const [first, , third = ''] = ['a', 'b', 'c'].map((name) => lab.backUp(name));
  t.equal(lab.waitsFor(third), first);
  t.equal(lab.job(lab.backUp()).state, 'running');
});

t.test('a schedule goes on beside a long backup, and does not count that as a failure', async (t) => {
  const lab = new Jobs();
  lab.addVm('web');
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  lab.after(1);
  t.same(lab.after(60), ['backup running'], 'one at a time');
  lab.after(600);
  t.same(lab.after(1), ['backup running', 'backup running']);
  t.same([lab.after(DAY).length, lab.db.backups?.failure], [2, undefined]);
});

t.test('a check lets other jobs pass between its slices, and the next check goes on where it was', async (t) => {
  const lab = new Jobs();
  const verify: Command = { type: 'backupTargetVerify', on: 1, name: 'vault' };
  const check = lab.ask(verify);
  const backup = lab.backUp();
  t.equal(lab.waitsFor(backup), check);
  lab.end(check, { slices: { done: 1, total: 3 } });
  t.same([lab.after(1), lab.waitsFor(check)], [['verify waiting', 'backup running'], backup]);
  lab.end(backup);
  t.same([lab.after(1), lab.after(5)], [['verify waiting'], ['verify running']]);
  lab.end(check, { ok: false });
  const next = lab.ask(verify);
  t.same(lab.job(next).slices, { done: 1, total: 3 });
  lab.end(next, { ok: false, isUnreadable: true });
  t.equal(lab.job(lab.ask(verify)).slices, undefined, 'after damage it begins again');
});

t.test('the check of one backup reads it beside backups', async (t) => {
  const lab = new Jobs();
  const check = lab.ask({ type: 'backupVerify', on: 1, of: OF });
  lab.backUp();
  lab.end(check, { slices: { done: 1, total: 2 } });
  t.same(lab.after(1), ['verify running', 'backup running']);
});

t.test('the time left follows the recent speed', async (t) => {
  const pace = new Pace();
  t.equal(pace.at(0), undefined);
  pace.note(0, 0);
  t.same(pace.at(5_000), { percent: 0 });
  pace.note(0.5, 60_000);
  t.same(pace.at(60_000), { percent: 50, leftMs: 60_000 });
  for (let minute = 1; minute <= 25; minute++) pace.note(0.5 + minute / 100, (minute + 1) * 60_000);
  t.same(pace.at(26 * 60_000), { percent: 75, leftMs: 25 * 60_000 });
});

t.test('an attempt counts what earlier ones have done', async (t) => {
  const pace = new Pace({ percent: 55, totalBytes: 1000 });
  pace.noteBytes(0, 500, 0);
  pace.noteBytes(250, 500, 10_000);
  t.same(pace.at(10_000), { percent: 75, totalBytes: 1000, leftMs: 10_000 });
});
