/**
 * Restricts the addresses to which the redirects of a download may lead, against server-side request forgery. An
 * authorised user has chosen the first server. A stranger may choose the next, and must not get at what only the host
 * can reach.
 */
import { lookup } from 'node:dns/promises';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import { DriverFailure } from '../../../../base/failure.ts';

const familyOf = (address: string) => (isIP(address) === 6 ? 'ipv6' : 'ipv4');

/**
 * The kinds of non-public address, from the farthest to the nearest. A `BlockList` also matches the IPv4 addresses that
 * are mapped to IPv6.
 */
const ADDRESS_KINDS = Object.entries({
  private: ['10.0.0.0/8', '100.64.0.0/10', '172.16.0.0/12', '192.168.0.0/16', '198.18.0.0/15', 'fc00::/7', 'fec0::/10'],
  'link-local': ['169.254.0.0/16', 'fe80::/10'],
  loopback: ['0.0.0.0/8', '127.0.0.0/8', '::/127'],
}).map(([name, subnets]) => {
  const list = new BlockList();
  for (const [address = '', bits] of subnets.map((one) => one.split('/'))) {
    list.addSubnet(address, Number(bits), familyOf(address));
  }
  return { name, list };
});
const PUBLIC = -1;

/** Returns the index of an address's kind in the list above, or {@link PUBLIC}. */
function kindOf({ address }: { readonly address: string }): number {
  return ADDRESS_KINDS.findIndex(({ list }) => list.check(address, familyOf(address)));
}

/**
 * Checks the servers in one chain of redirects. The chain may lead to public addresses, and to the kind of address that
 * its first server has.
 */
export class Reach {
  readonly #first: URL;
  /** The kind of the first server's address. A name that only a proxy resolves counts as public. */
  #firstKind = PUBLIC;

  constructor(first: URL) {
    this.#first = first;
  }

  /**
   * Returns those addresses of a server that may be used. Throws if there are none. Call it for the first server too,
   * which records that server's kind of address.
   */
  admit<Found extends { readonly address: string }>(url: URL, found: Found[]): Found[] {
    const farthestKind = Math.min(...found.map(kindOf));
    if (url.origin === this.#first.origin) {
      if (url === this.#first) this.#firstKind = farthestKind;
      return found;
    }
    const allowed = found.filter((one) => [PUBLIC, this.#firstKind].includes(kindOf(one)));
    if (allowed.length > 0) return allowed;
    const text = `${this.#first.host} redirects to a ${ADDRESS_KINDS[farthestKind]?.name} address: use the URL that it redirects to, or upload the file`;
    throw new DriverFailure('DownloadFailed', text, false);
  }

  /** The resolver for a request, so that its connection uses the addresses that were checked. Throws like {@link admit}. */
  lookupFor(url: URL): LookupFunction {
    const address = url.hostname.replace(/^\[|\]$/g, '');
    // Node calls no resolver for a literal address, so check it now.
    if (isIP(address) !== 0) this.admit(url, [{ address }]);
    return (name, options, done) =>
      void lookup(name, { ...options, all: true })
        // With a proxy, Node resolves the proxy's name instead, and that is not restricted.
        .then((found) => (name === url.hostname ? this.admit(url, found) : found))
        .then(
          (found) => done(null, options.all ? found : (found[0]?.address ?? ''), found[0]?.family),
          (error: Error) => done(error, []),
        );
  }
}
