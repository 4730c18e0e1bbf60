/** Reads and changes what a VM's record says about its backups. */

import type { BackupFailure, Scheduled, VmBackups } from '../../model/backup/vm-backups.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { inForce } from '../in-force.ts';
import { clip, type Transaction } from '../state/transaction.ts';

const NONE: VmBackups = { good: [], schedules: [] };

/** What the cluster remembers of a VM's backups. */
export function backupsOf(vm: Vm): VmBackups {
  return vm.backups ?? NONE;
}

/** Whether the cluster knows of a backup with the data of a VM. */
export function hasBackup(vm: Vm): boolean {
  return backupsOf(vm).good.length > 0 || vm.restoredFrom !== undefined;
}

/**
 * The newest backup with a VM's data that the cluster knows of: its own, or else the one that it was restored from.
 * `unknown` if it has had backups, and the cluster has no record of any.
 */
export function lastBackupOf(vm: Vm): { readonly target: string; readonly atMs: number } | 'unknown' | 'never' {
  const known = backupsOf(vm).good[0] ?? vm.restoredBackup;
  return known ?? ((vm.hadBackups ?? vm.restoredFrom) === undefined ? 'never' : 'unknown');
}

/** Forgets the backups that VMs were restored from, if they are in `target` and have this `id`. Default: any id. */
export function forgetRestored(tx: Transaction, target: string | undefined, id?: string): void {
  for (const { restoredBackup, ...vm } of [...tx.state.vms()].filter((one) => one.restoredBackup !== undefined))
    if (restoredBackup?.target === target && (id ?? vm.restoredFrom) === vm.restoredFrom) tx.put(vm);
}

/** The last good backup of a VM in a target. */
export function goodIn(vm: Vm, target: string | undefined): VmBackups['good'][number] | undefined {
  return backupsOf(vm).good.find((one) => one.target === target);
}

/** Stores a VM with this record of its backups. An empty record is omitted. */
export function putBackups(tx: Transaction, vm: Vm, backups: VmBackups): Vm {
  const { backups: _, ...bare } = vm;
  const isEmpty = backups.good.length + backups.schedules.length === 0 && backups.failure === undefined;
  const losesLast = backups.good.length === 0 && backupsOf(vm).good.length > 0 && inForce(tx.state, 9);
  return tx.put({ ...bare, ...(!isEmpty && { backups }), ...(losesLast && { hadBackups: true as const }) });
}

/** Returns a schedule's progress for a VM: its last scheduled time, its attempts and their results. */
export function scheduleProgressOf(vm: Vm, schedule: string): Scheduled {
  const found = backupsOf(vm).schedules.find((one) => one.schedule === schedule);
  return found ?? { schedule, slotMs: 0, tries: 0, triedAtMs: 0 };
}

/** Stores a schedule's progress for a VM. */
export function putScheduled(tx: Transaction, vm: Vm, scheduled: Scheduled): Vm {
  const backups = backupsOf(vm);
  const others = backups.schedules.filter(({ schedule }) => schedule !== scheduled.schedule);
  return putBackups(tx, vm, { ...backups, schedules: [...others, scheduled] });
}

/** Returns the failure of each target whose last backup of the VM failed, newest first. */
export function failuresOf(vm: Vm): BackupFailure[] {
  const { failure, otherFailures = [] } = backupsOf(vm);
  return failure === undefined ? [] : [failure, ...otherFailures];
}

/** Returns the VM's backup record with the failure of `target` set to `message`, or cleared if there is no message. */
export function withFailure(tx: Transaction, vm: Vm, target: string, message?: string): VmBackups {
  const { good, schedules } = backupsOf(vm);
  const added = message === undefined ? [] : [{ target, atMs: tx.atMs, message }];
  const [failure, ...otherFailures] = [...added, ...failuresOf(vm).filter((one) => one.target !== target)];
  const hasOthers = otherFailures.length > 0;
  return { good, schedules, ...(failure && { failure }), ...(hasOthers && { otherFailures }) };
}

/** Records that a backup of a VM has failed. */
export function noteFailure(tx: Transaction, vm: Vm, target: string, why: string): void {
  putBackups(tx, vm, withFailure(tx, vm, target, clip(why, 512)));
  tx.event({ kind: 'vm', name: vm.name }, 'BackupFailed', `the backup to ${target} failed: ${why}`, 'error');
}

/**
 * Returns a sentence that tells the user how to restore a VM whose data is gone. Empty if the cluster knows no backup.
 */
export function restoreAdvice(vm: Vm): string {
  return hasBackup(vm) ? `. To get its data from a backup: n3xctl backup restore ${vm.name} --in-place` : '';
}
