/**
 * Compares the hosts' state hashes at one log index, and decides which hosts have diverged. The leader's own hash
 * counts like that of any other server.
 */
import { FINDINGS_MAX, type HostCommand } from '../machine/host/commands.ts';
import { isCompared, isOutvoted, isServer } from '../machine/host/divergence.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { WITNESSES_MAX } from '../model/cluster/divergence.ts';
import type { Host } from '../model/host/host.ts';
import type { LogIndex, NodeId } from '../raft/types.ts';

type Hashes = ReadonlyMap<NodeId, string>;

/** The hash that more than half of `hosts` have reported. */
function majorityOf(hosts: readonly Host[], hashes: Hashes): string | undefined {
  for (const [hash, group] of Map.groupBy(hosts, ({ id }) => hashes.get(id))) {
    if (group.length * 2 > hosts.length) return hash;
  }
  return undefined;
}

/**
 * Returns the hash of a majority of the servers, if there is one. If there is only one server, its hash also needs a
 * majority of the hosts that answered. Those hosts can deny it the trust, but never make another hash the trusted one.
 */
function trustedHash(servers: readonly Host[], answered: readonly Host[], hashes: Hashes): string | undefined {
  const hash = majorityOf(servers, hashes);
  return servers.length > 1 || hash === majorityOf(answered, hashes) ? hash : undefined;
}

/**
 * Returns all credible hosts if their hashes disagree, and otherwise none. A host that is already known to have
 * diverged is not credible.
 */
function disagreeingHosts(hosts: readonly Host[], hashes: Hashes): Host[] {
  const credible = hosts.filter((host) => !isOutvoted(host));
  return new Set(credible.map(({ id }) => hashes.get(id))).size > 1 ? credible : [];
}

function idsOf(hosts: readonly Host[], max: number): NodeId[] {
  return hosts.slice(0, max).map(({ id }) => id);
}

/**
 * Returns the command that records new findings from the hashes at `index`; undefined if there are none. Its witnesses
 * are servers with the trusted hash. A host without a hash is neither reported nor cleared.
 */
export function compareStates(
  state: ClusterState,
  index: LogIndex,
  hashes: Hashes,
): HostCommand<'hostStatesCompared'> | undefined {
  const members = [...state.hosts()].filter(isCompared);
  const answered = members.filter(({ id }) => hashes.has(id));
  if (answered.length < Math.min(2, members.length)) return undefined;
  // Spare servers that are switched off must not prevent a majority.
  const servers = members.filter(isServer).filter((one) => one.membership === 'voter' || one.reachable);
  const trusted = trustedHash(servers, answered, hashes);
  const agreeing = answered.filter(({ id }) => hashes.get(id) === trusted);
  // Without a trusted hash, nobody knows who is right, so report all hosts that disagree: the servers, or all hosts if
  // there is only one server.
  const differing =
    trusted === undefined
      ? disagreeingHosts(servers.length > 1 ? answered.filter(isServer) : answered, hashes)
      : answered.filter(({ id }) => hashes.get(id) !== trusted);
  const witnessIds = idsOf(agreeing.filter(isServer), WITNESSES_MAX);
  // Report a host only if its divergence is not recorded yet, or has a new witness.
  const isUnrecorded = ({ divergence }: Host): boolean =>
    divergence === undefined || witnessIds.some((id) => !divergence.witnessIds.includes(id));
  const cleared = agreeing.filter(({ divergence }) => divergence !== undefined);
  const differingIds = idsOf(differing.filter(isUnrecorded), FINDINGS_MAX);
  const agreeingIds = idsOf(cleared, FINDINGS_MAX);
  if (differingIds.length + agreeingIds.length === 0) return undefined;
  return { type: 'hostStatesCompared', index, witnessIds, differingIds, agreeingIds };
}
