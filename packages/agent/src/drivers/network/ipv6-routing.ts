/**
 * Lets a host route IPv6 between its networks, and refuses at once what it cannot route. Linux drops that in silence,
 * and guests try IPv6 first.
 *
 * `net.ipv6.conf.all.forwarding` stays the admin's, because a host with it ignores router advertisements. Linux 6.17
 * has `force_forwarding` for single links, which has no such effect.
 */
import type { HostNetwork, HostNetworks } from '@n3x/core/ports/networks';
import { writeFile } from '../../base/disk.ts';
import { readIfThere } from '../../base/files.ts';
import { ofFamily } from './addresses.ts';
import { namesOf } from './links.ts';
import { anyOf, chain } from './rules.ts';

const SETTINGS = '/proc/sys/net/ipv6/conf';

/** Where a host can route the IPv6 of its guests. n3x has no NAT for it, so only an admin can open the way out. */
export type Ipv6Reach = 'everywhere' | 'networks' | 'nowhere';

export async function findIpv6Reach(): Promise<Ipv6Reach> {
  if (Number((await readIfThere(`${SETTINGS}/all/forwarding`)) ?? 0) !== 0) return 'everywhere';
  return (await readIfThere(`${SETTINGS}/all/force_forwarding`)) === undefined ? 'nowhere' : 'networks';
}

function withIpv6Gateway({ networks }: HostNetworks): HostNetwork[] {
  return networks.filter(({ gateways }) => ofFamily(gateways, 'ipv6').length > 0);
}

/** Switches forwarding on for the bridges on which the host is the IPv6 gateway, if the kernel can. */
export async function startIpv6Routing(wanted: HostNetworks): Promise<void> {
  for (const network of withIpv6Gateway(wanted)) {
    const file = `${SETTINGS}/${namesOf(network).bridge}/force_forwarding`;
    if ((await readIfThere(file))?.trim() === '0') await writeFile(file, '1');
  }
}

/** Chains for the `inet` table. They come before routing, since a host that does not forward has no later hook. */
export function ipv6Refusals(wanted: HostNetworks, reach: Ipv6Reach): string[] {
  const networks = withIpv6Gateway(wanted);
  if (reach === 'everywhere' || networks.length === 0) return [];
  const bridgeOf = (network: HostNetwork) => `"${namesOf(network).bridge}"`;
  const subnetsOf = ({ subnets }: HostNetwork) => ofFamily(subnets, 'ipv6');
  // With br_netfilter, the packets within one network come here too.
  const passing =
    reach === 'networks'
      ? anyOf('ip6 daddr', networks.flatMap(subnetsOf), 'accept')
      : networks.flatMap((one) => anyOf(`iifname ${bridgeOf(one)} ip6 daddr`, subnetsOf(one), 'accept'));
  return [
    ...chain('unroutable', [
      ...passing,
      'ip6 daddr { fe80::/10, ff00::/8 } accept',
      'fib daddr type local accept',
      // The kernel limits the rate of ICMP errors, but not of resets.
      'meta l4proto tcp reject with tcp reset',
      // UDP sockets ignore `no-route`.
      'reject with icmpv6 type admin-prohibited',
    ]),
    ...chain(
      'from_ipv6',
      anyOf('meta nfproto ipv6 iifname', networks.map(bridgeOf), 'goto unroutable'),
      'filter hook prerouting priority -5',
    ),
  ];
}
