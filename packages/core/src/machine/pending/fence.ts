/**
 * Turns failover on or off for a running guest. Only the spec says whether the VM may be taken from its host, so the
 * spec gains failover last, and loses it first. The host confirms each step of `fenceChange`:
 *
 * - Step 1, without `isWatched`: the host arms its fencing watchdog for a lease, but keeps the guest off the watchdog's
 *   list, because an old deadline would stop a listed guest immediately. This is also the only step for turning
 *   failover off, where a frozen guest needs the lease.
 * - Step 2, with `isWatched`: the host puts the guest on the list, and then holds a lease.
 *
 * Every step has a new index, so that a late confirmation does not count for another step.
 */
import { isArriving } from '../../model/move/live.ts';
import { FENCE_FIELDS, wantedSpec, withFieldsOf } from '../../model/pending/pending.ts';
import { isFenced, type Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { VmCommand } from '../vm/commands.ts';
import { awaitingStart, awaitsFence, mayRun, withPending } from '../vm/split-update.ts';
import { update } from '../vm/update.ts';

/**
 * Whether the VM is moving, transferring volumes or being deleted. It cannot be updated then, so the steps must wait.
 */
export function isChangingPlace(vm: Vm): boolean {
  return (vm.moving ?? vm.volumeTransfer) !== undefined || isArriving(vm) || vm.deleting;
}

function withoutFenceChange({ fenceChange: _, ...vm }: Vm): Vm {
  return vm;
}

/**
 * Writes the requested failover into the VM's spec. If that update is refused, the request is dropped with a warning.
 * Call this only when no guest of the VM runs outside the fencing watchdog.
 */
function turnOn(tx: Transaction, vm: Vm): void {
  const rest = withPending(vm, vm.pending && { ...vm.pending, fields: awaitingStart(vm) });
  const spec = withFieldsOf(wantedSpec(vm), FENCE_FIELDS, vm.spec);
  const event = { reason: 'FailoverOn', message: 'fails over from now on, if its host is lost' };
  const verdict = update(tx, withoutFenceChange(rest), { spec, isFenceConfirmed: true }, event);
  if (verdict.ok) return;
  tx.put<Vm>({ ...rest, generation: vm.generation + 1, fenceChange: { index: tx.index } });
  tx.event(aboutVm(vm.name), 'FailoverStaysOff', `its failover stays off: ${verdict.error.message}`, 'warning');
}

/** `vmFenceConfirmed`. */
export function applyVmFenceConfirmed(tx: Transaction, command: VmCommand<'vmFenceConfirmed'>): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm?.uid !== command.uid || vm.assignment?.hostId !== command.hostId) return unchanged();
  const { fenceChange } = vm;
  if (fenceChange?.index !== command.index || isChangingPlace(vm)) return unchanged();
  if (!awaitsFence(vm)) tx.put(withoutFenceChange(vm));
  else if (fenceChange.isWatched === true) turnOn(tx, vm);
  else tx.put<Vm>({ ...vm, fenceChange: { index: tx.index, isWatched: true } });
  return done();
}

/** Begins, repeats or ends the steps after any change of a VM. */
export function settleFence(tx: Transaction, before: Vm, vm: Vm): void {
  const { fenceChange, spec } = vm;
  const awaits = awaitsFence(vm);
  if (isFenced(spec) || !mayRun(tx.state, vm)) {
    if (awaits && !isChangingPlace(vm)) turnOn(tx, vm);
    else if (fenceChange !== undefined) tx.put(withoutFenceChange(vm));
    return;
  }
  const begins = fenceChange === undefined && (awaits || isFenced(before.spec));
  const isVoid = !awaits || isChangingPlace(vm) || before.assignment?.epoch !== vm.assignment?.epoch;
  if (begins || (fenceChange?.isWatched === true && isVoid)) tx.put<Vm>({ ...vm, fenceChange: { index: tx.index } });
}
