/** Chooses the addresses between which two hosts carry the traffic of guests. */
import type { Host } from '../../model/host/host.ts';
import { type Family, parseAddress } from '../../model/network/ip.ts';

/**
 * Returns the first IP address of a host by which others can reach it. Its `addresses` are texts such as
 * `/ip4/192.0.2.1/...`.
 */
export function addressOf({ addresses }: Host, family: Family): string | undefined {
  const protocol = family === 'ipv4' ? 'ip4' : 'ip6';
  for (const text of addresses) {
    const [, kind, address = ''] = text.split('/');
    const isLocalOnly = address.startsWith('127.') || address === '::1' || address.startsWith('fe80:');
    if (kind === protocol && !isLocalOnly && parseAddress(address)?.family === family) return address;
  }
  return undefined;
}

/** The address that a host uses for traffic between hosts. Undefined when it has none that the others can reach. */
export function underlayOf(host: Host): string | undefined {
  return addressOf(host, 'ipv4') ?? addressOf(host, 'ipv6');
}
