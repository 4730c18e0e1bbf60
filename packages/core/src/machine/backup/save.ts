/** Applies the commands that save a VM: backups and exports. */

import { ERROR_CODES } from '../../base/errors.ts';
import type { BackupJob, SavedVm } from '../../model/backup/backup-job.ts';
import type { Host } from '../../model/host/host.ts';
import { snapshotId } from '../../model/snapshot/snapshot.ts';
import { guestAttributeField } from '../../model/vm/flake-attribute.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { unsavedText } from '../../model/volume/data-place-text.ts';
import { isExcludedFromBackups } from '../../model/volume/protection.ts';
import { declarationsOf, unsavedPlaces } from '../../model/volume/vm-data.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { busyProblem } from '../activity/busy.ts';
import { inForce } from '../in-force.ts';
import { requestSnapshot } from '../snapshot/request.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { adoptOwnPlaces } from '../volume/transfer.ts';
import { withPresentPools } from '../volume/volumes.ts';
import type { BackupCommand } from './commands.ts';
import { dataHostId, hasOnlyUnsavedData, isDue, isNewlyOverdue, OVERDUE_HOURS } from './due.ts';
import { activeJobs, addJob, queueRefusal } from './queue.ts';
import { noteFailure, putScheduled, scheduleProgressOf } from './record.ts';

/** Why a VM has nothing that a backup could save, or undefined if it has. */
function noDataProblem(vm: Vm): string | undefined {
  if (hasOnlyUnsavedData(vm)) return `VM ${vm.name} ${unsavedText(vm)}`;
  const hasData = dataHostId(vm) !== undefined && vmVolumes(vm).every(({ created }) => created);
  return hasData ? undefined : `VM ${vm.name} has no data yet: start it once`;
}

/** Splits a VM's volumes into those that a backup contains, and descriptions of those that it excludes. */
export function splitVolumes(
  vm: Vm,
  isLeftOut: (volume: VmVolume) => boolean,
): { readonly volumes: VmVolume[]; readonly excluded: NonNullable<SavedVm['excluded']> } {
  const excluded = vmVolumes(vm).flatMap((volume, position) => {
    const { name, sizeMib, fsType, madeAs } = volume;
    return isLeftOut(volume) ? { name, sizeMib, fsType, position, ...(madeAs && { madeAs }) } : [];
  });
  return { volumes: vmVolumes(vm).filter((volume) => !isLeftOut(volume)), excluded };
}

/** What a job saves, and the host that has it. */
interface Captured extends Pick<BackupJob, 'saved' | 'snapshot'> {
  readonly host: Host;
}

/**
 * Records the VM's current spec and settings for a job, and requests a snapshot of its volumes. Returns a verdict
 * instead if that is refused. `asked` is an existing job, or the job that this log entry will create.
 */
export function capture(
  tx: Transaction,
  vm: Vm,
  asked: Pick<BackupJob, 'type' | 'target'> & { readonly index?: number },
  quiesce: boolean | undefined,
): Captured | Verdict {
  const { name, uid, stateVersion, identity } = vm;
  const spec = withPresentPools(vm);
  const problem = busyProblem(tx.state, vm, 'backup', `VM ${name}`) ?? noDataProblem(vm);
  if (problem !== undefined) return no(ERROR_CODES.refused, problem, { name });
  const runningJob = activeJobs(tx.state).find((job) => job.saved?.uid === uid && job.target === asked.target);
  if (runningJob !== undefined && runningJob.index !== asked.index) {
    const message = `the last ${runningJob.type} of VM ${name} has not ended: wait for it, or run \`n3xctl backup cancel ${runningJob.name}\``;
    return no(ERROR_CODES.conflict, message, { name, job: runningJob.name });
  }
  const host = tx.state.host(dataHostId(vm));
  const refusal = queueRefusal(tx.state, name, host);
  if (refusal !== undefined || host === undefined) return refusal ?? unchanged();
  // A pin is what a flake reference of the VM's build resolved to. Its `role` and `agentId` are left out, because
  // earlier versions of n3x must be able to read the backup.
  const pins = (vm.status.built?.pins ?? []).map(({ role: _role, agentId: _agentId, ...pin }) => pin);
  const protections = vmVolumes(vm).flatMap((one) => (one.protection ? { ...one.protection, volume: one.name } : []));
  // The number of disks and shares that are not volumes, and so are missing from the backup.
  const otherDisks = vm.dataPlaces === undefined ? 0 : unsavedPlaces(vm).length;
  const declared = declarationsOf(vm);
  // An export serves to move a VM, so it includes even the volumes that are excluded from backups.
  const isLeftOut = (volume: VmVolume): boolean => asked.type === 'backup' && isExcludedFromBackups(volume);
  const { volumes, excluded } = splitVolumes(vm, isLeftOut);
  const saved = {
    name,
    uid,
    spec,
    pins,
    ...(inForce(tx.state, 9) && guestAttributeField(vm)),
    ...(stateVersion === undefined ? {} : { stateVersion }),
    ...(identity && { identity }),
    ...(vm.hardware && { hardware: vm.hardware }),
    ...(otherDisks > 0 && { otherDisks }),
    ...(declared.length > 0 && { declared }),
    ...(protections.length > 0 && { protections }),
    ...(excluded.length > 0 && { excluded }),
    ...(vm.annotations && { annotations: vm.annotations }),
    ...(vm.protected && { protected: vm.protected }),
  };
  if (volumes.length === 0) return { host, saved };
  const subject = { vm, ...(excluded.length > 0 && { volumes }) };
  const taken = requestSnapshot(tx, { ...subject, purpose: 'backup', for: asked.index ?? tx.index, quiesce });
  return taken.ok ? { host, saved, snapshot: snapshotId(tx.index) } : taken;
}

/** Takes a snapshot of a VM, and creates the job that reads it. */
function save(
  tx: Transaction,
  vm: Vm,
  asked: Pick<BackupJob, 'type' | 'target' | 'schedule' | 'full'>,
  quiesce: boolean | undefined,
): Verdict {
  const taken = capture(tx, vm, asked, quiesce);
  if ('ok' in taken) return taken;
  const { host, ...captured } = taken;
  return done({ job: addJob(tx, host, { ...asked, vm: vm.name, ...captured }).name });
}

/** Applies `backupNow`: starts a backup that a user has asked for. */
export function applyBackupNow(tx: Transaction, { name, target, quiesce, full }: BackupCommand<'backupNow'>): Verdict {
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  if (tx.state.table('backuptarget').get(target) === undefined) return notFound('backuptarget', target);
  return save(tx, vm, { type: 'backup', target, ...(full ? { full } : {}) }, quiesce);
}

/** Applies `backupExport`: starts an export of a VM. */
export function applyBackupExport(tx: Transaction, { name, quiesce }: BackupCommand<'backupExport'>): Verdict {
  const vm = tx.state.vm(name);
  return vm === undefined ? notFound('vm', name) : save(tx, vm, { type: 'export' }, quiesce);
}

/**
 * Applies `backupDue`: starts the backup for the scheduled time `slotMs`. A refusal counts as a try, and becomes an
 * event.
 */
export function applyBackupDue(tx: Transaction, command: BackupCommand<'backupDue'>): Verdict {
  const { hostId, slotMs } = command;
  const found = tx.state.vm(command.name);
  const schedule = tx.state.table('backupschedule').get(command.schedule);
  if (found === undefined || schedule === undefined || dataHostId(found) !== hostId) return unchanged();
  // A host that has just returned must not use up a try.
  if (tx.state.host(hostId)?.reachable !== true || !isDue(tx.state, schedule, found, slotMs, tx.atMs))
    return unchanged();
  // The backup stays due, and follows once the guest's own data is in volumes.
  if (found.volumeTransfer?.isInPlace === true) return unchanged();
  if (adoptOwnPlaces(tx, found) !== undefined) return done();
  const last = scheduleProgressOf(found, schedule.name);
  const tries = last.slotMs === slotMs ? last.tries + 1 : 1;
  // After a clock was set back, the last good backup must not look like the result of this try.
  const good = (last.goodAtMs ?? 0) >= tx.atMs ? { goodAtMs: tx.atMs - 1 } : {};
  const vm = putScheduled(tx, found, { ...last, ...good, slotMs, tries, triedAtMs: tx.atMs });
  const { target, quiesce } = schedule.settings;
  const verdict = save(tx, vm, { type: 'backup', target, schedule: schedule.name }, quiesce);
  if (verdict.ok) return verdict;
  noteFailure(tx, vm, target, verdict.error.message);
  return done();
}

/** Applies `backupOverdue`: marks a VM's scheduled backup as overdue, and emits a warning event once. */
export function applyBackupOverdue(tx: Transaction, command: BackupCommand<'backupOverdue'>): Verdict {
  const vm = tx.state.vm(command.name);
  const schedule = tx.state.table('backupschedule').get(command.schedule);
  if (vm === undefined || schedule === undefined || !isNewlyOverdue(tx.state, schedule, vm, tx.atMs))
    return unchanged();
  putScheduled(tx, vm, { ...scheduleProgressOf(vm, schedule.name), overdue: true });
  const isAhead = (scheduleProgressOf(vm, schedule.name).goodAtMs ?? schedule.createdAtMs) > tx.atMs;
  const message = isAhead
    ? `the age of the last backup by schedule ${schedule.name} is unknown, because a clock has jumped: check the clocks of all hosts`
    : `schedule ${schedule.name} has made no good backup for more than ${OVERDUE_HOURS} hours: see \`n3xctl backup jobs\``;
  tx.event({ kind: 'vm', name: vm.name }, 'BackupOverdue', message, 'warning');
  return done();
}
