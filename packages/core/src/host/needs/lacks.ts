/** Checks the needs of a guest against what a host other than its origin has. */

import { nixString } from '../../base/nix-text.ts';
import { declaringHost } from '../../machine/deploy/owners.ts';
import { carriesSecrets, isCarried, mayCarry } from '../../machine/secret/carried.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import { NETWORKS } from '../../model/host/host.ts';
import {
  attachmentsOf,
  guestAddresses,
  hostNeeds,
  isCarriedNetwork,
  type Need,
  ownTaps,
  UNIT_CREDENTIALS,
} from '../../model/needs/needs.ts';
import { type Attachment, LACK_TEXT_MAX, LACKS_MAX, type Lack, type Override } from '../../model/needs/setup.ts';
import { attachmentText } from '../../model/needs/setup-text.ts';
import { contains, formatSubnet, overlaps, parseRange, parseSubnet } from '../../model/network/ip.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { FoundNeeds, HostLink, HostLinks } from '../../ports/needs.ts';
import {
  covers,
  isIpv4,
  isPrivateBridge,
  linkNamed,
  parseSubnets,
  subnetsOf,
  uplinksOf,
  vlanOf,
  withoutPrefix,
} from './links.ts';

/** A host and what it has found. */
export interface Site {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly found: FoundNeeds;
}

function originName({ state }: Site, { setup }: Vm): string {
  return state.host(setup?.hostId)?.name ?? 'its first host';
}

/**
 * The link that leads to the same network as an attachment of the type `lan` or `parent`. A link with the same name does,
 * unless its subnet or VLAN differs. Otherwise one with the same subnet does, or one without any that has the same VLAN.
 */
export function sameNetworkOn(
  found: HostLinks,
  { type, link, bridge, addresses, vlan }: Attachment,
): HostLink | undefined {
  const usable = found.links.filter(
    (one) =>
      one.isUp &&
      one.master === undefined &&
      (one.kind === 'bridge' ? uplinksOf(found, one).length > 0 : type === 'parent' && one.kind === 'uplink'),
  );
  const sharesSubnet = (one: HostLink) => subnetsOf(one).some((subnet) => addresses.includes(subnet));
  const mayBeSame = (one: HostLink) =>
    vlanOf(found, one) === vlan && (addresses.length === 0 || subnetsOf(one).length === 0);
  const named = usable.filter(({ name }) => name === (bridge ?? link));
  // A link cannot get the name of another one.
  const candidates = type === 'parent' && linkNamed(found, link) !== undefined ? named : [...named, ...usable];
  return candidates.find((one) => sharesSubnet(one) || (mayBeSame(one) && (named.includes(one) || vlan !== undefined)));
}

function lanLack(site: Site, vm: Vm, attachment: Attachment): Lack | undefined {
  const { type, link, bridge = link, addresses, vlan, portVlans, isPrivate } = attachment;
  const origin = originName(site, vm);
  if (isPrivate === true)
    return {
      why: `cannot get the bridge ${link} of ${origin}, because only taps are carried`,
      wayOut: `give the guest an interface of the type "tap" in ${link}, and then try again`,
    };
  const same = sameNetworkOn(site.found, attachment);
  const isHelped =
    vm.status.evaluated?.guest?.links?.some((one) => one.link === link && one.type === 'bridge') === true;
  if (portVlans !== undefined && same !== undefined && same.portVlans === undefined)
    return {
      why: `has the bridge ${same.name} without VLAN filtering, which the tap ${link} has on ${origin}`,
      wayOut: `turn VLAN filtering on for ${same.name}`,
      nix: `systemd.network.netdevs.${nixString(same.name)}.bridgeConfig.VLANFiltering = true;`,
    };
  // QEMU's helper allows bridges by their names.
  if (same !== undefined && (!isHelped || same.name === link)) return undefined;
  const nic = site.found.links.find(
    (one) => one.kind === 'uplink' && subnetsOf(one).some((own) => addresses.includes(own)),
  );
  const uplink = nixString(nic?.name ?? 'NIC');
  const like = `like ${attachmentText(attachment)} of ${origin}`;
  if (type === 'lan' || isHelped)
    return {
      why: `has no bridge ${like}`,
      wayOut: `make the bridge ${bridge}${nic === undefined ? '' : `, and move the address of ${nic.name} to it`}`,
      nix: `networking.bridges.${nixString(bridge)}.interfaces = [ ${uplink} ];`,
    };
  const nix =
    vlan === undefined
      ? `systemd.network.links."10-${link}" = { matchConfig.PermanentMACAddress = "MAC"; linkConfig.Name = ${nixString(link)}; };`
      : `networking.vlans.${nixString(link)} = { id = ${vlan}; interface = ${uplink}; };`;
  return { why: `has no link for its macvtap ${like}`, wayOut: `add the link ${link}, outside of any bridge`, nix };
}

/** The host's own bridge with the gateway of a `private` attachment. */
export function twinBridge(found: HostLinks, { type, addresses: [gateway] }: Attachment): HostLink | undefined {
  if (type !== 'private' || gateway === undefined) return undefined;
  return found.links.find((link) => isPrivateBridge(found, link) && link.addresses.includes(gateway));
}

/** The other VMs with needs that run on this host, or have their origin there. */
function otherGuests({ state, hostId }: Site, { uid }: Vm): Vm[] {
  return [...state.indexes.withSetup]
    .flatMap((name) => state.vm(name) ?? [])
    .filter((other) => other.uid !== uid && (other.setup?.hostId === hostId || other.assignment?.hostId === hostId));
}

/** A guest that starts replaces the link with the name of its tap. */
function tapNameLack(site: Site, vm: Vm, { type, link }: Attachment): Lack | undefined {
  const other = otherGuests(site, vm).find((one) => ownTaps(one).some(({ name }) => name === link));
  return type === 'parent' || other === undefined
    ? undefined
    : { why: `has the VM ${other.name}, whose tap is named ${link} too`, wayOut: 'give that tap another id' };
}

/** Names the guest or link of this host that has one of these addresses of a VM. */
function addressUser(site: Site, vm: Vm, addresses: readonly string[]): string | undefined {
  const { found } = site;
  for (const other of otherGuests(site, vm)) {
    const theirs = attachmentsOf(other).flatMap((one) => (isCarriedNetwork(one) ? guestAddresses(other, one) : []));
    const shared = addresses.find((address) => theirs.includes(address));
    if (shared !== undefined) return `the VM ${other.name} at ${shared}`;
  }
  const taps = ownTaps(vm);
  const neighbour = found.neighbours.find(
    ({ address, mac }) => addresses.includes(address) && !taps.some((tap) => tap.mac === mac),
  );
  if (neighbour !== undefined) return `another guest at ${neighbour.address}, on ${neighbour.link}`;
  const route = found.routes.find(
    ({ to, link }) =>
      addresses.includes(withoutPrefix(to)) &&
      linkNamed(found, link)?.kind === 'tap' &&
      !taps.some(({ name }) => name === link),
  );
  return route && `another guest at ${withoutPrefix(route.to)}, on ${route.link}`;
}

function carriedSubnets({ addresses, routes = [] }: Attachment) {
  return parseSubnets([...addresses, ...routes].filter((one) => !one.startsWith('fe80:')));
}

/**
 * Whether a route leads to the VM's origin. One into a tunnel names no peer. It counts if the origin is behind that tunnel,
 * and it is for nothing but the carried network, as a subnet route of Tailscale is.
 */
function leadsToOrigin({ state, found }: Site, vm: Vm, attachment: Attachment, route: HostLinks['routes'][number]) {
  const origin = state.host(vm.setup?.hostId)?.facts?.listeners?.addresses ?? [];
  if (route.via !== undefined) return origin.includes(route.via);
  const tunnel = linkNamed(found, route.link);
  const range = parseSubnet(route.to);
  if (tunnel?.isTunnel !== true || range === undefined) return false;
  const carried = carriedSubnets(attachment);
  const behind = [...tunnel.addresses, ...found.routes.flatMap(({ to, link }) => (link === tunnel.name ? to : []))];
  // The origin's address on the guest's own network would prove nothing.
  const peers = origin.flatMap((one) => parseRange(one) ?? []).filter((one) => !contains(range, one));
  // The guests of routed taps share one route, which is wider than that of each.
  const isNarrow = carried.some((one) => contains(one, range)) || (attachment.type === 'routed' && range.prefix >= 24);
  return isNarrow && parseSubnets(behind).some((subnet) => peers.some((one) => contains(subnet, one)));
}

/** Whether the host has a route of its own to the guest that leads to its origin. */
export function routesThroughOrigin(site: Site, vm: Vm, attachment: Attachment): boolean {
  const wanted = guestAddresses(vm, attachment).flatMap((one) => (isIpv4(one) ? (parseRange(one) ?? []) : []));
  return site.found.routes.some((route) => {
    const range = parseRange(route.to);
    return range && wanted.some((one) => contains(range, one)) && leadsToOrigin(site, vm, attachment, route);
  });
}

/** Says how the host uses the addresses of a carried network for something else. */
function otherUse(site: Site, vm: Vm, attachment: Attachment): string | undefined {
  const { found } = site;
  const carried = carriedSubnets(attachment);
  const twin = twinBridge(found, attachment);
  for (const link of found.links) {
    if (link === twin || link.kind === 'tap') continue;
    const own = parseSubnets(link.addresses).find((subnet) => carried.some((one) => overlaps(one, subnet)));
    if (own !== undefined) return `has ${formatSubnet(own)} on ${link.name}`;
  }
  for (const route of found.routes) {
    const { to, link, via } = route;
    const range = parseRange(to);
    if (range === undefined || link === twin?.name || linkNamed(found, link)?.kind === 'tap') continue;
    // A wider route loses to the guest's on its origin too, and one through the origin means the same guests.
    if (carried.some((one) => contains(one, range)) && !leadsToOrigin(site, vm, attachment, route))
      return `routes ${to} ${via === undefined ? `into ${link}` : `through ${via}`}`;
  }
  return undefined;
}

/** Why the host cannot have a guest's private bridge or routed tap. */
export function carryLack(site: Site, vm: Vm, attachment: Attachment): Lack | undefined {
  const { state, hostId } = site;
  const origin = originName(site, vm);
  const what = `the tap ${attachment.link} leads to ${attachmentText(attachment)} of ${origin}`;
  // All hosts would route what that host has reported.
  if (isConfined(state, vm.setup?.hostId ?? hostId))
    return { why: `gets no network from an agent, and ${what}`, wayOut: 'put the VM on a network of n3x to run it' };
  if (state.host(hostId)?.facts?.features.includes(NETWORKS) === false)
    return {
      why: `cannot make links, and ${what}`,
      wayOut: 'install iproute2, nftables and dnsmasq, and restart n3xd',
    };
  // systemd's 80-vm-vt.network gives these their DHCP server, and matches no VXLAN.
  if (attachment.type === 'routed' && attachment.link.startsWith('vt-'))
    return {
      why: `cannot get the DHCP server that systemd gives the tap ${attachment.link} on ${origin}`,
      wayOut: `put that tap into a bridge on ${origin}, and then try again`,
    };
  const use = otherUse(site, vm, attachment);
  if (use !== undefined) return { why: `${use}, but ${what}`, wayOut: `choose another subnet on ${origin}, or` };
  const user = addressUser(site, vm, guestAddresses(vm, attachment));
  return user === undefined
    ? undefined
    : { why: `has ${user}, which is the address of ${vm.name}`, wayOut: 'give that guest another address' };
}

/** n3x cannot accept a packet that another table drops. */
function firewallLack({ found }: Site, attachment: Attachment): Lack | undefined {
  const isCarried = isCarriedNetwork(attachment);
  const bridge = isCarried ? 'n3-br*' : sameNetworkOn(found, attachment)?.name;
  if (attachment.type === 'parent' || bridge === undefined) return undefined;
  // A stand-in routes for the guest.
  const isRouted = isCarried && attachment.outside !== undefined && twinBridge(found, attachment) === undefined;
  const barrier = found.barriers?.find(
    ({ links, judgesBridges }) => (judgesBridges || isRouted) && !links.some((one) => covers(one, bridge)),
  );
  return (
    barrier && {
      why: `drops the packets of the tap ${attachment.link} in its firewall's table ${barrier.table}`,
      wayOut: `make that table forward the packets from and to ${bridge}`,
    }
  );
}

function overrideLack(site: Site, vm: Vm, { unit, key, credential }: Override): Lack | undefined {
  const nameOf = (text: string | undefined) => text?.split(':')[0];
  const has = site.found.overrides[vm.name]?.some(
    (one) => one.unit === unit && one.key === key && nameOf(one.credential) === nameOf(credential),
  );
  if (has === true) return undefined;
  const value = credential === undefined ? '…' : `[ ${nixString(credential)} ]`;
  return {
    why: `lacks the ${key} that ${originName(site, vm)} gives ${unit}@${vm.name}`,
    wayOut: `set the same ${key}`,
    nix: `systemd.services.${nixString(`${unit}@${vm.name}`)} = { overrideStrategy = "asDropin"; serviceConfig.${key} = ${value}; };`,
  };
}

function pathLack({ found }: Site, { type, path, isFilled }: Extract<Need, { path: string }>): Lack | undefined {
  const there = found.paths[path];
  if (there === undefined || there === 'filled' || (there === 'empty' && isFilled !== true)) return undefined;
  const why = there === 'empty' ? `has no files in the share ${path}` : `lacks the ${type} ${path}`;
  return { why, wayOut: `provide ${path}` };
}

/** The paths by which the guest knows the secret that a need stands for. */
function secretPaths({ name, setup }: Vm, need: Exclude<Need, { type: 'network' }>): string[] {
  const overrides = need.type === 'override' ? [need.override] : (setup?.overrides ?? []);
  const loaded = overrides.flatMap(({ unit, credential = '' }) => {
    const [id, source] = credential.split(/:(.*)/);
    return need.type === 'override' || source === need.path ? `${UNIT_CREDENTIALS}${unit}@${name}.service/${id}` : [];
  });
  return need.type === 'override' ? loaded : [need.path, ...loaded];
}

function lackOf(site: Site, vm: Vm, need: Need): Lack | undefined {
  if (need.type === 'network')
    return (
      (isCarriedNetwork(need.attachment) ? carryLack : lanLack)(site, vm, need.attachment) ??
      tapNameLack(site, vm, need.attachment) ??
      firewallLack(site, need.attachment)
    );
  const paths = secretPaths(vm, need);
  if (paths.some((path) => isCarried(site.state, vm, path))) return undefined;
  const lack = need.type === 'override' ? overrideLack(site, vm, need.override) : pathLack(site, need);
  if (lack === undefined || !paths.some((path) => mayCarry(vm, path))) return lack;
  if (carriesSecrets(vm)) return { ...lack, why: `${lack.why}, of which n3x has no copy yet` };
  const option =
    declaringHost(site.state, { kind: 'vm', name: vm.name }) === undefined
      ? `n3xctl vm update ${vm.name} --carry-secrets`
      : `services.n3x.collection.vms.${nixString(vm.name)}.carrySecrets = true;`;
  return { why: lack.why, wayOut: `let n3x carry it with \`${option}\`, or ${lack.wayOut}` };
}

/** The first things that the host lacks for a VM. */
export function lacksOf(site: Site, vm: Vm): Lack[] {
  return hostNeeds(vm)
    .flatMap((need) => lackOf(site, vm, need) ?? [])
    .slice(0, LACKS_MAX)
    .map(({ why, wayOut, nix }) => ({
      why: clip(why, LACK_TEXT_MAX),
      wayOut: clip(wayOut, LACK_TEXT_MAX),
      ...(nix !== undefined && nix.length <= LACK_TEXT_MAX && { nix }),
    }));
}
