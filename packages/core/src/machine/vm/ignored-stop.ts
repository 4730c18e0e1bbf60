/**
 * Applies what follows from a guest that has ignored a stop. A stop, a restart or an update stays wanted, and happens
 * when the guest powers off. A move, a restore or a transfer is given up, so that it cannot surprise anybody later.
 */

import { isLeaving, moveOf } from '../../model/move/move.ts';
import { IGNORED_STOPS_SINCE, NOT_STOPPED, STOP_IGNORED, stopFirstText } from '../../model/vm/ignored-stop.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { stopsForTransfer } from '../../model/volume/vm-data.ts';
import { aboutVm } from '../about.ts';
import { inForce } from '../in-force.ts';
import { giveUp } from '../move/moving.ts';
import { startAgain } from '../snapshot/restore-running.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { endTransfer } from '../volume/transfer.ts';
import { isStopIgnored } from './force.ts';

/** Whether a VM keeps its reason and message despite a report. While it leaves its host, they show why it does. */
export function keepsReason(state: ClusterState, vm: Vm, { reason }: { readonly reason: string }): boolean {
  return isLeaving(vm) && !vm.deleting && !(reason === STOP_IGNORED && inForce(state, IGNORED_STOPS_SINCE));
}

/** Gives up the work for which a VM was to stop. Returns its name, or undefined if there is none. */
function giveUpWork(tx: Transaction, vm: Vm): string | undefined {
  const { message } = vm.status;
  const move = moveOf(vm);
  if (move !== undefined && isLeaving(vm)) {
    const hostId = move.targetId ?? vm.assignment?.hostId ?? 1;
    giveUp(tx, { ...vm, moveFailure: { hostId, message: clip(message, 256), atMs: tx.atMs } }, message);
    return 'move';
  }
  if (vm.stoppedForRestore !== undefined) {
    startAgain(tx, vm.name, message);
    return 'restore';
  }
  if (!stopsForTransfer(vm)) return undefined;
  endTransfer(tx, vm, clip(message, 512));
  return 'transfer of data';
}

/** Call this after a report about the VM was stored. */
export function settleIgnoredStop(tx: Transaction, name: string): void {
  const vm = tx.state.vm(name);
  if (vm === undefined || vm.deleting || !isStopIgnored(tx.state, vm)) return;
  const work = giveUpWork(tx, vm);
  if (work !== undefined) warnNotStopped(tx, vm, work);
}

/** If the guest has ignored its stop, records that `work` was given up. That is a warning until the guest has ended. */
export function warnNotStopped(tx: Transaction, vm: Vm, work: string): void {
  if (isStopIgnored(tx.state, vm))
    tx.event(
      aboutVm(vm.name),
      NOT_STOPPED,
      `its ${work} was given up, because the guest has not shut down. ${stopFirstText(vm)}`,
      'warning',
    );
}
