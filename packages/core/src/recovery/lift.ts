/** Makes a state of any release fit for today's rules. */
import { raiseFormat } from '../machine/cluster/command-format.ts';
import { COMMAND_FORMATS } from '../machine/command.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';

/**
 * Raises a state to the floor, the oldest command format that this build has rules for, as one more entry would. Call it
 * before anything else reads the state. Changes nothing in a newer state.
 */
export function liftToFloor(state: ClusterState, atMs: number): void {
  const { cluster } = state;
  const [floor] = COMMAND_FORMATS;
  if (cluster === undefined || cluster.commandFormat >= floor) return;
  state.advance(state.index + 1);
  const tx = new Transaction(state, state.index, atMs);
  raiseFormat(tx, cluster, floor);
  tx.finish();
}
