/** Gives each host an address on every VXLAN or VLAN network, and frees the addresses of hosts that have left. */
import { ERROR_CODES } from '../../base/errors.ts';
import { FAMILIES, type Family } from '../../model/network/ip.ts';
import { carrierOf, type HostAddress, isExcluded, type Network } from '../../model/network/network.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { applyAddressDraft, draftHosts } from './address-allocation.ts';
import type { NetworkCommand } from './commands.ts';

/**
 * Compares a network's host addresses with the cluster's hosts. Returns the entries that stay (`kept`), the ids of the
 * hosts that need an address (`missing`), and whether any entry is dropped (`hasFormer`). A host gives up an address
 * that the user has excluded.
 */
function diffHostAddresses(state: ClusterState, network: Network) {
  const { hosts = [], spec } = network;
  let nextFreeAddresses: HostAddress | undefined;
  const needsNewAddress = (host: HostAddress, family: Family): boolean => {
    const address = host[family];
    if (address !== undefined) return isExcluded(spec, address);
    if (spec[family] === undefined) return false;
    // The network was full when the host joined, so check whether an address is free now.
    nextFreeAddresses ??= draftHosts(state, network, [host.id]).networks[0]?.hosts?.at(-1);
    return nextFreeAddresses?.[family] !== undefined;
  };
  const kept = hosts.filter(
    (host) => state.host(host.id) !== undefined && !FAMILIES.some((family) => needsNewAddress(host, family)),
  );
  const keptIds = new Set(kept.map(({ id }) => id));
  const missing = [...state.hosts()].filter(({ id }) => !keptIds.has(id)).map(({ id }) => id);
  return { kept, missing, hasFormer: kept.length < hosts.length };
}

/** Whether `networkHosts` would change anything. */
export function needsHostUpdate(state: ClusterState, network: Network): boolean {
  if (carrierOf(network) === undefined) return false;
  const { missing, hasFormer } = diffHostAddresses(state, network);
  return missing.length > 0 || hasFormer;
}

export function applyNetworkHosts(tx: Transaction, { name, createdIndex }: NetworkCommand<'networkHosts'>): Verdict {
  const network = tx.state.table('network').get(name);
  if (network?.createdIndex !== createdIndex || carrierOf(network) === undefined) {
    return no(ERROR_CODES.conflict, `network ${name} has changed in the meantime`, { kind: 'network', name });
  }
  const { kept: hosts, missing, hasFormer } = diffHostAddresses(tx.state, network);
  if (missing.length === 0 && !hasFormer) return unchanged();
  // Addresses of former hosts may come before the last assigned address, so the search starts again.
  applyAddressDraft(tx, draftHosts(tx.state, { ...network, hosts, ...(hasFormer ? { last: {} } : {}) }, missing));
  return done();
}
