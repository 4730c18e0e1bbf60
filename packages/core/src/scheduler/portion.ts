/** The pending VMs that one pass examines. Each kind of VM costs a search of all hosts, and a VM with data is its own kind. */
import { inTurn } from '../base/in-turn.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { kindOf } from './candidates.ts';
import { searchesPerPass } from './effort.ts';
import { UNPLACEABLE_REASONS } from './feasible.ts';

function waitsForRoom({ status }: Vm): boolean {
  return status.reason === 'WaitsForRoom';
}

function isNew(vm: Vm): boolean {
  return !UNPLACEABLE_REASONS.has(vm.status.reason) && !waitsForRoom(vm);
}

/**
 * The whole queue, unless it has too many kinds. Then it gives the first kinds, the first with a VM that was not examined
 * yet, and a few that `seed` chooses. A VM never overtakes a more important VM that was not examined yet.
 */
export function portionOf(state: ClusterState, queue: readonly Vm[], seed: number): readonly Vm[] {
  const most = searchesPerPass(state);
  if (queue.length <= most) return queue;
  // The strategy follows from the project and the placement, which are parts of the kind.
  const kinds = [...Map.groupBy(queue, (vm) => `${vmPriority(vm)} ${kindOf(vm, 'manual')}`).values()];
  if (kinds.length <= most) return queue;
  const lists = [kinds, kinds.filter((vms) => vms.some(isNew)), inTurn(kinds, seed)];
  const chosen = new Set(lists.flatMap((list) => list.slice(0, Math.ceil(most / 3)).flat()));
  // A pass must know of the room that is being made for a VM, or it would give that to another one.
  for (const vm of queue) if (waitsForRoom(vm)) chosen.add(vm);
  const next = queue.find((vm) => isNew(vm) && !chosen.has(vm));
  return queue.filter((vm) => chosen.has(vm) && (next === undefined || vmPriority(vm) >= vmPriority(next)));
}
