/** Lets a user take over the cordon that a rollout has put on a host. */
import type { Transaction } from '../state/transaction.ts';
import { hostOf } from './guard.ts';

/** Makes the host stay cordoned after its rollout, because a user wants that. Returns whether that changed anything. */
export function keepCordon(tx: Transaction, hostId: number): boolean {
  for (const rollout of tx.state.table('rollout').all()) {
    const one = hostOf(tx.state, rollout, hostId);
    if (one?.drained !== true) continue;
    const { drained: _, ...rest } = one;
    tx.put(rest);
    return true;
  }
  return false;
}
