/**
 * Limits the pending VMs that one scheduler pass examines. Each kind of VM (see `kindOf`) costs a search of all hosts,
 * and a VM with data is its own kind.
 */
import { rotatedBySeed } from '../base/in-turn.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { kindOf } from './candidates.ts';
import { searchesPerPass } from './effort.ts';
import { UNPLACEABLE_REASONS } from './feasible.ts';

/** Whether other VMs are being preempted for this VM. */
function waitsForRoom({ status }: Vm): boolean {
  return status.reason === 'WaitsForRoom';
}

/** Whether the VM's status shows no result of an earlier pass. */
function isUnexamined(vm: Vm): boolean {
  return !UNPLACEABLE_REASONS.has(vm.status.reason) && !waitsForRoom(vm);
}

/**
 * Returns the part of the queue that this pass examines: all of it, unless it has too many kinds. In that case it takes
 * the first kinds, the first kinds with a VM that was not examined yet, and a few that `seed` chooses. A VM never
 * overtakes a more important VM that was not examined yet.
 */
export function portionOf(state: ClusterState, queue: readonly Vm[], seed: number): readonly Vm[] {
  const maxKinds = searchesPerPass(state);
  if (queue.length <= maxKinds) return queue;
  // The strategy follows from the project and the placement, which are parts of the kind.
  const kinds = [...Map.groupBy(queue, (vm) => `${vmPriority(vm)} ${kindOf(vm, 'manual')}`).values()];
  if (kinds.length <= maxKinds) return queue;
  const kindOrders = [kinds, kinds.filter((vms) => vms.some(isUnexamined)), rotatedBySeed(kinds, seed)];
  const chosen = new Set(kindOrders.flatMap((list) => list.slice(0, Math.ceil(maxKinds / 3)).flat()));
  // A pass must include each VM for which capacity is being freed, or it would give that capacity to another VM.
  for (const vm of queue) if (waitsForRoom(vm)) chosen.add(vm);
  const firstSkipped = queue.find((vm) => isUnexamined(vm) && !chosen.has(vm));
  return queue.filter(
    (vm) => chosen.has(vm) && (firstSkipped === undefined || vmPriority(vm) >= vmPriority(firstSkipped)),
  );
}
