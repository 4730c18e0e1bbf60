/** Normalises IP addresses, and converts them to bytes. */
import { isIP, isIPv4, SocketAddress } from 'node:net';

/**
 * Normalises an address to the form that policies read: no zone id, and IPv4-mapped IPv6 as plain IPv4. Undefined if
 * `text` is not an address.
 */
export function plainAddress(text: string): string | undefined {
  const [bare = ''] = text.split('%');
  if (isIP(bare) === 0) return undefined;
  if (isIPv4(bare)) return bare;
  const { address } = new SocketAddress({ address: bare, family: 'ipv6' });
  // `URL` writes all IPv6 groups in hex, without a dotted IPv4 tail.
  return /^::ffff:(\d+\.[\d.]+)$/.exec(address)?.[1] ?? new URL(`http://[${address}]`).hostname.slice(1, -1);
}

/** The 4 or 16 bytes of a plain address. */
export function addressBytes(plain: string): Buffer {
  if (isIPv4(plain)) return Buffer.from(plain.split('.').map(Number));
  // Expand the groups on each side of `::`, and fill the gap between them with zeros.
  const [head = '', tail = ''] = plain.split('::').map((part) =>
    part
      .split(':')
      .map((group) => group.padStart(4, '0'))
      .join(''),
  );
  return Buffer.from(head.padEnd(32 - tail.length, '0') + tail, 'hex');
}
