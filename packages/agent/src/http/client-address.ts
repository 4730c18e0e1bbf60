/** The IP addresses of clients, also behind proxies. */
import { BlockList, isIPv4 } from 'node:net';
import { addressBytes, plainAddress } from '@n3x/serve/plain-address';
import type { AddressRange } from '../config/remote-keys.ts';

/** One text for all addresses of one party. With IPv6, a single machine can use a whole /64. */
export function partyOf(plain: string): string {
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
   * The client of a request from the plain address `peer`. Each proxy appends its own peer to `X-Forwarded-For`, so the
   * last address that is no proxy counts. The client may have invented all before it.
   */
  clientOf(peer: string, forwardedFor: string | undefined): string {
    let client = peer;
    for (const hop of forwardedFor?.split(',').reverse() ?? []) {
      if (!this.#trusted.check(client, familyOf(client))) break;
      // Some proxies add the port.
      const before = plainAddress(hop.trim().replace(/^\[(.+)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2'));
      if (before === undefined) break;
      client = before;
    }
    return client;
  }
}
