/** Answers questions about the links that a host has found. */

import { formatSubnet, parseSubnet, type Subnet } from '../../model/network/ip.ts';
import type { HostLink, HostLinks } from '../../ports/needs.ts';

export function linkNamed({ links }: HostLinks, name: string | undefined): HostLink | undefined {
  return links.find((one) => one.name === name);
}

/** Whether a firewall's name for links, which may end in `*`, covers a link. */
export function covers(pattern: string, name: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : pattern === name;
}

/** The ports of a bridge that lead to other machines. */
export function uplinksOf({ links }: HostLinks, { name }: HostLink): HostLink[] {
  return links.filter(({ master, kind }) => master === name && kind === 'uplink');
}

export function isPrivateBridge(found: HostLinks, link: HostLink): boolean {
  return link.kind === 'bridge' && uplinksOf(found, link).length === 0;
}

/** The VLAN by which a link or a bridge leaves the host. */
export function vlanOf(found: HostLinks, link: HostLink): number | undefined {
  return link.kind === 'bridge' ? uplinksOf(found, link)[0]?.vlan : link.vlan;
}

export function parseSubnets(texts: readonly string[]): Subnet[] {
  return texts.flatMap((text) => parseSubnet(text) ?? []);
}

/** The IPv4 subnets of a link. They stay the same when its DHCP address changes. */
export function subnetsOf({ addresses }: HostLink): string[] {
  const subnets = parseSubnets(addresses).filter(({ family, prefix }) => family === 'ipv4' && prefix < 32);
  return [...new Set(subnets.map(formatSubnet))].sort();
}

export function isIpv4(address: string): boolean {
  return !address.includes(':');
}

export function withoutPrefix(address: string): string {
  return address.split('/')[0] ?? '';
}
