/**
 * Finds out whether the VLANs of a network get through a bridge that n3xd has not made. Only the bridge's owner can
 * change its settings. A problem has a reason (`why`) and advice (`wayOut`).
 */
import { vlansOf } from '@n3x/core/model/network/bridge';
import type { LinkProblem } from '@n3x/core/model/network/trunk';
import type { HostLan } from '@n3x/core/ports/networks';
import { z } from 'zod';
import type { Exec } from '../../base/exec.ts';
import { type FoundLinks, LINK_PREFIX, type Link } from './links.ts';
import { run } from './programs.ts';

const portsSchema = z.array(
  z.looseObject({
    ifname: z.string(),
    vlans: z.array(
      z.looseObject({ vlan: z.number(), vlanEnd: z.number().optional(), flags: z.array(z.string()).optional() }),
    ),
  }),
);

/** A VLAN of a port, or a range of them. */
export type VlanRange = z.infer<typeof portsSchema>[number]['vlans'][number];
/** The VLANs of the ports of all bridges, by name. */
export type PortVlans = ReadonlyMap<string, readonly VlanRange[]>;

/** Reads the VLANs of all bridge ports. Rejects when `bridge` fails. */
export async function readPortVlans(exec: Exec): Promise<PortVlans> {
  const text = await run(exec, ['bridge', '-json', '-compressvlans', 'vlan', 'show']);
  return new Map(portsSchema.parse(JSON.parse(text || '[]')).map(({ ifname, vlans }) => [ifname, vlans]));
}

/** A problem, with a shell command that fixes it or shows more. */
export interface VlanProblem extends LinkProblem {
  readonly command: string;
}

function kindOf(link: Link): string | undefined {
  return link.linkinfo?.info_kind;
}

/**
 * Returns the uplinks of a bridge: the ports that may lead to other machines. A veth counts only if there is no other
 * uplink, as in a host that is a container.
 */
function uplinksOf(found: FoundLinks, bridge: string): Link[] {
  const ports = [...found.links.values()].filter(
    (link) => link.master === bridge && !link.ifname?.startsWith(LINK_PREFIX) && kindOf(link) !== 'tun',
  );
  const cards = ports.filter((link) => kindOf(link) !== 'veth');
  return cards.length > 0 ? cards : ports;
}

/**
 * Flags of a port's VLAN. With `PVID`, the VLAN gets the frames that arrive without a tag. With `UNTAGGED`, its frames
 * leave without a tag.
 */
export const PVID = 'PVID';
/** See {@link PVID}. */
export const UNTAGGED = 'Egress Untagged';

/** Whether a bridge filters VLANs. */
export function filtersVlans(bridge: Link): boolean {
  return bridge.linkinfo?.info_data?.vlan_filtering === 1;
}

/** Returns the flags of a VLAN on a port, or undefined if the port lacks the VLAN. */
function flagsOf(vlans: PortVlans, { ifname = '' }: Link, vlan: number): readonly string[] | undefined {
  const range = vlans.get(ifname)?.find((one) => one.vlan <= vlan && vlan <= (one.vlanEnd ?? one.vlan));
  return range && (range.flags ?? []);
}

/** The VLAN of a bridge's untagged network: its default PVID, or without one the VLAN that an uplink carries untagged. */
export function nativeVlan(found: FoundLinks, vlans: PortVlans, bridge: Link): number | undefined {
  const ranges = uplinksOf(found, bridge.ifname ?? '').flatMap(({ ifname = '' }) => vlans.get(ifname) ?? []);
  const ofUplink = ranges.find(({ flags = [] }) => flags.includes(PVID) && flags.includes(UNTAGGED));
  return bridge.linkinfo?.info_data?.vlan_default_pvid || ofUplink?.vlan;
}

/** Whether the bridge would put the frames of a VLAN on an untagged network, which is another LAN. */
export function losesTag(found: FoundLinks, vlans: PortVlans, bridge: Link, vlan: number): boolean {
  if (!filtersVlans(bridge)) return false;
  // For each uplink that carries the VLAN: whether it sends it without a tag.
  const untaggedByUplink = uplinksOf(found, bridge.ifname ?? '').flatMap(
    (port) => flagsOf(vlans, port, vlan)?.includes(UNTAGGED) ?? [],
  );
  return (
    vlan === nativeVlan(found, vlans, bridge) || (untaggedByUplink.length > 0 && !untaggedByUplink.includes(false))
  );
}

/**
 * Finds a VLAN link that intercepts the frames of `vlan` on a port, or on a member of that port if it is a bond. Linux
 * gives a tagged frame to such a link before the bridge sees it.
 */
function interceptingLink(found: FoundLinks, port: string, vlan: number): Link | undefined {
  return [...found.links.values()].find(({ link, linkinfo }) => {
    const { id, protocol } = linkinfo?.info_data ?? {};
    return protocol === '802.1Q' && id === vlan && (link === port || found.links.get(link ?? '')?.master === port);
  });
}

/** Why one uplink does not carry a VLAN with its tag. Undefined if it does. */
function portProblem(found: FoundLinks, vlans: PortVlans, bridge: Link, port: Link, vlan: number) {
  const { ifname: name = '' } = port;
  if (kindOf(port) === 'vlan') {
    return {
      why: `the port ${name} of ${bridge.ifname} is VLAN ${port.linkinfo?.info_data?.id}, so it carries no other VLAN`,
      wayOut: `use a bridge on ${port.link ?? 'the NIC'} itself`,
      command: `ip -details link show ${name}`,
    };
  }
  const interceptor = interceptingLink(found, name, vlan)?.ifname;
  if (interceptor !== undefined) {
    return {
      why: `its link ${interceptor} takes VLAN ${vlan} away from ${bridge.ifname}`,
      wayOut: `put ${interceptor} on ${bridge.ifname} instead of ${name}, or use another VLAN`,
      command: `ip -details link show ${interceptor}`,
    };
  }
  if (!filtersVlans(bridge)) return undefined;
  const flags = flagsOf(vlans, port, vlan);
  if (flags?.includes(UNTAGGED)) {
    return {
      why: `the port ${name} of ${bridge.ifname} sends VLAN ${vlan} without a tag`,
      wayOut: `tag it on that port and your switch, or leave it out and make it the default PVID of ${bridge.ifname}`,
      command: `bridge vlan show dev ${name}`,
    };
  }
  if (flags !== undefined) return undefined;
  const command = `bridge vlan add dev ${name} vid ${vlan}`;
  return {
    why: `${bridge.ifname} filters VLANs, and its port ${name} lacks VLAN ${vlan}`,
    wayOut: `run \`${command}\`, and add that VLAN to the host's configuration`,
    command,
  };
}

/** Why no uplink carries a VLAN with its tag. Undefined if one does, or if the bridge has none. */
function taggedProblem(found: FoundLinks, vlans: PortVlans, bridge: Link, vlan: number): VlanProblem | undefined {
  const { ifname = '' } = bridge;
  const command = `ip -details link show ${ifname}`;
  if (filtersVlans(bridge) && bridge.linkinfo?.info_data?.vlan_protocol === '802.1ad')
    return { why: `${ifname} filters by the tags of 802.1ad`, wayOut: 'use a bridge for 802.1Q', command };
  if (filtersVlans(bridge) && vlan === nativeVlan(found, vlans, bridge))
    return { why: `VLAN ${vlan} is the untagged network of ${ifname}`, wayOut: 'leave that VLAN out', command };
  const problems = uplinksOf(found, ifname).map((port) => portProblem(found, vlans, bridge, port, vlan));
  return problems.includes(undefined) ? undefined : problems[0];
}

/** Why the untagged network of a bridge passes through no uplink. */
function untaggedProblem(found: FoundLinks, vlans: PortVlans, bridge: Link): VlanProblem | undefined {
  if (!filtersVlans(bridge)) return undefined;
  const { ifname = '' } = bridge;
  const native = nativeVlan(found, vlans, bridge);
  const command = 'bridge vlan show';
  if (native === undefined) {
    const wayOut = `give ${ifname} a default PVID, or leave "untagged" out of the trunk`;
    return { why: `${ifname} filters VLANs, and has no untagged network`, wayOut, command };
  }
  const uplinks = uplinksOf(found, ifname);
  // The port must have the VLAN, both ways: tagged, or else untagged and as its PVID.
  const passes = (port: Link) => {
    const flags = flagsOf(vlans, port, native);
    return flags !== undefined && (flags.includes(PVID) || !flags.includes(UNTAGGED));
  };
  if (uplinks.length === 0 || uplinks.some(passes)) return undefined;
  return {
    why: `the untagged network of ${ifname} is VLAN ${native}, which does not pass its port ${uplinks[0]?.ifname}`,
    wayOut: `make a VLAN of that port the default PVID of ${ifname}, or leave "untagged" out of the trunk`,
    command,
  };
}

/**
 * Returns the first problem of the network's VLANs. `isPartial` means that some of its VLANs do get through. Returns
 * undefined if each VLAN passes through some uplink, or if the bridge has none.
 */
export function vlanProblem(
  found: FoundLinks,
  vlans: PortVlans,
  lan: HostLan,
): (VlanProblem & { readonly isPartial: boolean }) | undefined {
  const bridge = found.links.get(lan.bridge);
  if (bridge === undefined) return undefined;
  const problems = vlansOf(lan).map((vlan) => taggedProblem(found, vlans, bridge, vlan));
  if (lan.untagged) problems.push(untaggedProblem(found, vlans, bridge));
  const first = problems.find((one) => one !== undefined);
  return first && { ...first, isPartial: problems.includes(undefined) };
}
