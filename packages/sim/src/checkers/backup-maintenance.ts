/**
 * Checks the maintenance tasks of a backup schedule (its `followUps`): copies to a second target, verification of its
 * targets, and test restores. The log may record a task as passed only if it was done, and a failure must raise a
 * warning.
 */

import { selects } from '@n3x/core/machine/backup/due';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningsOf } from '@n3x/core/machine/warning/warnings';
import type { BackupJob } from '@n3x/core/model/backup/backup-job';
import type { BackupSchedule } from '@n3x/core/model/backup/backup-schedule';
import type { ObjectChange } from '@n3x/core/model/object';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import type { Repository, RepositoryBackup } from '../world/repository.ts';
import { rule } from '../world/rule.ts';

export const BACKUP_COPIED = rule('S7 backup-copied', {
  summary: 'a second target that counts as current has the newest backups and the state of the cluster',
  promise: 'A second target that the log calls current is enough to restore every VM of its schedule.',
  broken: 'It lacks something. Look at the backups that ended during the last copy, and at the prunes of both targets.',
  shows: ['clients', 'applies'],
});

export const BACKUP_CHECKED = rule('S8 backup-checked', {
  summary: 'a scheduled copy, check or test passes only if it was done, and a failure is a warning',
  promise:
    'A check passes only if it has read its target, and a test only if its guest has run. A failure is a warning.',
  broken: 'The record of the schedule differs from what happened. Look at the job that has just ended.',
  shows: ['clients', 'applies'],
});

/** What the rules know from outside the log. */
export interface MaintenanceFacts {
  repository(name: string): Repository;
  /**
   * The backups that a schedule's second target must cover: those of successful jobs, unless a user has asked to delete
   * that backup or a later one of the same VM.
   */
  backupsToCover(schedule: string): RepositoryBackup[];
  /** For a copy job, the log index of the newest cluster state in its source when the job was created. */
  readonly stateIndex: number;
  /** The jobs that have read a whole target, as `JOB/TARGET`. */
  readonly verified: ReadonlySet<string>;
  /** The uids of all VMs that have ever run. */
  readonly booted: ReadonlySet<string>;
}

/** The log index of the newest cluster state in a repository, or 0 if it has none. */
export function newestStateIn({ states }: Repository): number {
  return Math.max(0, ...[...states.values()].map(({ index }) => index));
}

/**
 * Checks that a second target has the cluster's state, and for each required backup that one or a later one of the same
 * VM. The `order` of a backup is the log index of its job.
 */
function checkCopied(schedule: string, repository: Repository, facts: MaintenanceFacts): void {
  const { name, snapshots } = repository;
  if (newestStateIn(repository) < facts.stateIndex)
    throw new Violation(BACKUP_COPIED, `${name} counts as current, but lacks the state as of ${facts.stateIndex}`);
  for (const { vm, vmUid, job, order = 0 } of facts.backupsToCover(schedule)) {
    const copies = [...snapshots.values()].filter((one) => one.schedule === schedule && one.vmUid === vmUid);
    if (!copies.some((one) => (one.order ?? 0) >= order))
      throw new Violation(BACKUP_COPIED, `${name} counts as current, but lacks the backup of ${vm} by job ${job}`);
  }
}

/** Checks that a copy or verification which the schedule now records as passed has really been done. */
function checkPassed(before: BackupSchedule, after: BackupSchedule, job: BackupJob, facts: MaintenanceFacts): void {
  for (const { type, target, passedAtMs, behindIndex } of after.followUps ?? []) {
    const previous = before.followUps?.find((one) => one.type === type && one.target === target);
    // `behindIndex` is set while the second target may lack a backup. So this entry has declared the target current.
    if (type === 'copy' && behindIndex === undefined && previous?.behindIndex !== undefined)
      checkCopied(after.name, facts.repository(target), facts);
    if (type === 'verify' && passedAtMs !== previous?.passedAtMs && !facts.verified.has(`${job.name}/${target}`))
      throw new Violation(BACKUP_CHECKED, `${target} counts as verified, but job ${job.name} has not read all of it`);
  }
}

/** Checks that a failed copy or verification raises a warning, if the schedule still asks for that task. */
function checkWarned(state: ClusterState, { name, type, schedule = '', target, endedAtMs = 0 }: BackupJob): void {
  const { settings } = state.table('backupschedule').get(schedule) ?? {};
  const isStillConfigured =
    type === 'copy' ? settings?.copyTo === target : settings?.verifyDays && settings.target === target;
  if (
    !isStillConfigured ||
    warningsOf(state, endedAtMs).some(({ key }) => key === `backupschedule/${schedule}/${type}`)
  )
    return;
  throw new Violation(BACKUP_CHECKED, `job ${name} (${type}) has failed, and schedule ${schedule} has no warning`);
}

/**
 * Checks that a failed test restore of a VM raises a warning, if the schedule still tests that VM and the VM still has
 * a backup to test.
 */
function checkTestWarned(state: ClusterState, schedule: BackupSchedule, name: string, atMs: number): void {
  const { testDays, target } = schedule.settings;
  const vm = state.vm(name);
  if (testDays === undefined || vm === undefined || !selects(state, schedule, vm) || vmVolumes(vm).length === 0) return;
  if (!vm.backups?.good.some((one) => one.target === target)) return;
  const key = `backupschedule/${schedule.name}/test`;
  if (warningsOf(state, atMs).some((one) => one.key === key && one.code === 'BackupTestFailed')) return;
  throw new Violation(BACKUP_CHECKED, `a test of ${name} has failed, and schedule ${schedule.name} has no warning`);
}

/** Returns the times of a VM's passed test restores as one string, for comparison. */
function passedTests(vm: ObjectChange['object'] | undefined): string {
  const schedules = (vm?.kind === 'vm' && vm.backups?.schedules) || [];
  const times = schedules.flatMap(({ test }) => test?.passedAtMs ?? []);
  return times.sort((a, b) => a - b).join();
}

function checkNoPruneDuringCopy(state: ClusterState): void {
  const running = [...state.table('backup').all()].filter((job) => job.state === 'running');
  for (const { name, source } of running) {
    const prune = running.find(({ type, target }) => type === 'prune' && target === source);
    if (prune !== undefined)
      throw new Violation(BACKUP_COPIED, `job ${prune.name} prunes ${source}, while job ${name} copies from it`);
  }
}

/** Checks an entry that has changed a job. */
export function checkMaintenance(
  state: ClusterState,
  job: BackupJob,
  changes: readonly ObjectChange[],
  facts: MaintenanceFacts,
): void {
  checkNoPruneDuringCopy(state);
  for (const { before, object } of changes)
    if (before?.kind === 'backupschedule' && object?.kind === 'backupschedule') checkPassed(before, object, job, facts);
  if (job.state === 'failed' && (job.type === 'copy' || job.type === 'verify')) checkWarned(state, job);
  if (job.type !== 'test') return;
  const schedule = state.table('backupschedule').get(job.schedule);
  if (job.state === 'failed' && schedule !== undefined && schedule.settings.target === job.target)
    checkTestWarned(state, schedule, job.vm ?? '', job.endedAtMs ?? 0);
  const recordsPassedTest = changes.some(({ before, object }) => passedTests(before) !== passedTests(object));
  if ((recordsPassedTest || job.state === 'done') && (job.creates === undefined || !facts.booted.has(job.creates.uid)))
    throw new Violation(BACKUP_CHECKED, `the test of job ${job.name} has passed, but its guest has never run`);
}
