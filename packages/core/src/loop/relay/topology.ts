/** Which hosts use a relay and not the leader. It follows from the state, so hosts at the same index agree. */

import { knowsRelays } from '../../machine/relay-mark.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { ConfState, NodeId } from '../../raft/types.ts';

/** Who uses relays, and who serves as one. Both fields are empty in a small cluster. */
export interface Topology {
  /** The agents that use a relay. */
  readonly relayed: ReadonlySet<NodeId>;
  /** The servers that they may use. */
  readonly relays: readonly NodeId[];
}

/** Every host follows the leader. */
export const DIRECT: Topology = { relayed: new Set(), relays: [] };

/** Computes the topology. `directHosts` is the option of that name in `LoopOptions`. */
export function topologyOf(state: ClusterState, conf: ConfState, directHosts: number): Topology {
  if (state.hostCount <= directHosts) return DIRECT;
  const relayed = new Set<NodeId>();
  const relays: NodeId[] = [];
  for (const { id, settings, facts, membership } of state.hosts()) {
    if (facts === undefined || !knowsRelays(state, facts)) continue;
    // `membership` is the host's place in the Raft configuration. An agent that still votes must talk to the leader
    // itself.
    if (settings.role !== 'agent') {
      if (membership === 'voter' || membership === 'learner') relays.push(id);
    } else if (!conf.voters.includes(id) && !conf.votersOutgoing.includes(id)) relayed.add(id);
  }
  return relayed.size === 0 || relays.length === 0 ? DIRECT : { relayed, relays };
}
