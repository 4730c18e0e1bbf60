/** Finds out whether the VLANs of a network get through a bridge that n3xd has not made. Only its owner can change that. */
import { vlansOf } from '@n3x/core/model/bridge';
import type { LinkProblem } from '@n3x/core/model/trunk';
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

/** Rejects when `bridge` fails. */
export async function readPortVlans(exec: Exec): Promise<PortVlans> {
  const text = await run(exec, ['bridge', '-json', '-compressvlans', 'vlan', 'show']);
  return new Map(portsSchema.parse(JSON.parse(text || '[]')).map(({ ifname, vlans }) => [ifname, vlans]));
}

/** A problem with the command that ends it, or that shows more. */
export interface VlanProblem extends LinkProblem {
  readonly command: string;
}

function kindOf(link: Link): string | undefined {
  return link.linkinfo?.info_kind;
}

/** The ports that may lead to other machines. A veth counts only without a better one, as in a host that is a container. */
function uplinksOf(found: FoundLinks, bridge: string): Link[] {
  const ports = [...found.links.values()].filter(
    (link) => link.master === bridge && !link.ifname?.startsWith(LINK_PREFIX) && kindOf(link) !== 'tun',
  );
  const cards = ports.filter((link) => kindOf(link) !== 'veth');
  return cards.length > 0 ? cards : ports;
}

/** Linux gives a tagged frame to the link for its VLAN on a port, or on a member of that bond, before the bridge sees it. */
function takerOf(found: FoundLinks, port: string, vlan: number): Link | undefined {
  return [...found.links.values()].find(({ link, linkinfo }) => {
    const { id, protocol } = linkinfo?.info_data ?? {};
    return protocol === '802.1Q' && id === vlan && (link === port || found.links.get(link ?? '')?.master === port);
  });
}

function portProblem(found: FoundLinks, vlans: PortVlans, bridge: Link, port: Link, vlan: number) {
  const { ifname: name = '' } = port;
  if (kindOf(port) === 'vlan') {
    return {
      why: `the port ${name} of ${bridge.ifname} is VLAN ${port.linkinfo?.info_data?.id}, so it carries no other VLAN`,
      wayOut: `use a bridge on ${port.link ?? 'the NIC'} itself`,
      command: `ip -details link show ${name}`,
    };
  }
  const taker = takerOf(found, name, vlan)?.ifname;
  if (taker !== undefined) {
    return {
      why: `its link ${taker} takes VLAN ${vlan} away from ${bridge.ifname}`,
      wayOut: `put ${taker} on ${bridge.ifname} instead of ${name}, or use another VLAN`,
      command: `ip -details link show ${taker}`,
    };
  }
  if (bridge.linkinfo?.info_data?.vlan_filtering !== 1) return undefined;
  if (vlans.get(name)?.some((one) => one.vlan <= vlan && vlan <= (one.vlanEnd ?? one.vlan))) return undefined;
  const command = `bridge vlan add dev ${name} vid ${vlan}`;
  return {
    why: `${bridge.ifname} filters VLANs, and its port ${name} lacks VLAN ${vlan}`,
    wayOut: `run \`${command}\`, and add that VLAN to the host's configuration`,
    command,
  };
}

/** Undefined if each VLAN of the network passes through some uplink, or if the bridge has none. */
export function vlanProblem(found: FoundLinks, vlans: PortVlans, lan: HostLan): VlanProblem | undefined {
  const bridge = found.links.get(lan.bridge);
  if (bridge === undefined) return undefined;
  const { vlan_filtering, vlan_protocol, vlan_default_pvid } = bridge.linkinfo?.info_data ?? {};
  const uplinks = uplinksOf(found, lan.bridge);
  const command = `ip -details link show ${lan.bridge}`;
  for (const vlan of vlansOf(lan)) {
    if (vlan_filtering === 1 && vlan_protocol === '802.1ad')
      return { why: `${lan.bridge} filters by the tags of 802.1ad`, wayOut: 'use a bridge for 802.1Q', command };
    if (vlan_filtering === 1 && vlan === vlan_default_pvid)
      return { why: `VLAN ${vlan} is the untagged network of ${lan.bridge}`, wayOut: 'leave that VLAN out', command };
    const problems = uplinks.map((port) => portProblem(found, vlans, bridge, port, vlan));
    if (problems.length > 0 && !problems.includes(undefined)) return problems[0];
  }
  return undefined;
}
