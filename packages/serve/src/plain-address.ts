/** IP addresses in one spelling, and as bytes. */
import { isIP, isIPv4, SocketAddress } from 'node:net';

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
