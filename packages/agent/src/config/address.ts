/** Checks and parses the addresses that a host listens on or announces. */
import { isIPv4, isIPv6, SocketAddress } from 'node:net';

/**
 * Returns why `text` is not a usable multiaddr, such as `/ip4/0.0.0.0/tcp/7420`, or null if it is. Listening takes an
 * IP address and a port (0 lets the system choose one). Announcing takes an IP address or a DNS name, and a port other
 * than 0.
 */
export function addressProblem(text: string, use: 'listen' | 'announce'): string | null {
  const families = use === 'announce' ? 'ip4, ip6, dns, dns4 or dns6' : 'ip4 or ip6';
  const example = use === 'announce' ? '/dns4/n1.example.org/tcp/7420' : '/ip4/0.0.0.0/tcp/7420';
  const hint = `write /<${families}>/<address>/tcp/<port>, for example ${example}`;
  const parts = text.split('/');
  const [empty, family, address, transport, port] = parts;
  if (empty !== '' || parts.length !== 5 || address === undefined || port === undefined) {
    return `"${text}" is not a valid address: ${hint}`;
  }
  if (transport !== 'tcp') return `"${text}" is not TCP: ${hint}`;
  const isName = /^[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$/.test(address);
  const addressFits =
    (family === 'ip4' && isIPv4(address)) ||
    (family === 'ip6' && isIPv6(address)) ||
    (use === 'announce' && (family === 'dns' || family === 'dns4' || family === 'dns6') && isName);
  if (!addressFits) return `"${text}": ${address} is not a valid ${family} address: ${hint}`;
  const number = /^\d{1,5}$/.test(port) ? Number(port) : -1;
  const lowest = use === 'announce' ? 1 : 0;
  if (number < lowest || number > 65_535) return `"${text}": the port must be ${lowest} to 65535`;
  return null;
}

/** Parses an address for a plain TCP server: `192.0.2.1:7430` or `[::]:7430`. Returns null if it is invalid. */
export function parseSocketAddress(text: string): { readonly host: string; readonly port: number } | null {
  const [, ip6, ip4, digits] = /^(?:\[([^\]]+)\]|([\d.]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = ip6 ?? ip4 ?? '';
  const port = Number(digits);
  const fits = ip6 === undefined ? isIPv4(host) : isIPv6(host);
  return fits && port <= 65_535 ? { host, port } : null;
}

/**
 * Parses an IP address at which other hosts can reach this one, and returns it in the kernel's spelling. Returns null
 * for anything else, including wildcard and IPv6 link-local addresses.
 */
export function parseHostAddress(text: string): string | null {
  if (isIPv4(text)) return text === '0.0.0.0' ? null : text;
  if (!isIPv6(text) || text.includes('%')) return null;
  const { address } = new SocketAddress({ address: text, family: 'ipv6' });
  return address === '::' || /^fe[89ab].:/.test(address) ? null : address;
}
