/** Adds, changes and removes targets and schedules. None of that touches a repository. */

import { ERROR_CODES } from '../../base/errors.ts';
import type { MaintenanceTask } from '../../model/backup/backup-maintenance.ts';
import { changedSettings, type ScheduleSettings, targetsOf } from '../../model/backup/backup-schedule.ts';
import { withFiles } from '../../model/backup/backup-target.ts';
import { SCHEDULES_MAX, TARGETS_MAX } from '../../model/backup/vm-backups.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { commandsText } from '../../model/vm/ways-around.ts';
import { inForce } from '../in-force.ts';
import { findProject } from '../project/find.ts';
import { differences, same } from '../state/difference.ts';
import { changesText, settingNames } from '../state/setting-words.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { needlessSnapshots } from './bases.ts';
import type { BackupCommand } from './commands.ts';
import { recordFound } from './found.ts';
import { claimKeys, dropAgentKeys, dropKeys, keysChangedMeanwhile, unusedKeys } from './keys.ts';
import { putSchedule } from './maintenance-record.ts';
import { cancelMaintenance, endJob } from './progress.ts';
import { markUntidy } from './prunes.ts';
import { activeJobs } from './queue.ts';
import {
  backupsOf,
  failuresOf,
  forgetRestored,
  putBackups,
  putScheduled,
  scheduleProgressOf,
  withFailure,
} from './record.ts';
import { forgetTemplates } from './templates.ts';

/**
 * Answers a request to add a target or schedule that already exists: no change if the settings are equal, and otherwise
 * a conflict.
 */
function alreadyExists(
  state: ClusterState,
  what: 'target' | 'schedule',
  name: string,
  before: unknown,
  asked: unknown,
): Verdict {
  const paths = differences(before, asked).map(({ path }) => path);
  if (paths.length === 0) return unchanged();
  let how = `change it with \`n3xctl backup ${what} set\``;
  if (paths.includes('keyFile') && state.table('backuptarget').get(name)?.keys?.own.includes('key'))
    how = 'it has its own key, so leave the key file out';
  if (paths.includes('repository')) {
    const lines = commandsText('backup target create NEW ...', 'backup schedule set SCHEDULE --target NEW');
    how = `for another repository, run ${lines}. The old backups stay in ${name}`;
  }
  const message = `backup ${what} ${name} exists with other settings (${settingNames(before, asked)}): ${how}`;
  return no(ERROR_CODES.conflict, message, { name });
}

/** Applies `backupTargetAdd`. Two targets may not have the same repository. */
export function applyTargetAdd(tx: Transaction, { name, settings, draft }: BackupCommand<'backupTargetAdd'>): Verdict {
  const targets = tx.state.table('backuptarget');
  const known = targets.get(name);
  if (known !== undefined) return alreadyExists(tx.state, 'target', name, known.settings, settings);
  if (targets.size >= TARGETS_MAX) return limitReached('the cluster', TARGETS_MAX, 'backup targets');
  const sameRepository = [...targets.all()].find((one) => one.settings.repository === settings.repository);
  if (sameRepository !== undefined)
    return no(ERROR_CODES.conflict, `backup target ${sameRepository.name} has this repository: use that`);
  const { replaces, found = [], ...read } = draft ?? {};
  const { keys } = read;
  if (keys !== undefined && !unusedKeys(tx.state).some((one) => one.name === keys.secret))
    return keysChangedMeanwhile(name);
  tx.put({ kind: 'backuptarget', name, settings, ...read, createdAtMs: tx.atMs, modifiedIndex: tx.index });
  if (keys !== undefined) {
    claimKeys(tx, name, keys);
    dropKeys(tx, replaces);
  }
  recordFound(tx, name, found);
  tx.event({ kind: 'backuptarget', name }, 'Created', `backups may go to ${settings.repository}`);
  return done();
}

/**
 * Applies `backupTargetSet`: changes a target's files, or the public key (`recipient`) with which secrets are sealed
 * for it.
 */
export function applyTargetSet(tx: Transaction, command: BackupCommand<'backupTargetSet'>): Verdict {
  const before = tx.state.table('backuptarget').get(command.name);
  if (before === undefined) return notFound('backuptarget', command.name);
  // The host has not seen that the target now has keys, on which its recipient depends.
  if (before.keys !== undefined && command.recipient !== null) return keysChangedMeanwhile(command.name);
  const { recipient: known, ...target } = before;
  const { name, files, recipient = known } = command;
  const next = { ...target, settings: withFiles(target.settings, files), ...(recipient && { recipient }) };
  if (same(before, next)) return unchanged();
  tx.put(next);
  tx.event({ kind: 'backuptarget', name }, 'Updated', `changed: ${settingNames(before, next)}`);
  return done();
}

/**
 * Applies `backupTargetRemove`, and forgets the target's backups. Refused while a schedule or a job uses the target.
 */
export function applyTargetRemove(tx: Transaction, { name }: BackupCommand<'backupTargetRemove'>): Verdict {
  const target = tx.state.table('backuptarget').get(name);
  if (target === undefined) return notFound('backuptarget', name);
  const schedule = [...tx.state.table('backupschedule').all()].find(({ settings }) =>
    targetsOf(settings).includes(name),
  );
  if (schedule !== undefined) {
    const verb = schedule.settings.target === name ? `remove ${schedule.name}` : `set ${schedule.name} --no-copy-to`;
    const message = `schedule ${schedule.name} uses backup target ${name}: run \`n3xctl backup schedule ${verb}\` first`;
    return no(ERROR_CODES.refused, message, { name });
  }
  const jobs = activeJobs(tx.state).filter((one) => one.target === name);
  // Prunes are queued again automatically, so they must not block the removal of a dead target.
  const job = jobs.find(({ type }) => type !== 'prune');
  if (job !== undefined) {
    const message = `job ${job.name} uses backup target ${name}: wait for it, or run \`n3xctl backup cancel ${job.name}\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  tx.delete(target);
  dropAgentKeys(tx, target);
  for (const prune of jobs) endJob(tx, prune, { ok: false, message: 'its target was removed' });
  for (const vm of [...tx.state.vms()]) {
    const rest = withFailure(tx, vm, name);
    const good = rest.good.filter((one) => one.target !== name);
    const hasFailed = failuresOf(vm).some((one) => one.target === name);
    if (hasFailed || good.length < rest.good.length) putBackups(tx, vm, { ...rest, good });
  }
  forgetRestored(tx, name);
  forgetTemplates(tx, name);
  for (const snapshot of needlessSnapshots(tx.state, tx.atMs)) tx.delete(snapshot);
  tx.event({ kind: 'backuptarget', name }, 'Deleted', 'removed; its repository stays as it is');
  return done();
}

/** Why a schedule cannot copy to its second target. */
function copyRefusal({ state }: Transaction, { target, copyTo }: ScheduleSettings): Verdict | undefined {
  if (copyTo === undefined) return undefined;
  if (copyTo === target)
    return no(ERROR_CODES.invalid, `the schedule backs up to ${target}: name another target for its copies`);
  const from = state.table('backuptarget').get(target)?.settings;
  const to = state.table('backuptarget').get(copyTo)?.settings;
  if (to === undefined) return notFound('backuptarget', copyTo);
  if (!from?.repository.startsWith('s3:') || !to.repository.startsWith('s3:')) return undefined;
  if (from.credentialsFile === to.credentialsFile) return undefined;
  const message = `restic cannot copy between two logins for S3: give ${target} and ${copyTo} the same credentials file, or create a second schedule with --target ${copyTo}`;
  return no(ERROR_CODES.refused, message);
}

/**
 * Cancels the schedule's copy and check jobs that match no task in `asked`. A test continues, and deletes its VM when
 * it ends.
 */
function endMaintenance(tx: Transaction, schedule: string, asked: readonly MaintenanceTask[] = []): void {
  for (const job of activeJobs(tx.state)) {
    if (job.schedule !== schedule || (job.type !== 'copy' && job.type !== 'verify')) continue;
    if (!asked.some(({ type, target }) => type === job.type && target === job.target))
      cancelMaintenance(tx, job, `schedule ${schedule} no longer asks for it`);
  }
}

function forgetTests(tx: Transaction, schedule: string): void {
  for (const vm of [...tx.state.vms()]) {
    const { test, ...rest } = scheduleProgressOf(vm, schedule);
    if (test !== undefined) putScheduled(tx, vm, rest);
  }
}

export function applyScheduleAdd(tx: Transaction, { name, settings }: BackupCommand<'backupScheduleAdd'>): Verdict {
  const project = projectOf(name);
  if (findProject(tx.state, project) === undefined) return notFound('project', project);
  if (tx.state.table('backuptarget').get(settings.target) === undefined)
    return notFound('backuptarget', settings.target);
  const schedules = tx.state.table('backupschedule');
  const known = schedules.get(name);
  if (known !== undefined) return alreadyExists(tx.state, 'schedule', name, known.settings, settings);
  if ([...schedules.all()].filter((one) => projectOf(one.name) === project).length >= SCHEDULES_MAX)
    return limitReached(`project ${project}`, SCHEDULES_MAX, 'backup schedules');
  const refusal = copyRefusal(tx, settings);
  if (refusal !== undefined) return refusal;
  putSchedule(tx, {
    kind: 'backupschedule',
    name,
    settings,
    createdIndex: tx.index,
    createdAtMs: tx.atMs,
    modifiedIndex: tx.index,
  });
  const when = `${settings.at.join(', ')} ${settings.timeZone}`;
  tx.event({ kind: 'backupschedule', name }, 'Created', `backs up to ${settings.target} at ${when}`);
  return done();
}

/**
 * Applies `backupScheduleSet`. A new retention applies to the backups that the schedule has made, without waiting for
 * the next.
 */
export function applyScheduleSet(tx: Transaction, { name, changes }: BackupCommand<'backupScheduleSet'>): Verdict {
  const schedule = tx.state.table('backupschedule').get(name);
  if (schedule === undefined) return notFound('backupschedule', name);
  const old = schedule.settings;
  // Before format 9, a schedule without `quiesce` froze no guest, and `false` was not stored.
  const removesQuiesce = changes.quiesce === false && !inForce(tx.state, 9);
  const settings = changedSettings(old, removesQuiesce ? { ...changes, quiesce: null } : changes);
  if (same(old, settings)) return unchanged();
  if (tx.state.table('backuptarget').get(settings.target) === undefined)
    return notFound('backuptarget', settings.target);
  const refusal = copyRefusal(tx, settings);
  if (refusal !== undefined) return refusal;
  // A new target ends all copies and checks. Otherwise only those end that the new settings no longer ask for.
  if (settings.target !== old.target) endMaintenance(tx, name);
  endMaintenance(tx, name, putSchedule(tx, { ...schedule, settings }).followUps);
  if (settings.testDays === undefined) forgetTests(tx, name);
  if (differences(old.keep, settings.keep).length > 0) for (const target of targetsOf(settings)) markUntidy(tx, target);
  tx.event({ kind: 'backupschedule', name }, 'Updated', changesText(old, settings));
  return done();
}

/** Applies `backupScheduleRemove`. The schedule's backups stay. */
export function applyScheduleRemove(tx: Transaction, { name }: BackupCommand<'backupScheduleRemove'>): Verdict {
  const schedule = tx.state.table('backupschedule').get(name);
  if (schedule === undefined) return notFound('backupschedule', name);
  tx.delete(schedule);
  endMaintenance(tx, name);
  for (const vm of [...tx.state.vms()]) {
    const backups = backupsOf(vm);
    const schedules = backups.schedules.filter((one) => one.schedule !== name);
    if (schedules.length < backups.schedules.length) putBackups(tx, vm, { ...backups, schedules });
  }
  tx.event({ kind: 'backupschedule', name }, 'Deleted', 'removed; its backups stay');
  return done();
}
