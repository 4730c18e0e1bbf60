/**
 * Turns failover on or off for a running guest. The VM's spec decides whether other hosts may take the VM over, which
 * is safe only while the fencing watchdog watches the guest. So the spec gains failover after the watchdog has the
 * guest, and loses it before the watchdog lets the guest go. The VM's `fenceChange` holds the current step, which its
 * host confirms:
 *
 * - Step 1, without `isWatched`: the host arms its fencing watchdog for a lease, but keeps the guest off the watchdog's
 *   list, because an old deadline would stop a listed guest immediately. This is also the only step for turning
 *   failover off, where a frozen guest needs the lease.
 * - Step 2, with `isWatched`: the host puts the guest on the list, and then holds a lease.
 *
 * Every step has a new index, so that a late confirmation does not count for another step.
 */

import { FENCE_FIELDS, wantedSpec, withFieldsOf } from '../../model/pending/pending.ts';
import { isFenced, type Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import { isBusy } from '../activity/busy.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { VmCommand } from '../vm/commands.ts';
import { awaitingStart, awaitsFence, mayBeRunning, withPending } from '../vm/split-update.ts';
import { update } from '../vm/update.ts';

function withoutFenceChange({ fenceChange: _, ...vm }: Vm): Vm {
  return vm;
}

/**
 * Writes the requested failover into the VM's spec. If that update is refused, the request is dropped with a warning.
 * Call this only when no guest of the VM runs outside the fencing watchdog.
 */
function turnOn(tx: Transaction, vm: Vm): void {
  const withoutPendingFailover = withPending(vm, vm.pending && { ...vm.pending, fields: awaitingStart(vm) });
  const spec = withFieldsOf(wantedSpec(vm), FENCE_FIELDS, vm.spec);
  const event = { reason: 'FailoverOn', message: 'fails over from now on, if its host is lost' };
  const verdict = update(tx, withoutFenceChange(withoutPendingFailover), { spec, isFenceConfirmed: true }, event);
  if (verdict.ok) return;
  tx.put<Vm>({ ...withoutPendingFailover, generation: vm.generation + 1, fenceChange: { index: tx.index } });
  tx.event(aboutVm(vm.name), 'FailoverStaysOff', `its failover stays off: ${verdict.error.message}`, 'warning');
}

/**
 * Applies `vmFenceConfirmed`, by which the host confirms the current step. The next step begins, or the change is
 * complete.
 */
export function applyVmFenceConfirmed(tx: Transaction, command: VmCommand<'vmFenceConfirmed'>): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm?.uid !== command.uid || vm.assignment?.hostId !== command.hostId) return unchanged();
  const { fenceChange } = vm;
  // The last step is an update, so all steps wait while the VM takes none.
  if (fenceChange?.index !== command.index || isBusy(tx.state, vm, 'update')) return unchanged();
  if (!awaitsFence(vm)) tx.put(withoutFenceChange(vm));
  else if (fenceChange.isWatched === true) turnOn(tx, vm);
  else tx.put<Vm>({ ...vm, fenceChange: { index: tx.index, isWatched: true } });
  return done();
}

/** Begins, repeats or ends the steps after any change of a VM. */
export function settleFence(tx: Transaction, before: Vm, vm: Vm): void {
  const { fenceChange, spec } = vm;
  const awaits = awaitsFence(vm);
  // No steps are needed if the watchdog already has the guest, or if the guest has no process.
  if (isFenced(spec) || !mayBeRunning(tx.state, vm)) {
    if (awaits && !isBusy(tx.state, vm, 'update')) turnOn(tx, vm);
    else if (fenceChange !== undefined) tx.put(withoutFenceChange(vm));
    return;
  }
  // The steps begin when failover is requested, or has just been turned off.
  const begins = fenceChange === undefined && (awaits || isFenced(before.spec));
  // Step 2 falls back to step 1 if the request was withdrawn, or if the VM is busy or has a new epoch.
  const isStepObsolete = !awaits || isBusy(tx.state, vm, 'update') || before.assignment?.epoch !== vm.assignment?.epoch;
  if (begins || (fenceChange?.isWatched === true && isStepObsolete))
    tx.put<Vm>({ ...vm, fenceChange: { index: tx.index } });
}
