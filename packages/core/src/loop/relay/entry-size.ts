/**
 * Limits the size of one log entry in a cluster with relays. Slowing down the log cannot help if the relays cannot pass
 * even a single entry on within a lease.
 */

import type { ErrorBody } from '../../base/errors.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Topology } from './topology.ts';

/** KiB that a relay sends in two seconds; see `feeds.ts`. */
const RELAY_KIB = 80 * 1024;

/** Why an entry is too large for this cluster; undefined if it is not. */
export function tooLarge(state: ClusterState, { relayed, relays }: Topology, bytes: number): ErrorBody | undefined {
  if (relayed.size === 0) return undefined;
  const working = relays.filter((id) => !state.hostIds('unreachable').has(id));
  // Leave out one relay, because the leader serves no agents while there is another one.
  const limitKib = Math.floor((RELAY_KIB * Math.max(1, working.length - 1)) / relayed.size);
  const sizeKib = Math.ceil(bytes / 1024);
  if (sizeKib <= limitKib) return undefined;
  const message = `this change has ${sizeKib} KiB, but the servers can pass at most ${limitKib} KiB on to ${relayed.size} agents in time: split it, or add servers`;
  return { code: ERROR_CODES.refused, message, details: { sizeKib, limitKib } };
}
