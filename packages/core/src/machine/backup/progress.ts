/**
 * Applies the commands that take a backup job from its start to its end. Every job ends through {@link endJob}, which
 * cleans up after it.
 *
 * A target is "untidy" while it may hold data that nothing needs, which a prune deletes. A check reads a target in
 * parts, called "slices".
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { type BackupJob, isActive } from '../../model/backup/backup-job.ts';
import { shortId } from '../../model/backup/vm-backups.ts';
import { withRoom } from '../../model/placement/reservation.ts';
import { hasViewed } from '../../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { same } from '../state/difference.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { applyVmDelete, setPower, withKeptReservation } from '../vm/vm.ts';
import { withVolumes } from '../volume/volumes.ts';
import { idleBases, needlessSnapshots } from './bases.ts';
import type { BackupCommand } from './commands.ts';
import { abandonedJobs, waitsForHost } from './due.ts';
import { endInPlace, exchangeOf, exchangeVolumes, keptText } from './in-place.ts';
import { vmNeedingSnapshot } from './lost-snapshot.ts';
import { noteMaintenance, noteScheduledBackup } from './maintenance-record.ts';
import { addPrune, markUntidy, takeUntidyFlag } from './prunes.ts';
import { activeJobs } from './queue.ts';
import { forgetRestored, noteFailure, putBackups, putScheduled, scheduleProgressOf, withFailure } from './record.ts';
import { hasRetryLeft, isRetried, pause, RESTARTS_MAX, retriesOf } from './retries.ts';
import { noteSavedState } from './saved-states.ts';
import { forgetSlices, resumeSlices, saveSlices } from './slices.ts';
import { noteTargetProblems } from './target-problems.ts';
import { noteTemplates } from './templates.ts';
import { isReader, jobInTheWay, removesData } from './turns.ts';
import { dropUnfinished, keepUnfinished, staleUnfinished } from './unfinished.ts';

type Outcome = Pick<BackupCommand<'backupEnd'>, 'ok' | 'message' | 'made' | 'isPoolFull' | 'tookMs' | 'state'>;

/** The active job that a host reports on. */
function reportedJob(tx: Transaction, { hostId, job }: { hostId: number; job: string }): BackupJob | undefined {
  const found = tx.state.table('backup').get(job);
  return found?.hostId === hostId && isActive(found) ? found : undefined;
}

/** The VM that a job saves or creates, unless it was deleted. */
function vmOf(tx: Transaction, { saved, creates }: BackupJob): Vm | undefined {
  const named = saved ?? creates;
  const vm = tx.state.vm(named?.name);
  return vm?.uid === named?.uid && vm?.deleting === false ? vm : undefined;
}

/** Whether a VM still has the spec and the volumes that its job has saved. */
function isAsSaved({ state }: Transaction, { saved, snapshot = '' }: BackupJob, vm: Vm): boolean {
  const uids = (volumes: readonly { readonly uid: string }[] = []) => volumes.map(({ uid }) => uid);
  const volumes = vmVolumes(vm).filter(({ name }) => !saved?.excluded?.some((one) => one.name === name));
  return same(saved?.spec, vm.spec) && same(uids(state.table('snapshot').get(snapshot)?.parts), uids(volumes));
}

/** Records the outcome of a backup job on its VM and its schedule. */
function endBackup(tx: Transaction, job: BackupJob, target: string, { ok, message, made }: Outcome): void {
  const found = vmOf(tx, job);
  const schedule = tx.state.table('backupschedule').get(job.schedule);
  if (ok && schedule !== undefined)
    noteScheduledBackup(tx, schedule, job, found ? scheduleProgressOf(found, schedule.name).slotMs : 0);
  if (found === undefined) return;
  if (!ok || made === undefined) {
    noteFailure(tx, found, target, message);
    return;
  }
  const { good, ...rest } = withFailure(tx, found, target);
  const base = made.isBase && job.snapshot !== undefined ? { base: job.snapshot } : {};
  const savedGeneration = isAsSaved(tx, job, found) && { generation: found.generation };
  const excluded = job.saved?.excluded && { excluded: job.saved.excluded.map(({ name }) => name) };
  const vm = putBackups(tx, found, {
    good: [
      { target, id: made.id, atMs: made.atMs, ...base, ...savedGeneration, ...excluded },
      ...good.filter((one) => one.target !== target),
    ],
    ...rest,
  });
  if (schedule !== undefined) {
    const { overdue: _, ...last } = scheduleProgressOf(vm, schedule.name);
    putScheduled(tx, vm, { ...last, goodAtMs: Math.max(tx.atMs, last.triedAtMs) });
  }
  tx.event({ kind: 'vm', name: vm.name }, 'BackedUp', `backup ${shortId(made.id)} is in ${target}: ${message}`);
}

/** Deletes a VM that a job has created, with all its volumes. */
function takeBack(tx: Transaction, vm: Vm): void {
  tx.put(
    withVolumes(
      vm,
      vmVolumes(vm).map(({ keep: _, ...volume }) => volume),
    ),
  );
  applyVmDelete(tx, { type: 'vmDelete', name: vm.name });
}

/** Finishes a restore or an import. After a failure, the new VM is deleted unless all its volumes have their data. */
function endRestore(tx: Transaction, job: BackupJob, name: string, { ok, message }: Outcome): void {
  const vm = vmOf(tx, job);
  const source = job.backup === undefined ? 'a file' : `backup ${shortId(job.backup)}`;
  if (job.replaces !== undefined) endInPlace(tx, job.replaces, ok);
  if (ok) {
    tx.event({ kind: 'vm', name }, 'Restored', `has its data from ${source}`);
    const restoredVm = vm && job.creates?.protect ? tx.put({ ...vm, protected: true }) : vm;
    if (restoredVm !== undefined && job.creates?.start === true) setPower(tx, restoredVm, 'running');
    return;
  }
  tx.event({ kind: 'vm', name }, 'RestoreFailed', `the restore from ${source} failed: ${message}`, 'error');
  // A VM that has all its images may have been started, and may have new data.
  const isWhole = vm?.volumes?.every(({ origin }) => origin === undefined) === true;
  if (vm !== undefined && !isWhole) takeBack(tx, vm);
  if (isWhole && vm?.room === 'kept') tx.put(withRoom(vm));
}

/**
 * Stops counting a backup as the last good one of its VM. Returns the updated VM, or undefined if the backup did not
 * count as that.
 */
function forgetGood(tx: Transaction, job: Pick<BackupJob, 'vm' | 'backup'>): Vm | undefined {
  const owner = tx.state.vm(job.vm);
  if (owner?.backups?.good.some(({ id }) => id === job.backup) !== true) return undefined;
  return putBackups(tx, owner, { ...owner.backups, good: owner.backups.good.filter(({ id }) => id !== job.backup) });
}

/** Records a failure for each last good backup that a prune did not find in the repository. */
function noteVanished(tx: Transaction, { type, target, host }: BackupJob, end: BackupCommand<'backupEnd'>): void {
  if (type !== 'prune' || target === undefined) return;
  for (const one of end.vanished ?? []) {
    const vm = forgetGood(tx, one);
    const why = `host ${host} no longer finds backup ${shortId(one.backup)} there, and n3x has not deleted it`;
    if (vm !== undefined) noteFailure(tx, vm, target, why);
  }
}

const EVENT_PREFIXES = {
  test: 'BackupTest',
  verify: 'BackupVerify',
  delete: 'BackupDelete',
  prune: 'BackupPrune',
  copy: 'BackupCopy',
} as const;

/** Finishes a test, check, deletion, prune or copy. The temporary VM of a test is deleted. */
function endOther(tx: Transaction, job: BackupJob, type: keyof typeof EVENT_PREFIXES, outcome: Outcome): void {
  const { ok, message } = outcome;
  const copy = vmOf(tx, job);
  if (copy !== undefined) takeBack(tx, copy);
  if (type === 'delete' && ok) forgetGood(tx, job);
  noteMaintenance(tx, job, outcome);
  const about =
    job.vm === undefined
      ? { kind: 'backuptarget' as const, name: job.target ?? '' }
      : { kind: 'vm' as const, name: job.vm };
  const text = job.backup === undefined ? message : `backup ${shortId(job.backup)}: ${message}`;
  tx.event(about, `${EVENT_PREFIXES[type]}${ok ? 'Done' : 'Failed'}`, text, ok ? 'info' : 'error');
}

/** Deletes the snapshots that no backup needs, and returns their number. */
export function dropSnapshots(tx: Transaction): number {
  const needless = needlessSnapshots(tx.state, tx.atMs);
  for (const snapshot of needless) tx.delete(snapshot);
  return needless.length;
}

/**
 * Deletes the VM's base snapshots (kept for incremental backups) if the job found the pool full or got no snapshot,
 * because they may be what fills the pool. Returns whether it deleted any.
 */
function dropBases(tx: Transaction, job: BackupJob, { isPoolFull }: Outcome): boolean {
  const vm = vmOf(tx, job);
  const hasFailed = tx.state.table('snapshot').get(job.snapshot)?.failure !== undefined;
  const idle = vm !== undefined && (hasFailed || isPoolFull) ? idleBases(tx.state, vm, job) : [];
  // A snapshot that was taken as a temporary view of the volumes uses no space once the view has ended.
  const bases = idle.filter((base) => !hasViewed(base, base.hostId));
  for (const base of bases) tx.delete(base);
  return bases.length > 0;
}

/** Ends an active job. */
export function endJob(tx: Transaction, job: BackupJob, reported: Outcome): void {
  const freed = 'n3x has deleted the snapshot of the last backup to free space, so try again';
  const outcome = dropBases(tx, job, reported)
    ? { ...reported, message: `${clip(reported.message, 400)}; ${freed}` }
    : reported;
  const { ok, message, made } = outcome;
  const { saved: _saved, progress: _progress, paused: _paused, ...rest } = job;
  const backup = made === undefined ? {} : { backup: made.id };
  tx.put({ ...rest, ...backup, state: ok ? 'done' : 'failed', message: clip(message, 512), endedAtMs: tx.atMs });
  const { type, vm: name = '' } = job;
  if (type === 'backup') endBackup(tx, job, job.target ?? '', outcome);
  else if (type === 'restore' || type === 'import') endRestore(tx, job, job.creates?.name ?? name, outcome);
  else if (type !== 'export') endOther(tx, job, type, outcome);
  else if (ok) tx.event({ kind: 'vm', name }, 'Exported', `exported: ${message}`);
  if (!ok) saveSlices(tx, job);
  dropSnapshots(tx);
}

/** Whether a job that ends halfway may leave unused data in its repository. */
function mayLeaveData({ type, starts }: BackupJob): boolean {
  return type === 'prune' || (starts > 0 && (type === 'backup' || type === 'delete' || type === 'copy'));
}

/** Fails a job without a report from its host. */
export function giveUp(tx: Transaction, job: BackupJob, message: string): void {
  endJob(tx, job, { ok: false, message });
  if (job.type === 'backup' && job.starts > 0) keepUnfinished(tx, job);
  else if (mayLeaveData(job)) markUntidy(tx, job.target, job.hostId);
}

/** Cancels the job of a maintenance task, so that it counts as neither a pass nor a failure for any schedule. */
export function cancelMaintenance(tx: Transaction, { schedule: _, ...job }: BackupJob, message: string): void {
  giveUp(tx, job, message);
}

/** Returns the job as it is at the start of a new attempt. Undefined if n3xd has stopped too often during the job. */
function beginAttempt(tx: Transaction, { paused: _, ...job }: BackupJob): BackupJob | undefined {
  // Without retries, every earlier start means that n3xd has stopped during the job.
  if (!isRetried(job)) return job.starts >= RESTARTS_MAX ? undefined : job;
  if (job.state === 'waiting' && job.retries === undefined) return resumeSlices(tx, job);
  const { isUnreadable, ...before } = retriesOf(job);
  // A job that starts while it is still running was interrupted by a stop of n3xd.
  const restarts = before.restarts + Number(job.state === 'running');
  const isDataBeingRemoved = activeJobs(tx.state).some(
    (one) => one.state === 'running' && one.target === job.target && removesData(one),
  );
  // A second unreadable attempt means damage. So forget the first one if another job is removing data from the target.
  const retries = { ...before, restarts, ...(isUnreadable && !isDataBeingRemoved && { isUnreadable }) };
  return restarts >= RESTARTS_MAX ? undefined : { ...job, retries };
}

/** Applies `backupStart`: begins the next attempt of a job, unless another job is in its way. */
export function applyBackupStart(tx: Transaction, command: BackupCommand<'backupStart'>): Verdict {
  const job = reportedJob(tx, command);
  if (job === undefined || job.starts !== (command.starts ?? job.starts)) return unchanged();
  if (job.state === 'waiting' && vmNeedingSnapshot(tx.state, job) !== undefined) return unchanged();
  const other = jobInTheWay(tx.state, job, activeJobs(tx.state));
  if (other !== undefined) return no(ERROR_CODES.conflict, `job ${job.name} must wait for job ${other.name}`);
  const next = beginAttempt(tx, job);
  if (next === undefined) {
    giveUp(tx, job, `n3xd on ${job.host} has stopped ${RESTARTS_MAX} times during this job`);
    return done();
  }
  // From now on the backup may be gone, however the job ends.
  if (job.type === 'delete') forgetGood(tx, job);
  // A prune does not say which backups it deletes.
  if (job.type === 'delete' || job.type === 'prune') forgetRestored(tx, job.target, job.backup);
  tx.put({ ...(job.type === 'prune' ? takeUntidyFlag(tx, next) : next), state: 'running', starts: job.starts + 1 });
  return done();
}

/** Applies `backupProgress`: records how far a job is. */
export function applyBackupProgress(tx: Transaction, command: BackupCommand<'backupProgress'>): Verdict {
  const { bytes, progress } = command;
  const job = reportedJob(tx, command);
  if (job === undefined || (job.bytes === bytes && same(job.progress, progress ?? job.progress))) return unchanged();
  tx.put({ ...job, bytes, ...(progress && { progress }) });
  return done();
}

/** Applies `backupBoot`: starts the VM of a test. */
export function applyBackupBoot(tx: Transaction, command: BackupCommand<'backupBoot'>): Verdict {
  const job = reportedJob(tx, command);
  const vm = job?.type === 'test' ? vmOf(tx, job) : undefined;
  return vm === undefined ? unchanged() : setPower(tx, vm, 'running');
}

/**
 * Applies `backupExchange`, the next step of a restore in place: stops the VM, or swaps its volumes and ends the job.
 */
export function applyBackupExchange(tx: Transaction, command: BackupCommand<'backupExchange'>): Verdict {
  const job = reportedJob(tx, command);
  if (job?.replaces === undefined) return unchanged();
  const exchange = exchangeOf(tx.state, job, job.replaces);
  if (typeof exchange === 'string') return unchanged();
  if (exchange.next === 'stop') {
    tx.put({ ...job, replaces: { ...job.replaces, hasStopped: true } });
    return setPower(tx, withKeptReservation(tx.state, exchange.vm), 'stopped');
  }
  if (exchange.next !== 'exchange') return unchanged();
  const kept = exchangeVolumes(tx, job, job.replaces, exchange);
  endJob(tx, { ...job, bytes: command.bytes }, { ok: true, message: keptText(tx.state, kept) });
  return done();
}

/**
 * Puts a job back to waiting if it has another slice to check, or may be retried. Returns whether the job continues.
 */
function requeue(tx: Transaction, job: BackupJob, end: BackupCommand<'backupEnd'>): boolean {
  const { ok, slices, isUnreadable } = end;
  if (!isRetried(job)) return false;
  if (ok) {
    const { retries: _, ...rest } = job;
    if (slices !== undefined) tx.put({ ...rest, state: 'waiting', slices });
    return slices !== undefined;
  }
  // A prune, even one by another cluster, may have moved the data. Only a second attempt can tell that apart from
  // damage.
  const mayBeIntact = isUnreadable === true && isReader(job) && retriesOf(job).isUnreadable !== true;
  const mayRetry = (end.isPassing === true && hasRetryLeft(job)) || (mayBeIntact && hasRetryLeft(job, true));
  // After a transient failure (`isPassing`), a job that will get a new snapshot continues even without a retry left.
  if (!mayRetry && !(end.isPassing && vmNeedingSnapshot(tx.state, job))) return false;
  pause(tx, job, end.message, isUnreadable);
  return true;
}

/** Decides what becomes of the data that an ended job has left. Returns whether its target now needs a prune. */
function settleLeftoverData(tx: Transaction, job: BackupJob, end: BackupCommand<'backupEnd'>): boolean {
  const { type, target, saved } = job;
  // The data of unfinished backups is normally kept for the next attempt, but not in a full target.
  const hasDroppedForSpace = end.isTargetFull === true && dropUnfinished(tx, target);
  if (type !== 'backup') return (!end.ok || (type === 'copy' && job.starts > 1)) && mayLeaveData(job);
  if (end.ok) return dropUnfinished(tx, target, saved?.uid ?? '') || end.isUntidy === true;
  if (end.isTargetFull) return hasDroppedForSpace || end.isUntidy === true;
  if (end.isUntidy) keepUnfinished(tx, job);
  return false;
}

/**
 * Applies `backupEnd`. Queues a prune after a scheduled backup, after a copy, and after a backup that has left unused
 * data.
 */
export function applyBackupEnd(tx: Transaction, command: BackupCommand<'backupEnd'>): Verdict {
  const found = reportedJob(tx, command);
  // Only the exchange of the volumes completes a restore in place.
  if (found === undefined || (command.ok && found.replaces !== undefined)) return unchanged();
  if (command.starts !== undefined && (found.state !== 'running' || found.starts !== command.starts))
    return unchanged();
  const job = { ...found, bytes: command.bytes, ...(command.progress && { progress: command.progress }) };
  if (requeue(tx, job, command)) return done();
  noteVanished(tx, job, command);
  endJob(tx, job, command);
  noteTargetProblems(tx, job, command);
  noteSavedState(tx, job, command);
  if (job.target !== undefined) noteTemplates(tx, job.target, command.templates);
  const { type, target, hostId } = job;
  // Damaged data needs a repair, which may change any slice. So the next check starts from the beginning.
  if (command.isUnreadable) forgetSlices(tx, target);
  const isUntidy = settleLeftoverData(tx, job, command);
  if (isUntidy) markUntidy(tx, target, type === 'prune' ? undefined : hostId);
  const mayHaveOld = command.ok && job.schedule !== undefined;
  if (type === 'backup' && (mayHaveOld || isUntidy)) addPrune(tx, target, hostId);
  if (type === 'copy' && command.ok) addPrune(tx, target, hostId);
  return done();
}

/**
 * Applies `backupCancel`. A cancelled prune also clears the target's `untidy` flag, so that it is not queued again
 * automatically.
 */
export function applyBackupCancel(tx: Transaction, { job: name }: BackupCommand<'backupCancel'>): Verdict {
  const job = tx.state.table('backup').get(name);
  if (job === undefined) return notFound('backup', name);
  if (!isActive(job)) return unchanged();
  const message = 'a user has cancelled it';
  if (job.type === 'prune') endJob(tx, takeUntidyFlag(tx, job), { ok: false, message });
  else giveUp(tx, job, message);
  return done();
}

/**
 * Applies `backupSweep`: pauses or fails the jobs of lost hosts, and drops unfinished backups and snapshots that
 * nothing needs.
 */
export function applyBackupSweep(tx: Transaction, silent: BackupCommand<'backupSweep'>): Verdict {
  const jobs = abandonedJobs(tx.state, silent);
  for (const job of jobs) {
    const message = `the cluster has lost host ${job.host}`;
    if (waitsForHost(tx.state, job, silent)) pause(tx, job, message);
    else giveUp(tx, job, message);
  }
  const stale = staleUnfinished(tx.state, tx.atMs);
  for (const { target, uid } of stale) dropUnfinished(tx, target, uid);
  return jobs.length + stale.length + dropSnapshots(tx) > 0 ? done() : unchanged();
}

/** Applies `backupTidy`: queues a prune of an untidy target. */
export function applyBackupTidy(tx: Transaction, { name, on }: BackupCommand<'backupTidy'>): Verdict {
  const isUntidy = tx.state.table('backuptarget').get(name)?.untidy !== undefined;
  return isUntidy && addPrune(tx, name, on) ? done() : unchanged();
}
