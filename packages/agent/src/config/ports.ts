/** Lists the ports on which a configuration makes n3xd listen. */
import type { AgentConfig } from './config.ts';

/** The ports, each once. Port 0, for which the kernel chooses, is left out. */
export function configuredPorts({ listen, network, remote, fleetlock, metrics, netboot }: AgentConfig): number[] {
  const ports = [
    // These have the form `/ip4/ADDRESS/tcp/PORT`.
    ...listen.addresses.map((address) => Number(address.split('/')[4])),
    network.storage === null ? undefined : network.storagePort,
    ...remote.listen.map(({ port }) => port),
    fleetlock?.listen.port,
    metrics.listen?.port,
    netboot?.port,
  ];
  return [...new Set(ports.flatMap((port) => (port !== undefined && port > 0 ? [port] : [])))];
}
