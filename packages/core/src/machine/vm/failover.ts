/** Failover: moves VMs off a lost host once the leader has seen its lease expire. */

import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import { replicaWaitSeconds } from '../../model/cluster/replica-wait.ts';
import { type Host, mayRunAlone } from '../../model/host/host.ts';
import { withoutMove } from '../../model/move/move.ts';
import { takenFrom } from '../../model/vm/frozen.ts';
import { isFenced, isWatched, type Vm, vmVolumes, withoutProcess } from '../../model/vm/vm.ts';
import { isHostBound } from '../../model/volume/vm-data.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { unsettleVolumes } from '../volume/volumes.ts';
import type { VmCommand } from './commands.ts';
import { graceSecondsOf } from './grace.ts';
import { removeVm } from './vm.ts';

/** Describes what a VM that should run waits for after losing its host. */
function waitText(state: ClusterState, vm: Vm, from: string): string {
  const mayLoseWrites =
    vm.spec.maxLossSeconds !== undefined && vmVolumes(vm).some(({ mirror }) => mirror === undefined);
  if (!mayLoseWrites || replicaWaitSeconds(state.cluster?.settings) === 0) return 'it waits for another host';
  return `it waits for ${from} before it loses writes`;
}

/** Takes a VM off its host, where it no longer runs. */
function unassignLostVm(tx: Transaction, vm: Vm, host: Host | undefined, hostId: number): void {
  const from = host?.name ?? `host ${hostId}`;
  const isPlanned = host?.guestsOff === true;
  const about = { kind: 'vm', name: vm.name } as const;
  if (vm.deleting) {
    removeVm(tx, vm);
    tx.event(
      about,
      'Deleted',
      `its lease on ${from} has run out: its leftovers there are removed once ${from} is back`,
    );
    return;
  }
  const rest = withoutMove(vm);
  const status = withoutProcess(vm.status);
  const shouldRun = vm.power === 'running';
  const why = isPlanned ? `${from} was shut down` : `its lease on ${from} has run out`;
  const message = `${why}${shouldRun ? `: ${waitText(tx.state, vm, from)}` : ''}`;
  // `takenFrom` records the old assignment, so that a frozen process can resume if the VM returns to that host.
  const former = isWatched(vm) ? takenFrom(vm) : undefined;
  const { vcpu, memoryMib } = tx.state.indexes.of(vm.assignment?.hostId ?? NONE);
  const taken = { ...(former && { takenFrom: { ...former, load: { vcpu, memoryMib } } }), leaseEndedAtMs: tx.atMs };
  const isToldLater = inForce(tx.state, 9);
  tx.putVmStatus(
    { ...unsettleVolumes(rest), assignment: null, ...taken, ...(isToldLater && shouldRun && { failsOverFrom: from }) },
    { ...status, phase: shouldRun ? 'pending' : 'stopped', reason: 'HostLost', message },
  );
  tx.event(about, isToldLater ? 'LeaseEnded' : 'FailedOver', message, isPlanned ? 'info' : 'warning');
}

/**
 * Whether a VM stays assigned to a host that was shut down cleanly (`guestsOff`), and waits for it to boot, because its
 * newest data is there.
 */
export function awaitsBoot(vm: Vm, { guestsOff, reachable, drain, membership }: Host): boolean {
  if (membership === 'leaving' || membership === 'lost') return false;
  if (guestsOff !== true || reachable || drain?.mode === 'evacuate') return false;
  if (isHostBound(vm)) return !vm.deleting;
  return !vm.deleting && vm.moving === undefined && vmVolumes(vm).some(({ mirror }) => mirror === undefined);
}

/** Applies `vmFailover`, which takes a VM off a host whose lease has expired. `term` is the Raft term of the entry. */
export function applyVmFailover(tx: Transaction, command: VmCommand<'vmFailover'>, { term }: Entry): Verdict {
  const { name, uid, hostId, epoch } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined || vm.uid !== uid) return unchanged();
  if (vm.assignment?.hostId !== hostId || vm.assignment.epoch !== epoch) return unchanged();
  if (term !== command.term) {
    const message = `VM ${name} does not fail over yet: the leader of term ${command.term} decided that, and the leader of term ${term} must decide again`;
    return no(ERROR_CODES.conflict, message, { name });
  }
  if (!isFenced(vm.spec)) {
    return no(ERROR_CODES.refused, `VM ${name} stays with its host, and may still run there: it cannot fail over`, {
      name,
    });
  }
  const host = tx.state.host(hostId);
  if (host?.restarting !== undefined) {
    const message = `VM ${name} may keep running while ${host.name} restarts its n3xd: it fails over if the restart takes too long`;
    return no(ERROR_CODES.conflict, message, { name });
  }
  if (host !== undefined && mayRunAlone(host)) {
    const message = `VM ${name} may keep running until ${host.name} has finished its join: it cannot fail over`;
    return no(ERROR_CODES.conflict, message, { name });
  }
  if (command.graceSeconds !== undefined && command.graceSeconds < graceSecondsOf(vm, host ?? {})) {
    return no(ERROR_CODES.conflict, `VM ${name} has a longer grace period now, and may still be running`, { name });
  }
  unassignLostVm(tx, vm, host, hostId);
  return done();
}
