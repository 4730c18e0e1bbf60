/**
 * Sorts the VMs and sets in a user's files by their start order, and detects cycles in it. A VM's predecessors are the
 * VMs or sets that must be ready before it starts.
 */
import type { Declaration } from '../api/collection-routes.ts';
import { ERROR_CODES, type ErrorBody } from '../base/errors.ts';
import { chainTo, cycleText, inStartOrder, predecessorNames } from '../model/start-order/start-order.ts';

/** How a plan treats the start order. */
export interface DeclaredOrder {
  /** The objects, with each VM after its predecessors, because those must exist before the VM is declared. */
  readonly sorted: readonly Declaration[];
  /** Refuses an object on a cycle. The state machine would only say that its predecessor does not exist. */
  refusal(declared: Declaration): ErrorBody | undefined;
}

function declaredPredecessors(declared: Declaration | undefined): string[] {
  if (declared?.kind === 'vm') return predecessorNames(declared.name, declared.spec);
  return declared?.kind === 'vmset' ? predecessorNames(declared.name, declared.template) : [];
}

/** Sorts the objects. Those without a start order keep their places. */
export function declaredOrder(objects: readonly Declaration[]): DeclaredOrder {
  const guests = objects.filter(({ kind }) => kind === 'vm' || kind === 'vmset');
  const byName = new Map(guests.map((one) => [one.name, one]));
  const predecessorsOf = (one: Declaration) => declaredPredecessors(one).flatMap((name) => byName.get(name) ?? []);
  return {
    sorted: inStartOrder(objects, predecessorsOf),
    refusal: (declared) => {
      const { name } = declared;
      const cycle = chainTo(
        declaredPredecessors(declared),
        (one) => one === name,
        (one) => declaredPredecessors(byName.get(one)),
      );
      return cycle && { code: ERROR_CODES.refused, message: cycleText(name, cycle) };
    },
  };
}
