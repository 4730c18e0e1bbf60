/** Explains why the cluster has fewer live voters than it wants, and what an operator can do about it. */
import { firstFew } from '../base/first-few.ts';
import { isOutvoted } from '../machine/host/divergence.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';

/** Maximum number of hosts named in one note. */
const NAMED_HOSTS_MAX = 4;

/** Lists the names of the first few hosts, followed by the number of the others. */
export function hostNames(hosts: readonly Pick<Host, 'name'>[]): string {
  const names = hosts.map(({ name }) => name);
  return firstFew(names, NAMED_HOSTS_MAX);
}

function isOrAre(hosts: readonly Host[]): string {
  return hosts.length === 1 ? 'is' : 'are';
}

/**
 * One line for people; undefined when there are enough live voters. Based on the state alone, so it may be slightly
 * outdated.
 */
export function votersNote(state: ClusterState): string | undefined {
  const settings = state.cluster?.settings;
  if (settings === undefined) return undefined;
  const hosts = [...state.hosts()].filter(({ membership }) => membership !== 'leaving' && membership !== 'lost');
  const voters = hosts.filter(({ membership }) => membership === 'voter');
  const silent = voters.filter(({ reachable }) => !reachable);
  if (voters.length >= settings.voters && silent.length === 0) return undefined;
  const spare = hosts.filter(({ membership, settings: { role } }) => membership !== 'voter' && role !== 'agent');
  const reachableSpare = spare.filter(({ reachable }) => reachable);
  const agents = hosts.filter(({ membership, settings: { role } }) => membership !== 'voter' && role === 'agent');
  const [agent] = agents;
  const agentHint =
    agent === undefined ? '' : `, or let ${agent.name} vote with \`n3xctl host set ${agent.name} --role auto\``;
  if (silent.length > 0) {
    const unreachableText = `${hostNames(silent)} ${isOrAre(silent)} unreachable`;
    if (reachableSpare.length > 0)
      return `${unreachableText}: ${hostNames(reachableSpare)} can take over after ${settings.replaceAfterSeconds} s`;
    return `${unreachableText}, and no other host may vote: bring ${silent.length === 1 ? 'it' : 'them'} back, or join another${agentHint}`;
  }
  // A new host would copy a state that may be wrong.
  if (hosts.some((host) => host.divergence !== undefined && !isOutvoted(host)))
    return 'the states of the hosts differ: join no host until they agree';
  const total = voters.length + spare.length;
  if (total < settings.voters) {
    const toleratedLosses = (settings.voters - 1) / 2;
    const aim = `to survive the loss of ${toleratedLosses === 1 ? 'a host' : `${toleratedLosses} hosts`}`;
    const oddNote =
      total % 2 === 0 ? ` (${total - 1} ${total === 2 ? 'votes' : 'vote'} now, to keep the number odd)` : '';
    const more = settings.voters - total;
    return `${aim}, the cluster needs ${settings.voters} hosts that may vote, and it has ${total}${oddNote}: join ${more} more ${more === 1 ? 'host' : 'hosts'}${agentHint}`;
  }
  return `only ${voters.length} of ${settings.voters} hosts ${voters.length === 1 ? 'votes' : 'vote'} so far: the others follow once they have caught up and were reachable for a while`;
}
