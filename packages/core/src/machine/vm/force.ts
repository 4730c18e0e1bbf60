/** Applies `vm stop --force` and `vm reset`, for which the host kills the current process without a shutdown. */
import { hasIgnoredStop, IGNORED_STOPS_SINCE } from '../../model/vm/ignored-stop.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';

/** Whether the guest has ignored the latest stop, and the command format lets the log react to that. */
export function isStopIgnored(state: ClusterState, vm: Vm): boolean {
  return hasIgnoredStop(vm) && inForce(state, IGNORED_STOPS_SINCE);
}

/**
 * Stores the VM, with the generation and restart count of this request in `forced`. That tells its host to kill the
 * process.
 */
function putForced(tx: Transaction, vm: Vm): void {
  tx.put<Vm>({ ...vm, forced: { generation: vm.generation, restarts: vm.restarts } });
}

/** Stops a VM that has a host. This also cuts short a shutdown that has begun, even for a deletion. */
export function forceStop(tx: Transaction, vm: Vm): Verdict {
  const isOff = vm.status.phase === 'stopped' && vm.status.observedGeneration === vm.generation;
  if (vm.power === 'stopped' && (isOff || vm.forced?.generation === vm.generation)) return unchanged();
  const generation = vm.generation + 1;
  // A new generation tells the outcome of this request from that of a stop which the guest has ignored.
  const isUnderWay = vm.power === 'stopped' && !isStopIgnored(tx.state, vm);
  putForced(tx, isUnderWay ? vm : { ...vm, power: 'stopped', generation, poweredGeneration: generation });
  tx.event(aboutVm(vm.name), 'StopRequested', 'to be stopped without a shutdown');
  return done();
}

/** Restarts a VM that should run. */
export function forceRestart(tx: Transaction, vm: Vm): Verdict {
  putForced(tx, { ...vm, restarts: vm.restarts + 1 });
  tx.event(aboutVm(vm.name), 'RestartRequested', 'to be restarted without a shutdown');
  return done();
}
