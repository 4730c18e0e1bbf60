/**
 * Paces rollouts in large clusters: limits the concurrent builds, and spaces out the updates of servers. Safety does
 * not depend on these limits, so `apply` does not check them.
 */
import type { Host } from '../../model/host/host.ts';
import type { Rollout } from '../../model/rollout/rollout.ts';
import { memo } from '../state/memo.ts';
import type { ClusterState } from '../state/state.ts';
import { isConfined } from '../user/guarded.ts';
import { hostOf, takenHosts } from './guard.ts';

/**
 * Maximum number of hosts of a rollout that build at the same time. Each one asks the flake's origin and the binary
 * cache.
 */
export const BUILDERS_MAX = 64;
/** Time in ms, per agent, until all agents have a relay and a spare relay again after a server was away. */
const RETURN_MS_PER_AGENT = 90;

function wantsToBuild(state: ClusterState, rollout: Rollout, hostId: number): boolean {
  return hostOf(state, rollout, hostId)?.step === 'building' && state.host(hostId)?.reachable === true;
}

/**
 * Whether a host must wait with its build, because {@link BUILDERS_MAX} hosts are ahead of it. Hosts build in the order
 * of their ids. Confined hosts come last, because they wait until a server has resolved the flake's revision.
 */
export function isQueuedBuilder(state: ClusterState, rollout: Rollout, hostId: number): boolean {
  if (!wantsToBuild(state, rollout, hostId)) return false;
  const { hosts } = rollout;
  const ownPosition = hosts.indexOf(hostId);
  const isOwnConfined = isConfined(state, hostId);
  let ahead = 0;
  // The hosts right before a queued one are usually still building, so a search backwards ends early.
  for (let offset = 1; offset < hosts.length && ahead < BUILDERS_MAX; offset++) {
    const id = hosts.at(ownPosition - offset) ?? hostId;
    // Among hosts of the same kind, the lower id is ahead. Otherwise the other host is ahead if this one is confined.
    if (wantsToBuild(state, rollout, id) && (isConfined(state, id) === isOwnConfined ? id < hostId : isOwnConfined))
      ahead++;
  }
  return ahead === BUILDERS_MAX;
}

/** Whether the host is a server, so that agents can get the log from it. */
export function isServer({ settings }: Host): boolean {
  return settings.role !== 'agent';
}

/** The servers that are reachable. */
export function reachableServers(state: ClusterState): Host[] {
  return [...state.hosts()].filter((host) => isServer(host) && host.reachable);
}

/**
 * Returns a reachable server that is out of service for a rollout or a lock, so that its agents may lose it at any
 * moment. The agents of an unreachable server have lost it already.
 */
export const busyServer = memo((state): Host | undefined => {
  const taken = takenHosts(state);
  return reachableServers(state).find(({ id }) => taken.has(id));
});

/**
 * Returns the pause in ms between the updates of two servers, in which agents find new relays. It is 0 unless more than
 * half of the hosts are agents and the cluster has more than `directHosts` hosts, the size up to which agents follow
 * the leader directly.
 */
export function serverPauseMs(state: ClusterState, directHosts: number): number {
  if (state.hostCount <= directHosts) return 0;
  const agents = [...state.hosts()].filter((host) => !isServer(host)).length;
  return 2 * agents > state.hostCount ? agents * RETURN_MS_PER_AGENT : 0;
}
