/** Applies a user's request to cancel the move of a VM. */
import { ERROR_CODES } from '../../base/errors.ts';
import { isDraining } from '../../model/host/drain.ts';
import { moveOf, preemptedBy } from '../../model/move/move.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import type { MoveCommand } from './commands.ts';
import { giveUp } from './moving.ts';

/**
 * Applies `vmMigrateCancel`. The VM keeps running where it is, or is started there again if it has already stopped. A
 * VM that has already moved stays on its new host.
 */
export function applyVmMigrateCancel(
  tx: Transaction,
  { name, ifModifiedIndex }: MoveCommand<'vmMigrateCancel'>,
): Verdict {
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  const conflict = staleRequestRefusal('VM', vm, ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const preemptor = preemptedBy(vm);
  if (preemptor !== undefined) {
    const message = `VM ${name} is being preempted for ${preemptor}, which is more important: it gets another host once it has left`;
    return no(ERROR_CODES.refused, message, { name, for: preemptor });
  }
  const move = moveOf(vm);
  if (move === undefined) return unchanged();
  const source = tx.state.host(vm.assignment?.hostId);
  const isDrainMove = move.cause === 'drain' || move.cause === 'evacuate';
  if (isDrainMove && source !== undefined && isDraining(source.drain)) {
    const what = source.drain.mode === 'drain' ? 'drained' : 'evacuated';
    const message = `VM ${name} moves because ${source.name} is ${what}, and would be moved again: end that with \`n3xctl host undrain ${source.name}\``;
    return no(ERROR_CODES.refused, message, { name, host: source.name });
  }
  giveUp(tx, vm, 'its move was cancelled');
  return done();
}
