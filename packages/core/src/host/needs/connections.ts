/** Computes the links that a host must have for the guests that run away from their origin. */

import { attachmentsOf, guestAddresses, isOrigin } from '../../model/needs/needs.ts';
import { DEFAULT_VLAN_MTU } from '../../model/network/network-limits.ts';
import type { Cable, CarriedBridge, Connections, TapPlug } from '../../ports/needs.ts';
import { type CarriedTap, carriedTaps } from '../networks/carried.ts';
import { peerAddress, underlayOf } from '../networks/paths.ts';
import { carryLack, routesThroughOrigin, type Site, sameNetworkOn, twinBridge } from './lacks.ts';
import { isIpv4, linkNamed, withoutPrefix } from './links.ts';

/** Maximum number of hosts that reach carried guests without being their gateway. They share a range of source ports. */
const REACHING_MAX = 32;

/** The parts that one tap adds. */
interface Parts {
  readonly cable?: Cable;
  readonly bridge?: CarriedBridge;
  readonly plug?: TapPlug;
}

function portOf({ attachment: { portVlans, isIsolated } }: CarriedTap) {
  return { ...(portVlans && { portVlans }), ...(isIsolated && { isIsolated }) };
}

function greetingsOf({ vm, attachment }: CarriedTap): Pick<Cable, 'greetings'> {
  const to = guestAddresses(vm, attachment).find((one) => !isIpv4(one));
  const own = attachment.addresses.filter((one) => !isIpv4(one));
  return to === undefined ? {} : { greetings: own.map((one) => ({ from: withoutPrefix(one), to })) };
}

function cableOf({ state, hostId }: Site, tap: CarriedTap): Cable {
  const { attachment, vni, host, gateway } = tap;
  const { link, mtu = DEFAULT_VLAN_MTU, addresses } = attachment;
  const otherEnd = host.id === hostId ? gateway : host;
  const self = state.host(hostId);
  const remote = self && otherEnd.id !== hostId ? peerAddress(state, self, otherEnd) : undefined;
  const address = addresses.find(isIpv4);
  return {
    tap: link,
    name: `n3-ca${vni}`,
    vni,
    mtu,
    ...(remote && { remote }),
    ...(address && { gateway: withoutPrefix(address) }),
    ...(gateway.id === hostId && greetingsOf(tap)),
    hasGateway: gateway.id === hostId,
    hasGuest: host.id === hostId,
  };
}

/** The cable takes the name and the place of the tap, so that all rules of the origin apply as before. */
function onOrigin(site: Site, tap: CarriedTap): Parts {
  const { link, bridge, addresses, routes, forwards } = tap.attachment;
  const place = bridge === undefined ? { routed: { addresses, routes, forwards } } : { bridge, ...portOf(tap) };
  return { cable: { ...cableOf(site, tap), name: link, ...place } };
}

function onStandIn(site: Site, tap: CarriedTap, all: readonly CarriedTap[]): Parts {
  const { attachment, segment, vm } = tap;
  const cable = cableOf(site, tap);
  const twin = twinBridge(site.found, attachment);
  const name = twin?.name ?? `n3-br${segment}`;
  const isolation = attachment.isIsolated && { isIsolated: attachment.isIsolated };
  // Other hosts reach a guest of this host through its cable.
  const parts = {
    cable: { ...cable, bridge: name, ...(!cable.hasGuest && isolation) },
    ...(cable.hasGuest && { plug: { tap: attachment.link, bridge: name, ...isolation } }),
  };
  if (twin !== undefined) return parts;
  const ofOrigin = all.filter((other) => other.vm.setup?.hostId === vm.setup?.hostId);
  const members = ofOrigin.filter((other) => other.segment === segment);
  // A gateway's address would cut this host off from a network of its own.
  if (members.some((one) => carryLack(site, one.vm, one.attachment) !== undefined))
    return { ...parts, bridge: { name, mtu: cable.mtu } };
  const isRoutedTo = ({ attachment: other }: CarriedTap) =>
    attachment.outside === 'any' || (attachment.forwards && attachment.type === 'routed' && other.type === 'routed');
  const routes = members.flatMap((one) => [
    ...(one.attachment.routes ?? []),
    ...guestAddresses(one.vm, one.attachment).map((address) => `${address}/${isIpv4(address) ? 32 : 128}`),
  ]);
  const gateway = {
    addresses: attachment.addresses,
    outside: attachment.outside,
    routes: [...new Set(routes)],
    routesTo: [...new Set(ofOrigin.filter(isRoutedTo).map((other) => `n3-br${other.segment}`))],
  };
  return { ...parts, bridge: { name, mtu: cable.mtu, gateway } };
}

function onOtherHost(site: Site, tap: CarriedTap, mayReach: boolean): Parts {
  const { vm, attachment, mac, vni } = tap;
  const plain = cableOf(site, tap);
  const addresses = guestAddresses(vm, attachment).filter(isIpv4);
  // The guest's own packets come by such a route too, and a reverse path filter would drop them.
  const isRouted = tap.gateway.id === vm.setup?.hostId && routesThroughOrigin(site, vm, attachment);
  const isReached =
    mayReach &&
    !isRouted &&
    plain.gateway !== undefined &&
    addresses.length > 0 &&
    carryLack(site, vm, attachment) === undefined;
  const cable = isReached ? { ...plain, reaches: { addresses, mac } } : plain;
  if (!cable.hasGuest) return isReached ? { cable } : {};
  const name = `n3-br${vni}`;
  return {
    cable: { ...cable, bridge: name },
    bridge: { name, mtu: cable.mtu },
    plug: { tap: cable.tap, bridge: name },
  };
}

/** What connects the guests of this host to networks that it has itself, perhaps under other names. */
function lanParts({ state, hostId, found }: Site): Pick<Connections, 'plugs' | 'altnames'> {
  const plugs: TapPlug[] = [];
  const altnames = new Map<string, string>();
  const self = state.host(hostId);
  for (const vm of [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)]) {
    if (self === undefined || isOrigin(vm, self)) continue;
    for (const attachment of attachmentsOf(vm)) {
      const { type, link, portVlans, isIsolated } = attachment;
      const same = type === 'lan' || type === 'parent' ? sameNetworkOn(found, attachment)?.name : undefined;
      if (same === undefined) continue;
      if (type === 'lan') plugs.push({ tap: link, bridge: same, portVlans, isIsolated });
      else if (same !== link) altnames.set(link, same);
    }
  }
  return { plugs, altnames: [...altnames].map(([name, link]) => ({ link, name })) };
}

/** Further names for the bridges of these plugs, under which the scripts of their guests find them. */
function bridgeNames({ state, hostId, found }: Site, plugs: readonly TapPlug[]): Connections['altnames'] {
  const names = new Map<string, string>();
  for (const { link, bridge, isNamed } of plugs.length === 0
    ? []
    : [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)].flatMap(attachmentsOf)) {
    const plug = plugs.find(({ tap }) => tap === link);
    if (isNamed && bridge !== undefined && plug !== undefined && linkNamed(found, bridge) === undefined)
      names.set(bridge, plug.bridge);
  }
  return [...names].map(([name, link]) => ({ link, name }));
}

export function connectionsOf(site: Site): Connections {
  const { state, hostId } = site;
  const all = carriedTaps(state);
  const hosts = all.length === 0 ? [] : [...state.hosts()];
  // Probes and `vm ssh` come from the guest's host, so those hosts come first.
  const ranked = new Set([...all.map(({ host }) => host.id), ...hosts.map(({ id }) => id).sort((a, b) => a - b)]);
  const hostIds = [...ranked].slice(0, REACHING_MAX).sort((a, b) => a - b);
  const parts = all.map((tap) => {
    if (tap.vm.setup?.hostId === hostId) return onOrigin(site, tap);
    return tap.gateway.id === hostId ? onStandIn(site, tap, all) : onOtherHost(site, tap, hostIds.includes(hostId));
  });
  const bridges = new Map(
    parts.flatMap(({ bridge }) => (bridge === undefined ? [] : [[bridge.name, bridge] as const])),
  );
  const lan = lanParts(site);
  const self = hosts.find(({ id }) => id === hostId);
  const plugs = [...lan.plugs, ...parts.flatMap(({ plug }) => plug ?? [])];
  return {
    plugs,
    bridges: [...bridges.values()],
    cables: parts.flatMap(({ cable }) => cable ?? []),
    altnames: [...new Map([...bridgeNames(site, plugs), ...lan.altnames].map((one) => [one.name, one])).values()],
    ...(self === undefined ? { local: undefined, peers: [] } : underlayOf(state, self)),
    hostIds,
    hostId,
  };
}
