/** Moves VMs with an affinity to each other together, because none of them would fit on another host alone. */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import { hostZone } from '../../model/host/host.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { respectsSetLimits, spareBlocker } from '../set/spare.ts';
import { type Loads, withoutVms, withVms } from '../state/occupancy.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, type Verdict } from '../verdict.ts';
import type { MoveCommand } from './commands.ts';
import { beginMove } from './move.ts';
import { emptying } from './moving.ts';

/**
 * Returns a function that gives, for one VM of `group`, the resource usage as if the group had left `sourceId` and its
 * other VMs were already on `targetId`.
 */
export function loadsBeside(
  state: ClusterState,
  loads: Loads,
  group: readonly Vm[],
  sourceId: number,
  targetId: number,
): (vm: Vm) => Loads {
  const zoneOf = (hostId: number): string => {
    const host = state.host(hostId);
    return host === undefined ? '' : hostZone(host);
  };
  const withoutGroup = withoutVms(loads, sourceId, zoneOf(sourceId), group);
  return (vm) =>
    withVms(
      withoutGroup,
      targetId,
      zoneOf(targetId),
      group.filter((other) => other.name !== vm.name),
    );
}

/**
 * Applies `vmMoveTogether`. Either all moves begin, or none does. After that, each VM is built and leaves
 * independently.
 */
export function applyVmMoveTogether(
  tx: Transaction,
  { moves, cause, targetId, way, mibPerSecond }: MoveCommand<'vmMoveTogether'>,
): Verdict {
  const group: Vm[] = [];
  for (const { name } of moves) {
    const vm = tx.state.vm(name);
    if (vm === undefined) return notFound('vm', name, 'it went while its move was planned');
    if (group.includes(vm)) return no(ERROR_CODES.invalid, `VM ${name} is named twice`, { name });
    group.push(vm);
  }
  const sourceId = group[0]?.assignment?.hostId ?? NONE;
  const source = tx.state.host(sourceId);
  const elsewhere = group.find(({ assignment }) => assignment?.hostId !== sourceId);
  if (elsewhere !== undefined || source === undefined) {
    const message = `VM ${elsewhere?.name ?? moves[0]?.name} is not on the same host as the others: plan again`;
    return no(ERROR_CODES.conflict, message, { name: elsewhere?.name ?? '' });
  }
  const isEmptied = cause === 'drain' || cause === 'evacuate';
  const before = emptying(tx.state, sourceId);
  const most = source.drain?.parallel ?? 0;
  // A group larger than the limit leaves when no other VM is leaving.
  if (isEmptied && before > 0 && before + group.length > most) {
    const message = `${group.length} VMs wait: ${before} are already moving off host ${source.name}, and the limit is ${most}`;
    return no(ERROR_CODES.refused, message, { host: source.name });
  }
  const blocker = respectsSetLimits(cause) ? spareBlocker(tx.state, group) : undefined;
  if (blocker !== undefined)
    return no(ERROR_CODES.refused, `${group.length} VMs wait: ${blocker.message}`, { set: blocker.set });
  // First check all moves, and then begin them.
  const judge = loadsBeside(tx.state, tx.state.indexes, group, sourceId, targetId);
  for (const move of moves) {
    const verdict = beginMove(tx, { ...move, cause, targetId, way, mibPerSecond }, { judge });
    if (!verdict.ok) return verdict;
  }
  for (const move of moves) {
    const verdict = beginMove(tx, { ...move, cause, targetId, way, mibPerSecond }, 'judged');
    assert(verdict.ok, `${move.name} cannot move after all`);
  }
  return done({ epoch: tx.index, hostId: targetId });
}
