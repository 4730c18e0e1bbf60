import t from 'tap';
import { backupGapProblem } from '../machine/backup/gaps.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { manifestSchema } from '../model/backup/backup-job.ts';
import type { Note } from '../model/note.ts';
import { type Vm, vmSpecSchema } from '../model/vm/vm.ts';
import { restoredGapNotes, savedGapNotes, scheduleGapNotes } from './backup-gaps.ts';
import { notesOn } from './notes.ts';

const SHARES = [{ name: 'photos', mountPoint: '/photos' }];

function told(notes: readonly Note[]): string {
  return notes.flatMap(({ code, message }) => (code === 'BackupLacks' ? message : [])).join('\n');
}

function withSource(vm: Vm, source: object): Vm {
  return { ...vm, spec: vmSpecSchema.parse({ ...vm.spec, source: { ...vm.spec.source, ...source } }) };
}

function schedule(lab: DataCluster) {
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  const made = lab.state.table('backupschedule').get('nightly');
  if (made === undefined) throw new Error('the schedule is gone');
  return made;
}

t.test('a backup names each kind of data that it lacks, and nothing else', async (t) => {
  const lab = new DataCluster();
  const lacks = (source: object) => told(savedGapNotes(lab.state, withSource(lab.db, source), 'backup'));
  t.equal(lacks({}), '');
  t.equal(lacks({ boot: { tpm: true } }), '', 'UEFI variables and the TPM are volumes');
  t.match(
    lacks({ shares: SHARES, devices: ['hba'] }),
    'shared folder photos (/photos), and any data on the device hba',
  );
  t.match(lacks({ boot: { cdroms: ['tools'] } }), 'the CD-ROM image tools');
  t.match(told(savedGapNotes(lab.state, { ...lab.db, volumes: [] }, 'backup')), 'only its settings');
  const uid = lab.uid(1);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  t.match(lacks({}), `the detached volume log (${uid})`);
});

t.test('the disks of a module are named at the backup, and again at its restore', async (t) => {
  const modules = [{ kind: 'text' as const, name: 'disk.nix', text: '{}' }];
  const lab = new DataCluster({ source: { kind: 'inline', modules, volumes: [{ name: 'data', sizeMib: 100 }] } });
  const { name, uid, assignment, spec } = lab.db;
  const evaluated = {
    vcpu: spec.vcpu,
    memoryMib: spec.memoryMib,
    disks: 2,
    places: [{ type: 'image' as const, path: '/srv/db.img' }],
  };
  const status = { ...lab.db.status, phase: 'running', evaluated } as const;
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  const expected = 'the backup of db lacks a disk or share that its modules declare';
  t.match(told(notesOn(lab.state, undefined, schedule(lab))), 'the backup of db lacks the image /srv/db.img');
  lab.run({ type: 'backupNow', name, target: 'vault' });
  const rest = { format: 1, cluster: 'c', atMs: 0, consistency: 'running', volumes: [] };
  const manifest = manifestSchema.parse({ ...activeJobs(lab.state)[0]?.saved, ...rest });
  t.match(told(restoredGapNotes(manifest, 'backup')), expected);
});

t.test('a schedule names the VMs with data that it skips, and a later share gets a note once', async (t) => {
  const lab = new DataCluster();
  const sharing = withSource(lab.db, { shares: SHARES });
  t.equal(told(notesOn(lab.state, lab.db, sharing)), '', 'without a schedule');
  const nightly = schedule(lab);
  t.match(told(notesOn(lab.state, lab.db, sharing)), /no scheduled backup of db has .* photos/);
  t.equal(told(notesOn(lab.state, sharing, sharing, true)), '');
  const skipped = (vm: Vm) => told(scheduleGapNotes(lab.state, nightly, { ...vm, volumes: [] }));
  t.equal(skipped(withSource(lab.db, { volumes: [] })), '');
  t.match(skipped(withSource(sharing, { volumes: [] })), /it skips db.* photos/);
  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:me/vms', attribute: 'db' } });
  const own = { type: 'image' as const, path: 'var.img' };
  const media = { type: 'share' as const, path: '/srv/media', role: 'host' as const };
  t.equal(skipped({ ...lab.db, spec, dataPlaces: [own] }), '', 'the first backup adopts it');
  t.match(skipped({ ...lab.db, spec, dataPlaces: [own, media] }), /lacks the share \/srv\/media/);
  t.match(skipped({ ...lab.db, spec, dataPlaces: [media] }), 'it makes no backups of db');
});

t.test('a new guest of a flake lacks nothing before its build shows its disks', async (t) => {
  const lab = new DataCluster();
  const nightly = schedule(lab);
  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:me/infra', attribute: 'mail' } });
  lab.run({ type: 'vmCreate', name: 'mail', uid: 'u-mail', spec, power: 'running' });
  const mail = lab.state.vm('mail');
  if (mail === undefined) throw new Error('the VM is gone');
  t.equal(told([...notesOn(lab.state, undefined, mail), ...scheduleGapNotes(lab.state, nightly, mail)]), '');
  const dataPlaces = [{ type: 'image' as const, path: '/srv/mail.img' }];
  const built = { ...mail, dataPlaces, status: { ...mail.status, evaluated: { vcpu: 1, memoryMib: 512 } } };
  t.match(told(scheduleGapNotes(lab.state, nightly, built)), 'the image /srv/mail.img');
  t.match(backupGapProblem(lab.state, built), 'the image /srv/mail.img');
});
