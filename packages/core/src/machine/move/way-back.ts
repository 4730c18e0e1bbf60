/**
 * A guest that does not come up after a move goes back to its former host, its `wayBack`. It has been ready there, so the new
 * host is the likely cause. Drains and rebalancing then leave that host out, until the VM changes or a user moves it.
 */

import { moveOf } from '../../model/move/move.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutVm, hostNameOf } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { giveUp } from './moving.ts';
import { failedHostIds } from './starts.ts';

/** Whether the leader should move a VM to its `wayBack`. */
export function mustGoBack(vm: Vm): boolean {
  const { wayBack, assignment, moving, power, deleting } = vm;
  if (wayBack === undefined || assignment === null || moving !== undefined || power !== 'running' || deleting)
    return false;
  return assignment.hostId !== wayBack.hostId && failedHostIds(vm).includes(assignment.hostId);
}

/** Ends a VM's way back, or records that it must take it. Call this after each report of the VM's host. */
export function followWayBack(tx: Transaction, name: string): void {
  const vm = tx.state.vm(name);
  if (vm?.wayBack === undefined || vm.assignment === null) return;
  const { wayBack, ...arrived } = vm;
  const { hostId } = vm.assignment;
  const { phase, reason, message, halt } = vm.status;
  const move = moveOf(vm);
  // A VM that is leaving reports nothing about its next host.
  if (move !== undefined && (move.step !== 'prepare' || hostId === wayBack.hostId)) return;
  const hasFailed = failedHostIds(vm).includes(hostId);
  // A guest that has powered itself off has come up.
  const isUp = phase === 'running' || (phase === 'stopped' && halt !== undefined);
  if (isUp && hasFailed && move?.targetId === wayBack.hostId) {
    giveUp(tx, withoutFailure(arrived, hostId), 'it has come up after all');
  } else if (isUp || hostId === wayBack.hostId || vm.generation !== wayBack.generation) {
    tx.put(withoutFailure(arrived, hostId));
  } else if (!hasFailed && (phase === 'failed' || phase === 'unhealthy')) {
    const hostIds = [...failedHostIds(vm), hostId].sort((a, b) => a - b);
    tx.put({ ...vm, failedOn: { hostIds, generation: vm.generation } });
    const why = `it did not come up on ${hostNameOf(tx.state, hostId)} (${reason || phase}: ${message})`;
    tx.event(aboutVm(name), 'GoesBack', `goes back to ${hostNameOf(tx.state, wayBack.hostId)}: ${why}`, 'warning');
  }
}

function withoutFailure({ failedOn, ...vm }: Vm, hostId: number): Vm {
  const hostIds = failedOn?.hostIds.filter((id) => id !== hostId) ?? [];
  return failedOn === undefined || hostIds.length === 0 ? vm : { ...vm, failedOn: { ...failedOn, hostIds } };
}
