/** Notes about backup targets and schedules. */

import { firstFew } from '../base/first-few.ts';
import { testSpec } from '../machine/backup/draft.ts';
import { selects } from '../machine/backup/due.ts';
import { keepsFewerBackups } from '../machine/deletion/risks.ts';
import { liveCopyProblem } from '../machine/snapshot/request.ts';
import { vmsOfProject } from '../machine/state/project-use.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { BackupSchedule } from '../model/backup/backup-schedule.ts';
import { targetsOf } from '../model/backup/backup-schedule.ts';
import type { BackupTarget } from '../model/backup/backup-target.ts';
import type { Note } from '../model/note.ts';
import { bootOf, type Vm } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { scheduleGapNotes } from './backup-gaps.ts';

/** Maximum number of VMs of a schedule that get a note. */
const VMS_NAMED = 5;

/** Returns the notes for a new backup target. */
export function targetNotes({ name, settings }: BackupTarget): Note[] {
  const {
    keyFile = `its key, which \`n3xctl backup target key ${name}\` prints,`,
    repository,
    credentialsFile,
    sshKeyFile,
  } = settings;
  const loginText = repository.startsWith('/') ? '' : ` and ${credentialsFile ?? sshKeyFile ?? 'its login'}`;
  const message = `keep a copy of ${keyFile} away from the hosts, with the repository's address${loginText}: nothing can be restored without them. With them, \`n3xctl cluster restore\` brings a lost cluster back. Unless you chose --no-secrets, that key also opens all secrets`;
  const notes: Note[] = [{ code: 'KeepBackupKey', message }];
  if (repository.startsWith('/'))
    notes.push({ code: 'SharedPathNeeded', message: `every host must have the same file system at ${repository}` });
  return notes;
}

/** Yields notes on what a changed schedule no longer does: backing up to a target, copying, verifying or testing. */
function* endedDutyNotes({ settings: old }: BackupSchedule, { settings }: BackupSchedule): Generator<Note> {
  if (!targetsOf(settings).includes(old.target))
    yield {
      code: 'BackupsEnd',
      message: `the schedule no longer backs up to ${old.target}: the backups there stay, and no longer expire`,
    };
  if (old.copyTo === settings.target && settings.copyTo === undefined)
    yield { code: 'BackupCopiesEnd', message: 'the backups of the schedule no longer get a second copy' };
  if (old.copyTo !== undefined && !targetsOf(settings).includes(old.copyTo)) {
    const message = `the schedule no longer copies its backups to ${old.copyTo}: the copies there stay, and expire again if you turn this back on`;
    yield { code: 'BackupCopiesEnd', message };
  }
  if (old.verifyDays !== undefined && settings.verifyDays === undefined)
    yield { code: 'BackupChecksEnd', message: 'the schedule no longer checks whether its backups can be read' };
  if (old.testDays !== undefined && settings.testDays === undefined)
    yield { code: 'BackupChecksEnd', message: 'the schedule no longer tests whether its backups boot' };
}

/**
 * Warns about image-based guests whose readiness probe does not work in a test restore. They may have no other way to
 * show that they have booted.
 */
function* uncheckedBootNotes(vms: readonly Vm[]): Generator<Note> {
  const withReplacedProbe = vms.filter(
    ({ spec }) => bootOf(spec.source) && testSpec(spec).readiness.type !== spec.readiness.type,
  );
  if (withReplacedProbe.length === 0) return;
  const names = withReplacedProbe.map(({ name }) => name);
  const message = `its tests of ${firstFew(names, VMS_NAMED)} pass only with a serial login or a guest agent`;
  yield { code: 'BootUnchecked', message };
}

/**
 * Returns a note if a target's key can now open the secrets, or no longer can. A target has a `recipient` only while it
 * can.
 */
export function targetSecretsNotes(before: BackupTarget, { recipient, settings }: BackupTarget): Note[] {
  if (before.recipient === recipient || (before.recipient && recipient && before.keys)) return [];
  const message =
    recipient === undefined
      ? 'a restore from its later backups needs the recovery key for the secrets. Its earlier backups still have their values'
      : `whoever has ${settings.keyFile ?? 'its key'} and the repository can now read all secrets. The next backup stores them`;
  return [{ code: 'SecretsInBackups', message }];
}

/** Returns the notes for a new or changed schedule. */
export function scheduleNotes(state: ClusterState, before: BackupSchedule | undefined, after: BackupSchedule): Note[] {
  const notes = before === undefined ? [] : [...endedDutyNotes(before, after)];
  // More times of the day push out only the backups that a retention counts singly, or by the hour.
  const { keep, at } = after.settings;
  const countsEach = (keep.last ?? keep.hours) !== undefined;
  if (before !== undefined && keepsFewerBackups(before, countsEach ? { keep, at } : { keep }))
    notes.push({ code: 'BackupsExpireSooner', message: 'the schedule deletes its existing backups sooner' });
  const all = [...vmsOfProject(state, projectOf(after.name))];
  const deselected = all
    .filter((vm) => before && selects(state, before, vm) && !selects(state, after, vm))
    .map(({ name }) => name);
  if (deselected.length > 0)
    notes.push({ code: 'BackupsEnd', message: `the schedule no longer backs up ${firstFew(deselected, VMS_NAMED)}` });
  const vms = all.filter((vm) => selects(state, after, vm));
  if (vms.length === 0) {
    const rule = 'a VM is selected once it has started, and without --select it needs a volume or data of its own';
    notes.push({ code: 'NoVmSelected', message: `it selects no VM of this project yet: ${rule}` });
  }
  if (after.settings.testDays !== undefined) notes.push(...uncheckedBootNotes(vms));
  const failing = vms.flatMap((vm): Note[] => {
    const problem = vm.volumes?.map((volume) => liveCopyProblem(state, vm, volume)).find(Boolean);
    if (problem === undefined) return [];
    return [{ code: 'BackupsWillFail', message: `its backups of ${vm.name} fail while the VM runs: ${problem}` }];
  });
  return [...notes, ...failing.slice(0, VMS_NAMED), ...gapNotes(state, after, all)];
}

/**
 * Returns notes on the data that a schedule does not save: in detail for the first few VMs, and one summary for the
 * rest.
 */
function gapNotes(state: ClusterState, schedule: BackupSchedule, vms: readonly Vm[]): Note[] {
  const lacking = vms
    .map((vm) => ({ name: vm.name, notes: scheduleGapNotes(state, schedule, vm) }))
    .filter(({ notes }) => notes.length > 0);
  const named = lacking.slice(0, VMS_NAMED).flatMap(({ notes }) => notes);
  const rest = lacking.slice(VMS_NAMED).map(({ name }) => name);
  if (rest.length === 0) return named;
  return [...named, { code: 'BackupLacks', message: `it also leaves out data of ${firstFew(rest, VMS_NAMED)}` }];
}
