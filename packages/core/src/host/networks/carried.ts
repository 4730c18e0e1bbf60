/**
 * Decides which host is the gateway of each guest that has left a private bridge or a routed tap of its origin.
 * docs/internals/decisions/carried-networks.md has the reasons.
 */

import { crc32 } from '../../base/crc32.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import type { Host } from '../../model/host/host.ts';
import { attachmentsOf, guestAddresses, isCarriedNetwork, isOrigin, ownTaps } from '../../model/needs/needs.ts';
import type { Attachment } from '../../model/needs/setup.ts';
import { formatSubnet, parseSubnet } from '../../model/network/ip.ts';
import { DEFAULT_VLAN_MTU, VXLAN_MAX } from '../../model/network/network-limits.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { HostNetwork } from '../../ports/networks.ts';

/** The tap of a guest that runs away from its origin. */
export interface CarriedTap {
  readonly vm: Vm;
  readonly attachment: Attachment;
  readonly mac: string;
  /** The number of the tap's VXLAN, and that of the bridge which stands in for the origin's link. */
  readonly vni: number;
  readonly segment: number;
  readonly host: Host;
  /** The origin while that is up, and otherwise a stand-in. */
  readonly gateway: Host;
}

/** A number in the upper half of those of VXLANs. `auto` counts up from the lower end. */
function numberFor(text: string): number {
  return VXLAN_MAX - (crc32(Uint8Array.from(text, (letter) => letter.charCodeAt(0))) & (VXLAN_MAX >> 1));
}

/** A host whose n3xd only restarts keeps its links. */
function isUp({ reachable, restarting, shutdownIndex }: Host): boolean {
  return shutdownIndex === undefined && (reachable || (restarting !== undefined && restarting.cause === undefined));
}

/** All carried taps of the cluster, by the names of their VMs. */
export function carriedTaps(state: ClusterState): CarriedTap[] {
  const away = [...state.indexes.withSetup].sort().flatMap((name) => {
    const vm = state.vm(name);
    const host = state.host(vm?.assignment?.hostId);
    if (vm?.setup === undefined || host === undefined || isOrigin(vm, host) || isConfined(state, vm.setup.hostId))
      return [];
    const origin = vm.setup.hostId;
    return attachmentsOf(vm)
      .filter(isCarriedNetwork)
      .map((attachment) => ({ vm, attachment, host, origin }));
  });
  // One host stands in for all networks of an origin, so that it can route between them.
  const standIns = new Map<number, Host>();
  for (const { host, origin } of away)
    if (isUp(host) && host.id < (standIns.get(origin)?.id ?? Number.POSITIVE_INFINITY)) standIns.set(origin, host);
  return away.map(({ vm, attachment, host, origin }) => {
    const { link, bridge = link, portVlans } = attachment;
    const first = state.host(origin);
    return {
      vm,
      attachment,
      mac: ownTaps(vm).find(({ name }) => name === link)?.mac ?? '',
      vni: numberFor(`${vm.uid} ${link}`),
      segment: numberFor(`${origin} ${bridge} ${portVlans?.find(({ isPvid }) => isPvid)?.id}`),
      host,
      gateway: first !== undefined && isUp(first) ? first : (standIns.get(origin) ?? host),
    };
  });
}

/** The networks for which a host stands in as the gateway. It forwards for them, and serves their names and known addresses. */
export function standInNetworks(state: ClusterState, hostId: number): HostNetwork[] {
  if (state.indexes.withSetup.size === 0) return [];
  const taps = carriedTaps(state).filter(({ gateway, vm }) => gateway.id === hostId && vm.setup?.hostId !== hostId);
  return [...Map.groupBy(taps, ({ segment }) => segment)].map(([id, members]) => {
    const { link = '', bridge = link, addresses = [], mtu = DEFAULT_VLAN_MTU } = members[0]?.attachment ?? {};
    const subnets = addresses.flatMap((one) => parseSubnet(one) ?? []).filter(({ prefix }) => prefix <= 30);
    return {
      name: bridge,
      createdIndex: 0,
      carrier: { kind: 'vxlan', id },
      mtu,
      subnets: subnets.map(formatSubnet),
      own: [],
      gateways: addresses,
      guests: members.map(({ vm, attachment, mac }) => ({
        vm: vm.name,
        tap: attachment.link,
        mac,
        addresses: subnets.length === 0 ? [] : guestAddresses(vm, attachment),
      })),
      dns: [],
    };
  });
}
