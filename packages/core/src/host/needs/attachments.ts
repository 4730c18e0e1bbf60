/** Works out on a guest's origin where its interfaces lead. */

import { guestAddresses, hostNeeds, ownTaps, parentLinks } from '../../model/needs/needs.ts';
import { type Attachment, attachmentSchema, SETUP_MAX, type Setup } from '../../model/needs/setup.ts';
import { overlaps, parseRange } from '../../model/network/ip.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { FoundNeeds, HostLink, HostLinks } from '../../ports/needs.ts';
import { covers, isIpv4, isPrivateBridge, linkNamed, parseSubnets, subnetsOf, uplinksOf, vlanOf } from './links.ts';

/** Whether the firewall has NAT for what comes in by a link, or from these subnets. */
function hasNat({ nat }: HostLinks, { name }: HostLink, subnets: readonly string[]): boolean {
  return nat.some((source) => {
    const range = parseRange(source);
    if (range !== undefined) return parseSubnets(subnets).some((subnet) => overlaps(subnet, range));
    return covers(source, name);
  });
}

/** What a link gives its guests as their gateway. */
function gatewayOn(found: HostLinks, link: HostLink, routes: readonly string[]) {
  const addresses = link.addresses.slice(0, SETUP_MAX);
  const isNatted = link.forwards === true && hasNat(found, link, [...addresses, ...routes]);
  const outside = found.filters ? ('internet' as const) : ('any' as const);
  return { addresses, ...(link.forwards && { forwards: link.forwards }), ...(isNatted && { outside }) };
}

/** The subnets and the VLAN by which other hosts recognise the network of a link. */
function lanOf(found: HostLinks, link: HostLink) {
  const vlan = vlanOf(found, link);
  return { addresses: subnetsOf(link).slice(0, SETUP_MAX), ...(vlan && { vlan }) };
}

/** Undefined while the tap does not exist, or leads nowhere. */
export function tapAttachment(found: HostLinks, name: string): Attachment | undefined {
  const tap = linkNamed(found, name);
  if (tap?.kind !== 'tap') return undefined;
  const { mtu, portVlans, isIsolated } = tap;
  const bridge = linkNamed(found, tap.master);
  if (bridge === undefined) {
    const routes = found.routes.flatMap(({ to, link }) => (link === name ? to : [])).slice(0, SETUP_MAX);
    if (routes.length + tap.addresses.length === 0) return undefined;
    return { type: 'routed', link: name, mtu, routes, ...gatewayOn(found, tap, routes) };
  }
  const port = { link: name, bridge: bridge.name, ...(portVlans && { portVlans }), ...(isIsolated && { isIsolated }) };
  return uplinksOf(found, bridge).length > 0
    ? { type: 'lan', ...port, ...lanOf(found, bridge) }
    : { type: 'private', ...port, mtu, ...gatewayOn(found, bridge, []) };
}

/** Adds the address of a guest that has no static one on its bridge. A silent guest keeps the known one. */
function withLease(vm: Vm, found: HostLinks, attachment: Attachment, mac: string, known?: string): Attachment {
  if (attachment.type !== 'private' || guestAddresses(vm, attachment).some(isIpv4)) return attachment;
  const seen = found.neighbours.flatMap((one) =>
    one.mac === mac && one.link === attachment.bridge ? one.address : [],
  );
  const leased = [...seen.filter((one) => one === known), ...seen, known].find(
    (one) => one !== undefined && guestAddresses(vm, { ...attachment, leased: one }).includes(one),
  );
  return leased === undefined ? attachment : { ...attachment, leased };
}

function parentAttachment(found: HostLinks, name: string): Attachment | undefined {
  const link = linkNamed(found, name);
  if (link === undefined) return undefined;
  return {
    type: 'parent',
    link: name,
    ...lanOf(found, link),
    ...(isPrivateBridge(found, link) && { isPrivate: true }),
  };
}

/**
 * The setup of a VM on its origin, or undefined if its guest needs nothing. A tap exists only while the guest runs, and a
 * host connects it in steps. So what is known stays until `settled` says that the tap has had its time.
 */
export function setupOf(
  vm: Vm,
  hostId: number,
  found: FoundNeeds,
  settled: (tap: string) => boolean,
): Omit<Setup, 'hostId'> | undefined {
  const recorded = vm.setup?.hostId === hostId ? vm.setup.attachments : [];
  const known = (name: string) => recorded.find(({ link }) => link === name);
  const taps = ownTaps(vm).map(({ name, mac }) => {
    const seen = known(name) === undefined || settled(name) ? tapAttachment(found, name) : undefined;
    if (seen === undefined) return known(name);
    const isNamed = found.namedBridges?.[vm.name]?.includes(seen.bridge ?? '');
    return withLease(vm, found, { ...seen, ...(isNamed && { isNamed }) }, mac, known(name)?.leased);
  });
  const parents = parentLinks(vm).map((name) => parentAttachment(found, name) ?? known(name));
  const attachments = [...taps, ...parents].flatMap((one) => attachmentSchema.safeParse(one).data ?? []);
  const setup = { attachments, overrides: (found.overrides[vm.name] ?? []).slice(0, SETUP_MAX) };
  return hostNeeds({ ...vm, setup: { hostId, ...setup } }).length === 0 ? undefined : setup;
}
