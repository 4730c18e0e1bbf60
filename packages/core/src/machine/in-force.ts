/**
 * Lets the rules of the state machine depend on the command format in force, which is the version of the commands that
 * the cluster has agreed on.
 */
import type { NextFormat } from '../model/since.ts';
import type { ClusterState } from './state/state.ts';

/**
 * Whether the cluster has reached command format `format`. Every changed rule of `apply` must check this, because hosts
 * with the last release apply the same entries by the old rule until the entry that raises the format. They stop at that
 * entry. Rewording a message needs no new format (`state/wording.ts`).
 */
export function inForce(state: ClusterState, format: NextFormat): boolean {
  return (state.cluster?.commandFormat ?? 0) >= format;
}
