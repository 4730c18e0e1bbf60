/** The ports on which the hosts listen for n3x itself. Guests do not reach them, and only privileged VMs publish them. */
import { isFixedPort, OWN_PORTS, type PortRange } from '../../model/network/own-ports.ts';
import type { ClusterState } from '../state/state.ts';

/** The ports outside of {@link OWN_PORTS} that this cluster uses: those of hosts' configurations, and of DRBD volumes. */
export function furtherOwnPorts(state: ClusterState): number[] {
  const ports = new Set<number>();
  for (const { facts } of state.hosts()) for (const port of facts?.listeners?.ports ?? []) ports.add(port);
  for (const { drbd } of state.table('mirror').all()) if (drbd !== undefined) ports.add(drbd.port);
  return [...ports].filter((port) => !isFixedPort(port)).sort((a, b) => a - b);
}

/** All of n3x's ports, without those that a VM publishes. */
export function unpublishedOwnPorts(state: ClusterState): PortRange[] {
  const ranges: PortRange[] = [];
  for (const [first, last] of [...OWN_PORTS, ...furtherOwnPorts(state).map((port) => [port, port] as const)]) {
    let begin: number = first;
    for (let port: number = first; port <= last + 1; port++) {
      if (port <= last && !state.indexes.portTaken(port)) continue;
      if (begin < port) ranges.push([begin, port - 1]);
      begin = port + 1;
    }
  }
  return ranges;
}
