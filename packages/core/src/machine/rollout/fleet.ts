/** The further limits of a rollout in a large cluster. Safety does not depend on them, so `apply` does not check them. */
import type { Host } from '../../model/host/host.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import { isConfined } from '../user/guarded.ts';
import { hostOf, takenHosts } from './guard.ts';

/** Maximum number of hosts of a rollout that build at the same time. Each one asks the flake's origin and the binary cache. */
export const BUILDERS_MAX = 64;
/** Time in ms per agent until all have a relay and a spare again, after a server was away. */
const RETURN_MS_PER_AGENT = 90;

function wantsToBuild(state: ClusterState, rollout: Rollout, hostId: number): boolean {
  return hostOf(state, rollout, hostId)?.step === 'building' && state.host(hostId)?.reachable === true;
}

/** Whether a host builds only when others have finished. Confined hosts come last, because they wait for the revision. */
export function isQueuedBuilder(state: ClusterState, rollout: Rollout, hostId: number): boolean {
  if (!wantsToBuild(state, rollout, hostId)) return false;
  const { hosts } = rollout;
  const own = hosts.indexOf(hostId);
  const isLate = isConfined(state, hostId);
  let ahead = 0;
  // The hosts right before a queued one are usually still building, so a search backwards ends early.
  for (let back = 1; back < hosts.length && ahead < BUILDERS_MAX; back++) {
    const id = hosts.at(own - back) ?? hostId;
    if (wantsToBuild(state, rollout, id) && (isConfined(state, id) === isLate ? id < hostId : isLate)) ahead++;
  }
  return ahead === BUILDERS_MAX;
}

/** Whether agents may follow this host. */
export function isServer({ settings }: Host): boolean {
  return settings.role !== 'agent';
}

/** The servers that agents can follow now. */
export function presentServers(state: ClusterState): Host[] {
  return [...state.hosts()].filter((host) => isServer(host) && host.reachable);
}

/** A server that a rollout or a lock may take from its agents at any moment. An unreachable server has lost them already. */
export const busyServer = memo((state): Host | undefined => {
  const taken = takenHosts(state);
  return presentServers(state).find(({ id }) => taken.has(id));
});

/** Time in ms between the turns of two servers. 0 if servers need no such care. `directHosts` is the option of a loop. */
export function serverPauseMs(state: ClusterState, directHosts: number): number {
  if (state.hostCount <= directHosts) return 0;
  const agents = [...state.hosts()].filter((host) => !isServer(host)).length;
  return 2 * agents > state.hostCount ? agents * RETURN_MS_PER_AGENT : 0;
}
