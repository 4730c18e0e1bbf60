/** Applies `vm stop --force` and `vm reset`, for which the host kills the current process without a shutdown. */
import type { Vm } from '../../model/vm/vm.ts';
import { aboutVm } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';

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
  putForced(tx, vm.power === 'stopped' ? vm : { ...vm, power: 'stopped', generation, poweredGeneration: generation });
  tx.event(aboutVm(vm.name), 'StopRequested', 'to be stopped without a shutdown');
  return done();
}

/** Restarts a VM that should run. */
export function forceRestart(tx: Transaction, vm: Vm): Verdict {
  putForced(tx, { ...vm, restarts: vm.restarts + 1 });
  tx.event(aboutVm(vm.name), 'RestartRequested', 'to be restarted without a shutdown');
  return done();
}
