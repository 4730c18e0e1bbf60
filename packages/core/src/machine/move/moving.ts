/**
 * Shared rules for moving VMs: which VMs must stay, on which host their resources count, and how a move is cancelled.
 */

import { NONE } from '../../base/none.ts';
import { type Host, hostZone } from '../../model/host/host.ts';
import { isLeaving, type Move, type MoveCause, moveOf, moveTargetId, withoutMove } from '../../model/move/move.ts';
import { foreignRunnerText } from '../../model/vm/foreign-runner-text.ts';
import { type Vm, withoutProcess } from '../../model/vm/vm.ts';
import { hostBoundText } from '../../model/volume/data-place-text.ts';
import { isDisposable } from '../../model/volume/vm-data.ts';
import { blockerOf } from '../activity/busy.ts';
import { replicaPlan } from '../snapshot/replicas.ts';
import { type Loads, withoutVm } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { unsettleVolumes } from '../volume/volumes.ts';
import { liveObstacle } from './obstacles.ts';
import { dataHostIds, isParked } from './parked.ts';

/**
 * Why a VM must not be moved for this cause: a reason for its status, and a message to follow its name. Undefined when
 * it may move.
 */
export function whyMustStay(
  state: ClusterState,
  vm: Vm,
  cause: MoveCause,
): { readonly reason: string; readonly message: string } | undefined {
  if (vm.status.foreignRunner !== undefined && cause !== 'evacuate')
    return { reason: 'ForeignRunner', message: foreignRunnerText(vm.name) };
  const blocker = blockerOf(state, vm, 'migration');
  if (blocker !== undefined)
    return {
      reason: blocker.kind === 'adoption' ? 'Stays' : 'HasData',
      message: `${blocker.message}: ${blocker.wayOut}`,
    };
  const bound = vm.dataPlaces && hostBoundText(vm);
  if (bound !== undefined) return { reason: 'HasData', message: bound };
  if (isParked(state, vm) && dataHostIds(vm).length > 1) {
    const message =
      'has its volumes on several hosts: detach those of one host, and move them with `n3xctl volume move`';
    return { reason: 'HasData', message };
  }
  if (cause === 'rebalance' && !isDisposable(vm) && liveObstacle(state, vm) !== undefined) {
    const message = 'has volumes, and rebalancing copies no data: move it with n3xctl vm migrate';
    return { reason: 'HasData', message };
  }
  if (cause === 'migrate' || vm.spec.failover !== 'stay') return undefined;
  return { reason: 'Stays', message: 'must stay on its host (failover: stay)' };
}

/** Resource usage without this VM, on both its current host and its move target. */
export function loadsWithout(state: ClusterState, vm: Vm, loads: Loads = state.indexes): Loads {
  // A parked VM (one without a stored assignment) only appears to be assigned, and uses no resources.
  if (isParked(state, vm) && vm.assignment !== null) return loads;
  const place = (hostId: number) => {
    const host = state.host(hostId);
    return { hostId, zone: host === undefined ? '' : hostZone(host) };
  };
  const targetId = moveTargetId(vm);
  const held = targetId === undefined ? undefined : place(targetId);
  return withoutVm(loads, vm, place(vm.assignment?.hostId ?? NONE), held);
}

/** Number of VMs that are leaving the host because of a drain. */
export function emptying(state: ClusterState, hostId: number): number {
  let count = 0;
  for (const vm of state.vmsOnHost(hostId)) {
    const cause = moveOf(vm)?.cause;
    if (cause === 'drain' || cause === 'evacuate') count += 1;
  }
  return count;
}

/**
 * Returns the VM and its move if the VM is still in the move that began at `command.index`, and otherwise undefined.
 */
export function findMove(
  state: ClusterState,
  command: { name: string; uid: string; index: number },
): { vm: Vm; move: Move } | undefined {
  const vm = state.vm(command.name);
  const move = vm === undefined ? undefined : moveOf(vm);
  if (vm === undefined || vm.uid !== command.uid || move?.index !== command.index) return undefined;
  return { vm, move };
}

/** Cancels the move of a VM. It stays with its old host, and the target removes what it has built. */
export function giveUp(tx: Transaction, vm: Vm, reason: string): void {
  if (moveOf(vm)?.wasParked && !vm.deleting) {
    // The VM had no host before the move, and placement has not checked that it may run on the host of its data. So
    // unassign it again.
    const waits = vm.power === 'running';
    const status = { phase: waits ? 'pending' : 'stopped', reason: waits ? 'StartRequested' : 'NotStarted' } as const;
    tx.putVmStatus(
      { ...unsettleVolumes(withoutMove(vm)), assignment: null },
      { ...withoutProcess(vm.status), ...status, message: waits ? 'waits for a host' : '' },
    );
  } else tx.put(withoutMove(vm));
  const host = tx.state.host(vm.assignment?.hostId)?.name ?? 'its host';
  tx.event({ kind: 'vm', name: vm.name }, 'MoveCancelled', `stays on ${host}: ${reason}`, 'warning');
}

/** Cancels every move to a host that leaves the cluster. Call this before the host is deleted. */
export function cancelMovesTo(tx: Transaction, host: Host): void {
  const vms = [...tx.state.vmsMovingTo(host.id)].sort((a, b) => (a.name < b.name ? -1 : 1));
  for (const vm of vms) {
    giveUp(tx, vm, `host ${host.name} has left the cluster`);
  }
}

/** Whether a VM is leaving its host for another reason, so that it need not be moved. */
export function isLeavingAnyway(vm: Vm): boolean {
  return vm.deleting || (isLeaving(vm) && moveOf(vm) === undefined);
}

/**
 * Emits a warning event if a VM gets no more replicas after its volumes have arrived on another host. An event is
 * needed because a drain has no response that could say so.
 */
export function warnOfEndedReplicas(tx: Transaction, before: Vm, after: Vm): void {
  const { state } = tx;
  if (replicaPlan(state, before) === undefined || replicaPlan(state, after) !== undefined) return;
  const message = 'gets no more replicas, because the pools of its new host ask for none';
  tx.event({ kind: 'vm', name: after.name }, 'ReplicationEnded', message, 'warning');
}
