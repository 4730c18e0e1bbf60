/**
 * Checks whether a user can take a host down without harming the quorum or a rollout, and whether the host could boot
 * again.
 */
import type { Host } from '../../model/host/host.ts';
import { isTaken } from '../../model/rollout/rollout-host.ts';
import { whyUnbootable } from '../netboot/trials.ts';
import { hostOf, whyNeeded } from '../rollout/guard.ts';
import type { ClusterState } from '../state/state.ts';

/** Why the host should not reboot now, in one line. */
export function rebootObstacle(state: ClusterState, host: Host): string | undefined {
  for (const rollout of state.table('rollout').all()) {
    const rolloutHost = rollout.finishedAtMs === undefined ? hostOf(state, rollout, host.id) : undefined;
    if (rolloutHost !== undefined && isTaken(rolloutHost))
      return `${host.name} is being updated by rollout ${rollout.name}`;
  }
  const unbootable = whyUnbootable(state, host);
  if (unbootable !== undefined) return `${host.name} boots from the network, and ${unbootable}`;
  // Hosts that have announced a planned restart still look reachable, but must not be counted on.
  const restartingHosts = [...state.hosts()].filter(({ restarting }) => restarting && restarting.cause === undefined);
  const ids = restartingHosts.map(({ id }) => id);
  return whyNeeded(state, host, ids);
}
