/**
 * Computes the targets to which a host forwards the ports of the cluster's virtual IP. A VM or set "claims" such a port
 * through a port forward in its spec.
 */
import { claimsOfSet, claimText, isN3xPort, type PortClaim, portClaims } from '../../machine/network/cluster-ports.ts';
import { backends } from '../../machine/set/backends.ts';
import { membersOf } from '../../machine/set/set.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { parseAddress } from '../../model/network/ip.ts';
import { asRunning } from '../../model/vm/running-links.ts';
import { forwardsItself, type Vm } from '../../model/vm/vm.ts';
import type { ClusterPort } from '../../ports/networks.ts';
import { publishedAddress } from './connected.ts';
import { addressOf, pathsFrom, underlayOf } from './paths.ts';

/**
 * Returns the index of the VM's forward that claims this port. It can differ between the members of a set during an
 * update.
 */
function forwardIndexOf({ spec }: Vm, claim: PortClaim): number | undefined {
  return portClaims(spec).find((own) => claimText(own) === claimText(claim))?.at;
}

/** Returns a function that finds the IPv4 address at which a host reaches another, or itself. */
function addressFinder(state: ClusterState, self: Host): (to: Host) => string | undefined {
  const pathTo = pathsFrom(state, self);
  const { local } = underlayOf(state, self);
  const own = parseAddress(local ?? '')?.family === 'ipv4' ? local : addressOf(self, 'ipv4');
  return (to) => (to.id === self.id ? own : pathTo(to, 'ipv4')?.address);
}

/** Returns the address and port at which this host reaches the VM for a claimed port. Empty if it cannot be reached. */
function targetsOf(
  state: ClusterState,
  hostId: number,
  vm: Vm,
  claim: PortClaim,
  addressOfHost: (host: Host) => string | undefined,
): ClusterPort['targets'] {
  const { source } = asRunning(vm).spec;
  const forwardIndex = forwardIndexOf(vm, claim);
  const host = state.host(vm.assignment?.hostId);
  if (forwardIndex === undefined || host === undefined || source.kind !== 'inline' || vm.status.pid === undefined)
    return [];
  // A firewall translates a packet only once, so a local guest is addressed directly and not through its host port.
  // That does not apply if its hypervisor forwards the port (`forwardsItself`).
  const [address, port] =
    host.id === hostId && !forwardsItself(source)
      ? [publishedAddress(state, vm), source.forwards[forwardIndex]?.guestPort]
      : [addressOfHost(host), vm.allocation.hostPorts[forwardIndex]];
  return address === undefined || port === undefined ? [] : [{ address, port }];
}

/**
 * Returns the ports as this host forwards them. A port is left out if n3x itself has begun to use it since it was
 * claimed.
 */
export function clusterPortsOf(state: ClusterState, hostId: number): ClusterPort[] {
  const address = state.cluster?.settings.address;
  const self = state.host(hostId);
  if (!address || parseAddress(address)?.family !== 'ipv4' || self === undefined) return [];
  const addressOfHost = addressFinder(state, self);
  const portsOf = (claims: readonly PortClaim[], vmsServing: (claim: PortClaim) => readonly Vm[]) =>
    [...new Map(claims.map((claim) => [claimText(claim), claim])).values()]
      .filter((claim) => !isN3xPort(state, claim))
      .map((claim) => ({
        address,
        protocol: claim.protocol,
        port: claim.port,
        targets: vmsServing(claim).flatMap((vm) => targetsOf(state, hostId, vm, claim, addressOfHost)),
      }));
  const standaloneVms = [...state.vms()].filter(({ memberOf }) => memberOf === undefined);
  const setPorts = [...state.table('vmset').all()].flatMap((set) => {
    const members = membersOf(state, set);
    const membersClaiming = (claim: PortClaim) => members.filter((vm) => forwardIndexOf(vm, claim) !== undefined);
    const claims = [...claimsOfSet(set), ...members.flatMap(({ spec }) => portClaims(spec))];
    return portsOf(claims, (claim) => backends(state, membersClaiming(claim)));
  });
  return [...standaloneVms.flatMap((vm) => portsOf(portClaims(vm.spec), () => [vm])), ...setPorts];
}
