/**
 * Decides the steps of a move's target host for a VM that is moving to it. A move is a live or offline migration. In
 * its step `stream`, a live migration sends the running guest.
 */
import { moveSnapshotStep } from '../../machine/snapshot/before-move.ts';
import { type Move, moveOf } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { receiverBlocker, targetStep } from './live.ts';
import { clearOrphan, isLeftOver, LEFT_OVER } from './orphans.ts';
import { addAction, addLiveStep, type Pass } from './pass.ts';
import { cannotPrepare, stepToPrepared } from './prepare.ts';

/** Adds the next step of a VM that is moving here. */
export function reconcileIncoming(pass: Pass, vm: Vm): void {
  const { input, result } = pass;
  const { state, hostId, inFlight, backoff } = input;
  const move = moveOf(vm);
  if (move === undefined || inFlight.has(vm.name) || backoff.stale(vm.name)) return;
  const found = pass.observed.get(vm.name);
  const isNameTaken = found?.managed !== undefined && found.managed.uid !== vm.uid;
  if (isNameTaken) {
    clearOrphan(pass, found);
    if (isLeftOver(state, found)) result.built.push(cannotPrepare(hostId, vm, move, LEFT_OVER.message));
  } else if (move.step === 'stream') {
    addLiveStep(pass, vm, targetStep(input, vm, move, found));
  } else {
    prepare(pass, vm, move, found);
  }
}

/** Builds the VM, and reports the build once this host is ready to take over. */
function prepare(pass: Pass, vm: Vm, move: Move, found: ObservedVm | undefined): void {
  const { input, result } = pass;
  const { state, hostId, backoff } = input;
  const { action, built } = stepToPrepared(hostId, vm, move, found, backoff);
  if (action !== undefined) addAction(pass, vm, action);
  if (built === undefined) return;
  // The report stops the VM on its old host, so it waits until most of the data is here.
  const waitsForData = built.failure === undefined && moveSnapshotStep(state, vm) !== 'over';
  const lacking = built.failure === undefined ? input.needs?.blocker(state, vm) : undefined;
  const blocker = lacking ?? (built.runner === undefined ? undefined : receiverBlocker(input, vm));
  if (blocker?.phase === 'failed') result.built.push(cannotPrepare(hostId, vm, move, blocker.message));
  if (!waitsForData && blocker === undefined) result.built.push(built);
}
