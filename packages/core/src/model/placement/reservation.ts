/** Which VMs hold vCPUs and memory on their hosts. `machine/placement/reservations.ts` changes that. */
import type { Cluster } from '../cluster/cluster.ts';
import { isHalted, type Vm } from '../vm/vm.ts';

/** Reason in the status of a VM that should run, and whose host lacks the vCPUs or the memory. */
export const NO_ROOM = 'NoRoom';

/** Whether its host does not start it before a user's next request. A failed update may still go back, and so restart it. */
export function isAtRest(vm: Vm): boolean {
  return vm.power === 'stopped' || (isHalted(vm) && vm.revision?.state !== 'pending');
}

/** Whether a VM should keep its vCPUs and memory while it is at rest. */
export function keepsRoom(cluster: Cluster | undefined, { spec, room }: Vm): boolean {
  return cluster?.settings.reserveStopped !== false || spec.reserve === true || room === 'kept';
}

/** Whether it holds no vCPUs and no memory, and needs none. */
export function isIdle(vm: Vm): boolean {
  return vm.room === 'released' && isAtRest(vm);
}

/** The VM with the vCPUs and memory that it needs to run. */
export function withRoom(vm: Vm): Vm {
  if (vm.room === undefined) return vm;
  const { room: _, ...rest } = vm;
  return rest;
}

/** Whether the size of its build is unknown, because its own flake decides that and has changed. */
export function isUnsized({ spec, revision, status }: Vm): boolean {
  if (spec.source.kind !== 'flake' || revision?.state !== 'pending') return false;
  return (status.built?.generation ?? 0) < revision.generation;
}
