/** The further limits of a rollout in a large cluster. Safety does not depend on them, so `apply` does not check them. */
import type { Host } from '../../model/host.ts';
import type { Rollout } from '../../model/rollout.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import { isConfined } from '../user/guarded.ts';
import { hostsOf, takenHosts } from './guard.ts';

/** Most hosts of a rollout that build at the same time. Each one asks the flake's origin and the binary cache. */
export const BUILDERS_MAX = 64;
/** Time in ms per agent until all have a relay and a spare again, after a server was away. */
const RETURN_MS_PER_AGENT = 90;

/** Ids of the hosts that build only when others have finished. */
export const queuedBuilders = memo((state, rollout: Rollout): ReadonlySet<number> => {
  if (rollout.hosts.length <= BUILDERS_MAX) return new Set();
  const ids = hostsOf(state, rollout)
    .filter(({ step, hostId }) => step === 'building' && state.host(hostId)?.reachable === true)
    .map(({ hostId }) => hostId);
  // Confined hosts wait for the revision that another host finds.
  const { first = [], last = [] } = Object.groupBy(ids, (id) => (isConfined(state, id) ? 'last' : 'first'));
  return new Set([...first, ...last].slice(BUILDERS_MAX));
});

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
