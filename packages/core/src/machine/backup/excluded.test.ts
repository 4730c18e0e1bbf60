import t from 'tap';
import { volumeChanges } from '../../collection/described.ts';
import { nextStep } from '../../host/backups/steps.ts';
import type { Manifest } from '../../model/backup/backup-job.ts';
import { vmSpecSchema, vmVolumes } from '../../model/vm/vm.ts';
import { emptyVolumeNotes, exclusionNotes, savedGapNotes } from '../../notes/backup-gaps.ts';
import { notesOn } from '../../notes/notes.ts';
import type { Command } from '../command.ts';
import { MirrorLab, there } from '../mirror/test-cluster.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { planRestore, restoredSpec } from './draft.ts';
import { inPlaceProblem } from './in-place.ts';
import { inPlaceNotes } from './in-place-plan.ts';
import { activeJobs } from './queue.ts';
import { restoreCommand } from './restore-command.ts';

const OF = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
const NIGHTLY = { target: 'vault', select: { tier: 'prod' }, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };

/** `db` has `data` and `log`, and the first of them is excluded. */
class Lab extends DataCluster {
  constructor() {
    super();
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    this.run({ type: 'volumeSet', uid: this.uid(), changes: { backup: false } });
  }

  get job() {
    const [job] = activeJobs(this.state);
    if (job === undefined) throw new Error('there is no job');
    return job;
  }

  /** The first action of the active job. */
  get step() {
    const begun = { state: this.state, job: this.job, results: [], bytes: 0, isRepeated: false, hasBooted: false };
    return nextStep(begun, undefined);
  }

  save(command: Command = { type: 'backupNow', name: 'db', target: 'vault' }): Manifest {
    this.run(command);
    const { step, job } = this;
    this.run({ type: 'backupCancel', job: job.name });
    if (!('manifest' in step)) throw new Error('it saves nothing');
    return step.manifest;
  }

  restore(manifest: Manifest, name: string, more: { protect?: true; schedules?: string[] } = {}): void {
    const { state } = this;
    const withCluster = (one: typeof state): one is Parameters<typeof planRestore>[0] => one.cluster !== undefined;
    const plan = withCluster(state) && planRestore(state, restoredSpec(manifest, { name }), { name }, this.wallMs);
    if (plan === false || !plan.ok) throw new Error('there is no plan');
    this.run({ ...restoreCommand(manifest, plan, { name, uid: `new-${name}`, after: 'stay', of: OF }), ...more });
  }

  /** Does what the job asks of its driver, and returns the names of the volumes that it has written. */
  fill(): string[] {
    const { step, job } = this;
    const volumes = 'volumes' in step ? step.volumes : [];
    for (const one of volumes) this.volumes.get(job.hostId)?.set(one.uid, { ...one, epoch: 0, usedBytes: 0 });
    this.settle();
    return volumes.map(({ name }) => name);
  }

  end(): void {
    this.run({ type: 'backupEnd', hostId: this.job.hostId, job: this.job.name, bytes: 1, ok: true, message: '' });
  }

  inPlace(manifest: Manifest, on: number): string {
    const host = this.state.host(on);
    const notes = host ? [...inPlaceNotes(this.state, this.db, manifest, host)] : [];
    this.run({
      type: 'backupRestoreInPlace',
      name: 'db',
      on,
      of: OF,
      atMs: 5,
      volumes: manifest.volumes,
      start: false,
    });
    return notes.join('\n');
  }

  exchange(): void {
    this.run({ type: 'backupExchange', hostId: this.job.hostId, job: this.job.name, bytes: 1 });
  }
}

const names = (volumes: readonly { readonly name: string }[] = []) => volumes.map(({ name }) => name);

t.test('a backup lacks an excluded volume and says so, and an export has it', async (t) => {
  const lab = new Lab();
  const backup = lab.save();
  t.strictSame([names(backup.volumes), names(backup.excluded)], [['log'], ['data']]);
  t.match(savedGapNotes(lab.state, lab.db, 'backup')[0]?.message, /excludes the volume data$/);
  t.match(emptyVolumeNotes(backup)[0]?.message, /excludes the volume data, so/);
  const exported = lab.save({ type: 'backupExport', name: 'db' });
  t.strictSame([names(exported.volumes), exported.excluded], [['data', 'log'], undefined]);
  lab.run({ type: 'volumeSet', uid: lab.uid(1), changes: { backup: false } });
  const bare = lab.save();
  t.strictSame([names(bare.volumes), names(bare.excluded)], [[], ['data', 'log']]);
});

t.test('a file sets and ends the exclusion, and its plan tells of a new one', async (t) => {
  const lab = new Lab();
  const before = lab.db;
  const changes = (data: object) =>
    volumeChanges(lab.state, { kind: 'vm', name: 'db', spec: before.spec, volumes: { data } });
  t.strictSame(changes({ backup: false }), []);
  t.equal(changes({})[0]?.settings?.backup, null);
  lab.run({ type: 'volumeSet', uid: lab.uid(1), changes: { backup: false } });
  t.match(notesOn(lab.state, before, lab.db)[0]?.message, /^new backups of db exclude the volume log:/);
  t.strictSame(notesOn(lab.state, lab.db, lab.db), []);
});

t.test('the note on an excluded boot disk says that a restore does not boot', async (t) => {
  const { db } = new Lab();
  const spec = vmSpecSchema.parse({ source: { kind: 'inline', boot: {}, volumes: [{ name: 'root', sizeMib: 64 }] } });
  const noteFor = (name: string) => {
    const volumes = db.volumes?.slice(0, 1).map((one) => ({ ...one, name, protection: { backup: false as const } }));
    return exclusionNotes(undefined, { ...db, spec, volumes })[0]?.message;
  };
  t.match(noteFor('root'), /no system to boot$/);
  t.match(noteFor('media'), /brings that data back$/);
});

t.test('a new VM gets the notes, and an empty volume of the real size that stays excluded', async (t) => {
  const lab = new Lab();
  lab.run({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 200 });
  lab.run({ type: 'annotate', kind: 'vm', name: 'db', set: { notes: 'films' } });
  lab.restore(lab.save(), 'copy');
  t.strictSame(lab.fill(), ['log']);
  lab.end();
  const copy = lab.state.vm('copy');
  t.strictSame(copy?.annotations, { notes: 'films' });
  t.strictSame(
    vmVolumes(copy ?? {}).map(({ sizeMib, origin, madeFrom, protection }) => [
      sizeMib,
      origin,
      madeFrom?.type,
      protection,
    ]),
    [
      [200, undefined, undefined, { backup: false }],
      [100, undefined, 'backup', undefined],
    ],
  );
});

t.test('a restore in place leaves the excluded volume alone', async (t) => {
  const lab = new Lab();
  const [data, log] = vmVolumes(lab.db);
  t.match(lab.inPlace(lab.save(), 1), /excludes data, so db keeps its present data there/);
  t.strictSame(lab.fill(), ['log']);
  lab.stop();
  lab.exchange();
  t.strictSame(lab.db.volumes?.[0], data);
  t.not(lab.uid(1), log?.uid);
});

t.test('after the loss of its host, it comes back empty, and the old record stays', async (t) => {
  const lab = new Lab();
  const backup = lab.save();
  const lost = lab.uid();
  lab.reach(1, false);
  lab.run({ type: 'hostRemove', name: 'n1', force: false });
  lab.members([2, 3]);
  lab.run({ type: 'hostRemoved', hostId: 1 });
  t.match(lab.inPlace(backup, 2), /gets empty volumes for data/);
  t.strictSame(lab.fill(), ['log']);
  lab.exchange();
  t.match(lab.db.volumes?.[0], { name: 'data', place: { hostId: 2 }, protection: { backup: false } });
  t.strictSame(
    [lab.db.volumes?.[0]?.madeFrom, lab.state.table('volume').get(lost)?.replaced?.by],
    [undefined, 'restore'],
  );
});

t.test('it is not emptied while a replica has its data, and both ways out work', async (t) => {
  for (const keeps of [true, false]) {
    const lab = new Lab();
    lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 300 } });
    const backup = lab.save();
    lab.reach(1, false);
    lab.run({ type: 'hostRemove', name: 'n1', force: false });
    lab.members([2, 3]);
    lab.run({ type: 'hostRemoved', hostId: 1 });
    t.throws(() => lab.inPlace(backup, 2), /data is not in the backup, and only its replica is left: .*vm failover db/);
    const snapshot = there(newestReplica(lab.state, lab.db)).snapshot.id;
    if (keeps) lab.run({ type: 'vmUseReplica', name: 'db', snapshot, host: 'n2', acceptLoss: true });
    else lab.run({ type: 'volumeRecreate', name: 'db', volumes: ['data'] });
    const uid = lab.uid();
    t.match(lab.inPlace(backup, 2), /excludes data/);
    t.strictSame(lab.fill(), ['log']);
    if (keeps) lab.stop();
    lab.exchange();
    t.strictSame([lab.uid(), lab.db.volumes?.[0]?.madeFrom?.type], [uid, keeps ? 'replica' : undefined]);
  }
});

t.test('it is not emptied while a mirror has its data', async (t) => {
  const lab = new MirrorLab();
  lab.apply({ type: 'volumeSet', uid: lab.running(), changes: { backup: false } });
  lab.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  lab.remove(1);
  const problem = inPlaceProblem(lab.state, there(lab.state.vm('db')), [], there(lab.state.host(2)));
  t.match(problem, /data is not in the backup, and only its mirror is left: .*vm start db/);
});

t.test('a restore does not claim to keep the data of a volume that is missing', async (t) => {
  const lab = new Lab();
  const backup = lab.save();
  lab.stop();
  lab.volumes.get(1)?.delete(lab.uid());
  lab.settle();
  const notes = lab.inPlace(backup, 1);
  t.match(notes, /cannot start yet, because its volume data is lost, .*recreate-volumes db --volume data/);
  t.notMatch(notes, /keeps its present data/);
});

t.test('a restored VM that is protected keeps the backups of its original', async (t) => {
  const lab = new Lab();
  const backup = lab.save();
  for (const name of ['nightly', 'other']) lab.run({ type: 'backupScheduleAdd', name, settings: NIGHTLY });
  lab.run({ type: 'backupScheduleAdd', name: 'all', settings: { ...NIGHTLY, select: {} } });
  lab.restore(backup, 'copy', { protect: true, schedules: ['nightly'] });
  t.equal(lab.state.vm('copy')?.protected, undefined, 'a failed job must be able to delete it');
  lab.fill();
  lab.end();
  const keepOne = (name: string) =>
    said(lab.apply({ type: 'backupScheduleSet', name, changes: { keep: { last: 1 } } }));
  for (const name of ['nightly', 'all'])
    t.match(keepOne(name), /VM copy is protected, and this would delete its backups/);
  t.equal(keepOne('other'), 'ok');
  t.match(said(lab.apply({ type: 'backupDelete', on: 1, of: OF })), /VM copy is protected/);
});
