/** Records the backups that a repository has already when it becomes a target. */
import { idsOf, type StoredBackup } from '../../model/backup/stored-backup.ts';
import { TARGETS_MAX } from '../../model/backup/vm-backups.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import type { FoundBackup } from './commands.ts';
import { backupsOf, putBackups } from './record.ts';
import { isOwn, newestFirst } from './stored.ts';

/** Finds in a listing the newest whole backup of each VM, or else the one that the VM was restored from. */
export function lastBackupsIn(state: ClusterState, stored: readonly StoredBackup[]): FoundBackup[] {
  const whole = newestFirst(state, stored).filter(({ isWhole }) => isWhole);
  const ofVms = Map.groupBy(
    whole.filter((one) => isOwn(state, one)),
    ({ vmUid }) => vmUid,
  );
  const byId = new Map(whole.flatMap((one) => idsOf(one).map((id) => [id, one])));
  return [...state.vms()].flatMap(({ name, uid, restoredFrom }): FoundBackup | [] => {
    const [own] = ofVms.get(uid) ?? [];
    if (own !== undefined) return { name, uid, id: own.id, atMs: own.atMs };
    const source = byId.get(restoredFrom ?? '');
    return source && restoredFrom ? { name, uid, id: restoredFrom, atMs: source.atMs, isSource: true } : [];
  });
}

/** Stores a backup as the last good one of a VM in `target`. */
function putLastBackup(tx: Transaction, vm: Vm, target: string, { id, atMs }: FoundBackup): void {
  const others = backupsOf(vm).good.filter((one) => one.target !== target);
  const good = [{ target, id, atMs }, ...others].sort((a, b) => b.atMs - a.atMs);
  putBackups(tx, vm, { ...backupsOf(vm), good: good.slice(0, TARGETS_MAX) });
}

/** Records what {@link lastBackupsIn} has found in a target. */
export function recordFound(tx: Transaction, target: string, found: readonly FoundBackup[]): void {
  for (const one of found) {
    const vm = tx.state.vm(one.name);
    if (vm?.uid !== one.uid) continue;
    if (one.isSource !== true) putLastBackup(tx, vm, target, one);
    else if (one.id === vm.restoredFrom) tx.put({ restoredBackup: { target, atMs: one.atMs }, ...vm });
  }
}
