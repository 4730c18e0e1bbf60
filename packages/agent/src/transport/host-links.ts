/**
 * Divides the machine's addresses between the cluster's traffic and the storage network, which carries copies of
 * volumes. The section `[network]` of the configuration decides.
 */
import { isIP } from 'node:net';
import type { AgentConfig } from '../config/config.ts';
import { announcedAddresses, isLoopbackOnly, lanExits } from './announce.ts';
import type { LanExit } from './lan-sockets.ts';
import { type MachineNetwork, machineNetwork } from './machine-network.ts';
import type { Log } from './node.ts';
import type { StorageEndpoint } from './storage-streams.ts';

/** `cluster` names an interface, and `storage` an interface or an IP address. Each is null if it is not set. */
type LinkSettings = Pick<AgentConfig['network'], 'cluster' | 'storage'>;

/** The part of the machine's network on which other hosts may look for this one. Loopback always belongs to it. */
export function clusterNetwork({ cluster, storage }: LinkSettings, network = machineNetwork()): MachineNetwork {
  const storageLink = network.addresses.find(({ address }) => address === storage)?.interface ?? storage;
  // Keep the configured cluster interface, or without one all but the storage interface. Never keep the storage
  // address.
  const addresses = network.addresses.filter(
    ({ address, interface: link, loopback }) =>
      loopback || (address !== storage && (cluster === null ? link !== storageLink : link === cluster)),
  );
  return { ...network, addresses };
}

/** The interfaces of the cluster network, for multicast. */
export function clusterExits({ network }: AgentConfig, addresses: readonly string[]): LanExit[] {
  return lanExits(addresses, clusterNetwork(network));
}

/** Returns a function that finds the addresses to announce. It warns once when `[network]` leaves none of them. */
export function addressFinder(
  config: { readonly listen: Pick<AgentConfig['listen'], 'announce'>; readonly network: LinkSettings },
  node: { addresses(): string[] },
  journal: { log: Log },
  readNetwork = machineNetwork,
): () => string[] {
  const { cluster } = config.network;
  const message =
    cluster === null
      ? 'only the interface of network.storage has an address, so other hosts cannot reach this one: set network.cluster'
      : `interface ${cluster} has no address for the cluster, so other hosts cannot reach this one: see network.cluster`;
  let wasCutOff = false;
  return () => {
    const wholeNetwork = readNetwork();
    const announcedOn = (network: MachineNetwork) =>
      announcedAddresses(config.listen.announce, node.addresses(), network);
    const addresses = announcedOn(clusterNetwork(config.network, wholeNetwork));
    const isCutOff = isLoopbackOnly(addresses) && !isLoopbackOnly(announcedOn(wholeNetwork));
    if (isCutOff && !wasCutOff) journal.log('warn', 'daemon.noClusterAddress', { message });
    wasCutOff = isCutOff;
    return addresses;
  };
}

/**
 * Returns a function that finds this host's address and port on the storage network, or null if none is configured. If
 * `storage` names an interface, the function takes its first permanent address, IPv4 before IPv6, and throws while
 * there is none.
 */
export function storageFinder(
  { storage, storagePort: port }: Pick<AgentConfig['network'], 'storage' | 'storagePort'>,
  readNetwork = machineNetwork,
): (() => StorageEndpoint) | null {
  if (storage === null) return null;
  if (isIP(storage) !== 0) return () => ({ ip: storage, port });
  return () => {
    // `passing` marks an address that is not permanent. The pattern matches link-local IPv6 addresses (fe80::/10).
    const [first] = readNetwork()
      .addresses.filter((one) => one.interface === storage && !one.passing && !/^fe[89ab]/i.test(one.address))
      .sort((a, b) => a.family - b.family);
    if (first === undefined) throw new Error(`interface ${storage} is down or has no address: see network.storage`);
    return { ip: first.address, port };
  };
}
