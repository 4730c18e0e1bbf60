/** Lets a user take over the cordon that a rollout has put on a host. */
import type { Transaction } from '../state/transaction.ts';
import { hostOf } from './guard.ts';

/** Makes the host stay cordoned after its rollout, because a user wants that. Returns whether that changed anything. */
export function keepCordon(tx: Transaction, hostId: number): boolean {
  for (const rollout of tx.state.table('rollout').all()) {
    const record = hostOf(tx.state, rollout, hostId);
    // `drained` marks a cordon that the rollout has set, and would lift at the end.
    if (record?.drained !== true) continue;
    const { drained: _, ...rest } = record;
    tx.put(rest);
    return true;
  }
  return false;
}
