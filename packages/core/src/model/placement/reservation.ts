/**
 * Tells whether a VM reserves vCPUs and memory (its "room") on its host. `machine/placement/reservations.ts` takes and
 * releases the reservations.
 */
import type { Cluster } from '../cluster/cluster.ts';
import { isHalted, type Vm } from '../vm/vm.ts';

/** Reason in the status of a VM that should run, and whose host lacks the vCPUs or the memory. */
export const NO_ROOM = 'NoRoom';

/**
 * Whether a VM is at rest: its host will not start it before a user's next request. It is stopped, or halted, which
 * means that n3x has given up starting it. A halted VM whose revision is still `pending` does not count, because a
 * rollback may still restart it.
 */
export function isAtRest(vm: Vm): boolean {
  return vm.power === 'stopped' || (isHalted(vm) && vm.revision?.state !== 'pending');
}

/**
 * Whether a VM should keep its reservation while it is at rest. `kept` marks a VM that n3x has stopped only to work on
 * it.
 */
export function keepsRoom(cluster: Cluster | undefined, { spec, room }: Vm): boolean {
  return cluster?.settings.reserveStopped !== false || spec.reserve === true || room === 'kept';
}

/** Whether a VM is at rest and has released its reservation. */
export function isIdle(vm: Vm): boolean {
  return vm.room === 'released' && isAtRest(vm);
}

/** Returns the VM with an ordinary reservation of vCPUs and memory, by clearing its field `room`. */
export function withRoom(vm: Vm): Vm {
  if (vm.room === undefined) return vm;
  const { room: _, ...rest } = vm;
  return rest;
}

/**
 * Whether a VM's vCPUs and memory are not known yet, because its own flake sets them and the revision of its latest
 * update has not been built.
 */
export function isUnsized({ spec, revision, status }: Vm): boolean {
  if (spec.source.kind !== 'flake' || revision?.state !== 'pending') return false;
  return (status.built?.generation ?? 0) < revision.generation;
}
