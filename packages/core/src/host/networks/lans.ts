/** Computes a host's LANs: the networks that use one of the host's own bridges. */
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { bridgeProblem } from '../../model/network/bridge.ts';
import { FAMILIES } from '../../model/network/ip.ts';
import { enforcedRules, type Network } from '../../model/network/network.ts';
import { fits, type GuestSelector, isEverybody } from '../../model/network/network-rule.ts';
import type { GuestLink, HostLan } from '../../ports/networks.ts';
import { connectedInterfaces, shapeField } from './connected.ts';
import { addressOf } from './paths.ts';

/** Resolves the rules of a LAN to MACs, because a guest there can choose its IP address but not its MAC. */
function rulesOf(state: ClusterState, { name, spec }: Network): Pick<HostLan, 'allowed' | 'members'> {
  const rules = enforcedRules(spec)?.filter(({ outside }) => outside === undefined);
  if (rules === undefined) return {};
  const members = [...state.vms()].flatMap((vm) =>
    connectedInterfaces(state, vm).flatMap(({ on, mac }) => (on.name === name ? { vm, mac } : [])),
  );
  const macsOf = (selector: GuestSelector) =>
    isEverybody(selector) ? undefined : members.filter(({ vm }) => fits(vm, selector)).map(({ mac }) => mac);
  return {
    allowed: rules.map(({ from, to, ports }) => ({ from: macsOf(from), to: macsOf(to), ports })),
    members: members.map(({ mac }) => mac),
  };
}

/** Returns the LANs whose bridge this host has, or on which it has guests. `byNetwork` holds the host's guests. */
export function lansOf(
  state: ClusterState,
  self: Host,
  byNetwork: ReadonlyMap<string, readonly GuestLink[]>,
): HostLan[] {
  return [...state.table('network').all()].flatMap((network) => {
    const { name, createdIndex, spec } = network;
    const { bridge, vlan, trunk, untagged } = spec.link ?? {};
    const guests = byNetwork.get(name) ?? [];
    if (bridge === undefined || (guests.length === 0 && bridgeProblem(self.facts?.bridges ?? [], bridge))) return [];
    const hostAddresses = [...state.hosts()].flatMap((host) => [
      ...new Set([
        ...FAMILIES.flatMap((family) => addressOf(host, family) ?? []),
        ...(host.facts?.paths?.peers.map(({ source }) => source) ?? []),
      ]),
    ]);
    const virtualIp = state.cluster?.settings.address;
    return {
      name,
      createdIndex,
      bridge,
      ...(vlan && { vlan }),
      ...(trunk && { trunk }),
      ...(untagged && { untagged }),
      guests,
      hosts: virtualIp ? [...hostAddresses, virtualIp] : hostAddresses,
      ...rulesOf(state, network),
      ...shapeField(state, spec.shape),
    };
  });
}
