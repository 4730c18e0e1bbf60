/** The IP addresses of clients, also behind proxies. */
import { BlockList, isIP, isIPv4, SocketAddress } from 'node:net';
import type { AddressRange } from '../config/remote-keys.ts';

/** An address in the form that policies read: no zone, and no IPv4 inside IPv6. Undefined if `text` is no address. */
export function plainAddress(text: string): string | undefined {
  const [bare = ''] = text.split('%');
  if (isIP(bare) === 0) return undefined;
  if (isIPv4(bare)) return bare;
  const { address } = new SocketAddress({ address: bare, family: 'ipv6' });
  // A URL writes all groups in hex.
  return /^::ffff:(\d+\.[\d.]+)$/.exec(address)?.[1] ?? new URL(`http://[${address}]`).hostname.slice(1, -1);
}

/** The 4 or 16 bytes of a plain address. */
export function addressBytes(plain: string): Buffer {
  if (isIPv4(plain)) return Buffer.from(plain.split('.').map(Number));
  const [head = '', tail = ''] = plain.split('::').map((part) =>
    part
      .split(':')
      .map((group) => group.padStart(4, '0'))
      .join(''),
  );
  return Buffer.from(head.padEnd(32 - tail.length, '0') + tail, 'hex');
}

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
