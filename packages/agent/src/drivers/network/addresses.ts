/** The addresses of a network on its host, in the forms that programs take. */
import type { Family } from '@n3x/core/model/network/ip';
import type { HostNetwork } from '@n3x/core/ports/networks';

/** The IP version of an address or subnet. */
export function familyOf(address: string): Family {
  return address.includes(':') ? 'ipv6' : 'ipv4';
}

/** The addresses or subnets of one IP version. */
export function ofFamily(texts: readonly string[], family: Family): string[] {
  return texts.filter((text) => familyOf(text) === family);
}

/** An address without its prefix. */
export function withoutPrefix(address: string): string {
  return address.split('/')[0] ?? '';
}

/**
 * Returns the network's addresses that all hosts have at the same time, with their prefix: the gateways, or the name
 * servers if the network has its own router. Each host answers there only for its own guests, so no other machine may
 * see them.
 */
export function sharedAddresses({ gateways, external }: HostNetwork): readonly string[] {
  return external?.nameServers ?? gateways;
}

/** The IPv4 address at which the host serves DNS to its guests. */
export function nameServerOf(network: HostNetwork): string | undefined {
  return ofFamily(sharedAddresses(network), 'ipv4').map(withoutPrefix)[0];
}
