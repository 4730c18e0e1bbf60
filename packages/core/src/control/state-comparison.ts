/** Decides from the hashes of one index whose state differs. The leader's own hash counts like any other server's. */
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

/** The servers decide. A single one needs the support of most hosts that have answered, but they cannot overrule it. */
function trustedHash(servers: readonly Host[], answered: readonly Host[], hashes: Hashes): string | undefined {
  const hash = majorityOf(servers, hashes);
  return servers.length > 1 || hash === majorityOf(answered, hashes) ? hash : undefined;
}

/** The hosts that contradict each other. A host that is known to be wrong casts no doubt on others. */
function disputing(hosts: readonly Host[], hashes: Hashes): Host[] {
  const credible = hosts.filter((host) => !isOutvoted(host));
  return new Set(credible.map(({ id }) => hashes.get(id))).size > 1 ? credible : [];
}

function idsOf(hosts: readonly Host[], max: number): NodeId[] {
  return hosts.slice(0, max).map(({ id }) => id);
}

/** What the log must learn from the hashes at `index`; undefined if nothing. A host without a hash is neither named nor cleared. */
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
  const differing =
    trusted === undefined
      ? disputing(servers.length > 1 ? answered.filter(isServer) : answered, hashes)
      : answered.filter(({ id }) => hashes.get(id) !== trusted);
  const witnessIds = idsOf(agreeing.filter(isServer), WITNESSES_MAX);
  const isNews = ({ divergence }: Host): boolean =>
    divergence === undefined || witnessIds.some((id) => !divergence.witnessIds.includes(id));
  const cleared = agreeing.filter(({ divergence }) => divergence !== undefined);
  const differingIds = idsOf(differing.filter(isNews), FINDINGS_MAX);
  const agreeingIds = idsOf(cleared, FINDINGS_MAX);
  if (differingIds.length + agreeingIds.length === 0) return undefined;
  return { type: 'hostStatesCompared', index, witnessIds, differingIds, agreeingIds };
}
