/** The IP addresses of clients, also behind proxies. */
import { BlockList, isIPv4 } from 'node:net';
import { addressBytes, plainAddress } from '@n3x/serve/plain-address';
import type { AddressRange } from '../config/remote-keys.ts';

/**
 * Returns a key that groups the addresses of one client: the IPv4 address, or the /64 prefix, because one machine can
 * use a whole IPv6 /64.
 */
export function clientKeyOf(plain: string): string {
  return addressBytes(plain).toString('hex', 0, 8);
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIPv4(address) ? 'ipv4' : 'ipv6';
}

/** The reverse proxies that a host trusts. */
export class Proxies {
  readonly #trusted = new BlockList();

  constructor(ranges: readonly AddressRange[]) {
    for (const { address, bits } of ranges) this.#trusted.addSubnet(address, bits, familyOf(address));
  }

  /**
   * Returns the client's address for a request from `peer`, a normalised IP address. Each proxy appends its own peer to
   * `X-Forwarded-For`, so the client is the last address that is not a trusted proxy. The client may have forged all
   * entries before it.
   */
  clientOf(peer: string, forwardedFor: string | undefined): string {
    let client = peer;
    for (const hop of forwardedFor?.split(',').reverse() ?? []) {
      if (!this.#trusted.check(client, familyOf(client))) break;
      // Some proxies add the port.
      const hopAddress = plainAddress(hop.trim().replace(/^\[(.+)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2'));
      if (hopAddress === undefined) break;
      client = hopAddress;
    }
    return client;
  }
}
