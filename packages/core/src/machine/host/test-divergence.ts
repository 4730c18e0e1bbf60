/** Clusters whose hosts compare their states, for tests. */
import type { Command } from '../command.ts';
import { SampleCluster } from '../sample.ts';

/** A cluster with the hosts n1, n2 and so on. The servers come first, and all of them vote unless they are two. */
export function clusterOf(servers: number, agents = 0): SampleCluster {
  const cluster = new SampleCluster();
  const ids = Array.from({ length: servers + agents }, (_, at) => at + 1);
  for (const id of ids.slice(1)) cluster.join(`n${id}`, { settings: { role: id > servers ? 'agent' : 'server' } });
  const voters = servers === 2 ? 1 : servers;
  cluster.members(ids.slice(0, voters), ids.slice(voters));
  return cluster;
}

/** The result of a comparison. */
export function compared(witnessIds: number[], differingIds: number[], agreeingIds: number[] = []): Command {
  return { type: 'hostStatesCompared', index: 5, witnessIds, differingIds, agreeingIds };
}

/** Finds and repairs a divergence. Returns the types of the commands that took effect. */
export function playDivergence(): string[] {
  const cluster = clusterOf(3);
  const commands: Command[] = [
    compared([1, 2], [3]),
    { type: 'hostResync', name: 'n3' },
    { type: 'hostResynced', hostId: 3, index: cluster.state.index + 2 },
  ];
  return commands.flatMap((command) => {
    const result = cluster.apply(command);
    return result.ok && result.changed ? [command.type] : [];
  });
}
