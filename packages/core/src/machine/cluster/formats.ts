/**
 * Decides when the cluster can move to a newer command format. The format in force only rises, by a separate command,
 * and only to a format that every voter reads. Hosts without a vote count only while they are reachable, so that an
 * unreachable host does not hold up the others. If it comes back with an old build, it stops before it reads further.
 */
import type { Host } from '../../model/host/host.ts';
import { isFinished } from '../../model/rollout/rollout.ts';
import { supportsFormat } from '../format-range.ts';
import type { ClusterState } from '../state/state.ts';

/** Whether a new format must wait for this host. A `leaving` host may still vote until it is out of the Raft group. */
function isRelevant(host: Host): boolean {
  return host.membership === 'voter' || host.membership === 'leaving' || host.reachable;
}

/**
 * Relevant hosts that cannot read `format`, sorted by id. A host that has not reported yet cannot read anything new.
 */
export function hostsWithoutFormat(state: ClusterState, format: number): Host[] {
  return [...state.hosts()].filter(
    (host) => isRelevant(host) && (host.facts === undefined || !supportsFormat(host.facts.commandFormats, format)),
  );
}

/** Whether hosts may still go back to a system with an earlier n3xd, which could not read a new format. */
function isRollingOut(state: ClusterState): boolean {
  for (const rollout of state.table('rollout').all()) {
    if (!isFinished(rollout) && rollout.state !== 'planned') return true;
  }
  return false;
}

/** The highest format above the current one that all relevant hosts can read; undefined when there is none. */
export function nextFormat(state: ClusterState): number | undefined {
  const { cluster } = state;
  if (cluster === undefined || isRollingOut(state)) return undefined;
  let highest = 0;
  // `commandFormats` is the lowest and the highest format that a host reads.
  for (const host of state.hosts()) highest = Math.max(highest, host.facts?.commandFormats[1] ?? 0);
  for (let format = highest; format > cluster.commandFormat; format--) {
    if (hostsWithoutFormat(state, format).length === 0) return format;
  }
  return undefined;
}
