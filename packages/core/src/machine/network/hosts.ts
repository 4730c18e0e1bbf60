/** The addresses of hosts on networks that connect guests between hosts. */
import { ERROR_CODES } from '../../base/errors.ts';
import { FAMILIES, type Family } from '../../model/network/ip.ts';
import { carrierOf, type HostAddress, isExcluded, type Network } from '../../model/network/network.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import { draftHosts, takeAddresses } from './address-allocation.ts';
import type { NetworkCommand } from './commands.ts';

/**
 * Compares a network's host addresses with the cluster's hosts. Returns the hosts that keep their addresses, and those
 * that need one. A host gives up an address that the user has excluded.
 */
function diffHostAddresses(state: ClusterState, network: Network) {
  const { hosts = [], spec } = network;
  let spare: HostAddress | undefined;
  const needsAnother = (host: HostAddress, family: Family): boolean => {
    const address = host[family];
    if (address !== undefined) return isExcluded(spec, address);
    if (spec[family] === undefined) return false;
    // The network was full when the host joined, so check whether an address is free now.
    spare ??= draftHosts(state, network, [host.id]).networks[0]?.hosts?.at(-1);
    return spare?.[family] !== undefined;
  };
  const kept = hosts.filter(
    (host) => state.host(host.id) !== undefined && !FAMILIES.some((family) => needsAnother(host, family)),
  );
  const known = new Set(kept.map(({ id }) => id));
  const missing = [...state.hosts()].filter(({ id }) => !known.has(id)).map(({ id }) => id);
  return { kept, missing, hasFormer: kept.length < hosts.length };
}

/** Whether `networkHosts` would change anything. */
export function wantsHosts(state: ClusterState, network: Network): boolean {
  if (carrierOf(network) === undefined) return false;
  const { missing, hasFormer } = diffHostAddresses(state, network);
  return missing.length > 0 || hasFormer;
}

/** `networkHosts`. */
export function applyNetworkHosts(tx: Transaction, { name, createdIndex }: NetworkCommand<'networkHosts'>): Verdict {
  const network = tx.state.table('network').get(name);
  if (network?.createdIndex !== createdIndex || carrierOf(network) === undefined) {
    return no(ERROR_CODES.conflict, `network ${name} has changed in the meantime`, { kind: 'network', name });
  }
  const { kept: hosts, missing, hasFormer } = diffHostAddresses(tx.state, network);
  if (missing.length === 0 && !hasFormer) return unchanged();
  // Addresses of former hosts may come before the last assigned address, so the search starts again.
  takeAddresses(tx, draftHosts(tx.state, { ...network, hosts, ...(hasFormer ? { last: {} } : {}) }, missing));
  return done();
}
