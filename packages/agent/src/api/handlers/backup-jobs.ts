/** Handlers for backups of VMs, and for the jobs that make, check and delete them. */

import type { RouteResult } from '@n3x/core/api/routes';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import { NONE } from '@n3x/core/base/none';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import { isOfDeletedVm, isOwn, namesakeTest } from '@n3x/core/machine/backup/stored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { warningKey } from '@n3x/core/machine/warning/warnings';
import type { StoredBackup } from '@n3x/core/model/backup/stored-backup';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import type { Warning } from '@n3x/core/model/warning/warning';
import { savedGapNotes } from '@n3x/core/notes/backup-gaps';
import { jobView } from '../../views/backup-view.ts';
import { warningViews } from '../../views/warning-view.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { findBackup, oneTarget, visibleBackups } from './backup-lookup.ts';
import { adoptOwnData } from './declared-volumes.ts';

/** The job with this name. Throws `N3X_NOT_FOUND`. */
export function findJob({ caller }: Pick<Call, 'caller'>, state: ClusterState, name: string): JobView {
  return jobView(state, knownObject(state, 'backup', name), (other) => caller.sees('backup', other));
}

/** Proposes a command that creates a job, and answers with that job. */
export async function startJob(
  call: Pick<Call, 'caller' | 'command' | 'stateAt'>,
  command: BackupCommand,
  notes: string[] = [],
): Promise<RouteResult<'createBackup'>> {
  const { index, values } = await call.command(command);
  return { job: findJob(call, await call.stateAt(index), String(values?.['job'])), notes };
}

/** Returns the fields by which a command identifies a backup. */
export function backupReference({ target, id, vm }: StoredBackup): BackupCommand<'backupVerify'>['of'] {
  return { target, backup: id, vm };
}

/** The id of this host. A new job runs here, because this host has just reached the repository. */
function localHostId(call: Pick<Call, 'backend'>): number {
  return call.backend.local().hostId ?? NONE;
}

/** `GET /v1/backups` */
async function listBackups(call: Call<'listBackups'>): Promise<RouteResult<'listBackups'>> {
  const { project, vm, target, consistency } = call.query;
  const { index } = await call.stateFor(consistency);
  const { found, problems } = await visibleBackups(call, target);
  // Read after the listing, which may have the first backup of a new VM.
  const state = call.stateNow();
  const uids = new Set([...state.vms()].map(({ uid }) => uid));
  const isOfNamesake = namesakeTest(state, found);
  // Until a restored VM has a backup of its own, its last one may have another VM's name.
  const { restoredFrom, backups } = state.vm(vm) ?? {};
  const sourceId = backups?.good.length ? undefined : restoredFrom;
  const items = found
    // The filters `vm` and `project` are optional: an absent one matches every backup.
    .filter(
      (one) =>
        ((vm ?? one.vm) === one.vm || one.id === sourceId) && (project ?? projectOf(one.vm)) === projectOf(one.vm),
    )
    .map((one) => {
      const { isWhole: _w, scheduleIndex: _s, merge, ...rest } = one;
      const view = {
        ...rest,
        ...(merge && { order: merge.index }),
        ...(isOfNamesake(one) && { ofNamesake: true as const }),
      };
      return isOfDeletedVm(state, uids, one) ? { ...view, vmDeleted: true as const } : view;
    });
  return { items, index, stale: consistency === 'stale', problems };
}

/** Returns notes on what a new backup or export of a VM will lack. */
export function missingDataNotes(state: ClusterState, name: string, copy: 'backup' | 'export'): string[] {
  const vm = state.vm(name);
  return vm === undefined ? [] : savedGapNotes(state, vm, copy).map(({ message }) => message);
}

/** `POST /v1/vms/:name/backups` */
async function createBackup(call: Call<'createBackup'>): Promise<RouteResult<'createBackup'>> {
  const { quiesce, full } = call.body;
  const { name } = call.params;
  const target = oneTarget(await call.stateFor('linearizable'), call.body.target).name;
  await adoptOwnData(call, name);
  const command = {
    type: 'backupNow',
    name,
    target,
    ...(quiesce !== undefined && { quiesce }),
    ...(full && { full }),
  } as const;
  return await startJob(call, command, missingDataNotes(call.stateNow(), name, 'backup'));
}

/** `POST /v1/backups/verify` */
async function verifyBackup(call: Call<'verifyBackup'>): Promise<RouteResult<'verifyBackup'>> {
  const of = backupReference(await findBackup(call, 'backup.verify', call.body));
  return await startJob(call, { type: 'backupVerify', on: localHostId(call), of });
}

/** `POST /v1/backup-targets/:name/verify` */
function verifyBackupTarget(call: Call<'verifyBackupTarget'>): Promise<RouteResult<'verifyBackupTarget'>> {
  return startJob(call, { type: 'backupTargetVerify', on: localHostId(call), ...call.params });
}

/** `POST /v1/backup-targets/:name/prune` */
function pruneBackupTarget(call: Call<'pruneBackupTarget'>): Promise<RouteResult<'pruneBackupTarget'>> {
  return startJob(call, { type: 'backupTargetPrune', on: localHostId(call), ...call.params });
}

/**
 * Returns a note on the backup's other copy if its schedule has two targets, because a deletion affects only one
 * target.
 */
function secondCopyNotes(state: ClusterState, backup: StoredBackup): string[] {
  const { target, copyTo } = state.table('backupschedule').get(backup.schedule)?.settings ?? {};
  if (copyTo === undefined || !isOwn(state, backup)) return [];
  if (backup.target === target)
    return [`any copy in ${copyTo} stays: \`n3xctl backup list ${backup.vm}\` shows its id`];
  return backup.target === copyTo ? [`schedule ${backup.schedule} copies it again, as long as ${target} has it`] : [];
}

/** `POST /v1/backups/delete` */
async function deleteBackup(call: Call<'deleteBackup'>): Promise<RouteResult<'deleteBackup'>> {
  const backup = await findBackup(call, 'backup.delete', call.body);
  const command = { type: 'backupDelete', on: localHostId(call), of: backupReference(backup) } as const;
  return await startJob(call, command, secondCopyNotes(call.stateNow(), backup));
}

/** `GET /v1/backup-jobs` */
async function listBackupJobs(call: Call<'listBackupJobs'>): Promise<RouteResult<'listBackupJobs'>> {
  const { project, consistency } = call.query;
  const state = await call.stateFor(consistency);
  const isListed = (kind: 'backup' | Warning['kind'], name: string): boolean =>
    (project ?? projectOf(name)) === projectOf(name) && call.caller.sees(kind, name);
  const items = [...state.table('backup').all()]
    .filter(({ name }) => isListed('backup', name))
    .sort((a, b) => a.index - b.index)
    .map(({ name }) => findJob(call, state, name));
  // Only warnings about backups are included: those of targets, of schedules, and of an object's own backups.
  const warnings = warningViews(state, (one) =>
    one.kind === 'backuptarget'
      ? call.caller.sees(one.kind, one.name)
      : (one.kind === 'backupschedule' || one.key === warningKey(one, 'backup')) && isListed(one.kind, one.name),
  );
  return { items, index: state.index, stale: consistency === 'stale', warnings };
}

/** `GET /v1/backup-jobs/:name` */
async function getBackupJob(call: Call<'getBackupJob'>): Promise<RouteResult<'getBackupJob'>> {
  return findJob(call, await call.stateFor(call.query.consistency), call.params.name);
}

/** `POST /v1/backup-jobs/:name/cancel` */
async function cancelBackupJob(call: Call<'cancelBackupJob'>): Promise<RouteResult<'cancelBackupJob'>> {
  const { name, vm, target } = findJob(call, await call.stateFor('linearizable'), call.params.name);
  // A job without a VM works on a whole repository. That affects all projects, so it needs a cluster-wide right.
  if (vm === undefined) call.caller.require({ action: 'backuptarget.verify', name: target, project: undefined });
  return await call.change({ type: 'backupCancel', job: name });
}

/** Handlers for backups and their jobs, by operation id. */
export const BACKUP_JOB_HANDLERS = {
  listBackups,
  createBackup,
  verifyBackup,
  verifyBackupTarget,
  pruneBackupTarget,
  deleteBackup,
  listBackupJobs,
  getBackupJob,
  cancelBackupJob,
};
