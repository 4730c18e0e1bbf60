/**
 * Runs after every command, and brings three fields of each changed VM in line with the rest of the VM, so that no
 * command needs code for that:
 *
 * - `pending`: changes of the spec that wait, mostly for the next start.
 * - `fenceChange`: the steps that turn failover on or off.
 * - `stoppedForRestore`: a stop for the restore of a snapshot.
 */
import { wantedSpec } from '../../model/pending/pending.ts';
import { isFenced, type Vm } from '../../model/vm/vm.ts';
import { settleRestore } from '../snapshot/restore-running.ts';
import type { Transaction } from '../state/transaction.ts';
import { changedFields } from '../vm/spec-changes.ts';
import { withPending } from '../vm/split-update.ts';
import { settleFence } from './fence.ts';

/** Drops the pending fields that the spec already has, as it may after a rollback or a restore. */
function dropAppliedFields(tx: Transaction, before: Vm, vm: Vm): void {
  if (vm.pending === undefined || vm.spec === before.spec) return;
  const fields = changedFields(vm.spec, wantedSpec(vm));
  if (fields.length < vm.pending.fields.length) tx.put(withPending(vm, { ...vm.pending, fields }));
}

/** Updates the pending state of every VM that the log entry has changed. Call this at the end of each command. */
export function settlePending(tx: Transaction): void {
  let changed: Vm[] | undefined;
  for (const { before, object } of tx.changesSoFar()) {
    if (before?.kind !== 'vm' || object?.kind !== 'vm') continue;
    const hasPendingState = (object.pending ?? object.fenceChange ?? object.stoppedForRestore) !== undefined;
    // Skip a VM without pending state, unless this command has just turned its failover off.
    if (!hasPendingState && (before.spec === object.spec || !isFenced(before.spec) || isFenced(object.spec))) continue;
    changed ??= [];
    changed.push(before);
  }
  if (changed === undefined) return;
  for (const before of changed) {
    for (const settle of [settleRestore, dropAppliedFields, settleFence]) {
      const vm = tx.state.vm(before.name);
      if (vm !== undefined) settle(tx, before, vm);
    }
  }
}
