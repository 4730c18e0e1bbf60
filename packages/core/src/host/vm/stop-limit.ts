/** Decides when a guest gets less or more time to shut down than its spec says. */
import { isLeaving } from '../../model/move/move.ts';
import { isCrash } from '../../model/vm/run-state.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { DriverVm, ObservedVm } from '../../ports/driver.ts';

/** Whether a user has forced a stop of this process. Processes that have started since are not affected. */
export function isForced({ forced }: Vm, { managed }: ObservedVm): boolean {
  if (forced === undefined || managed === undefined) return false;
  return (managed.startedGeneration ?? 0) < forced.generation || managed.restarts < forced.restarts;
}

/**
 * Returns how the time limit for stopping this process differs from the spec. `expired`: kill it at once. `held`: do
 * not kill it, because it holds writes after an I/O error. Undefined: the usual limit applies.
 */
export function stopLimitOf(vm: Vm, found: ObservedVm | undefined): DriverVm['stopLimit'] {
  if (found?.process === undefined) return undefined;
  if (isForced(vm, found) || isCrash(found.runState)) return 'expired';
  // A deletion or a move is never held, because these are how a full host frees space.
  const stays = !vm.deleting && !isLeaving(vm) && found.managed?.epoch === vm.assignment?.epoch;
  return found.runState === 'io-error' && found.frozen !== true && stays ? 'held' : undefined;
}

/** Seconds that the guest gets in a stop that begins now. */
export function stopSecondsOf(vm: Vm, found: ObservedVm | undefined): number {
  return stopLimitOf(vm, found) === 'expired' ? 0 : vm.spec.stopTimeoutSeconds;
}
