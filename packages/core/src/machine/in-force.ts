/** Rules of `apply` that depend on the command format in force. */
import type { ClusterState } from './state/state.ts';

/**
 * Whether `format` or a later one is in force. A changed rule of `apply` must ask this: until the entry that raises the
 * format, hosts with older builds apply the same entries by the old rule. They stop at that entry. Rewording a
 * message needs no new format (`state/wording.ts`).
 */
export function inForce(state: ClusterState, format: number): boolean {
  return (state.cluster?.commandFormat ?? 0) >= format;
}
