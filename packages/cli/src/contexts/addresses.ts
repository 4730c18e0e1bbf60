/** Turns a context into a dialer, which opens connections to its cluster through ssh or TLS. */

import type { Dialer } from '../sdk/client/dialer.ts';
import { SshDialer } from '../sdk/client/ssh-dialer.ts';
import type { SshOptions } from '../sdk/client/ssh-session.ts';
import { type Address, TlsDialer } from '../sdk/client/tls-dialer.ts';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { isSshUrl, readCaFile } from '../sdk/requests/remote.ts';
import type { Remote } from './schema.ts';

/**
 * Lists the context's URLs without duplicates, in order of preference: the URL that the user configured, the last one
 * that worked, each host's first URL, and then the rest. Each comes with its pins: the hashes of the TLS public keys
 * that are accepted there.
 */
export function addressesOf({ url: own, pins, endpoints, lastUrl }: Remote): Address[] {
  const announced = endpoints
    .flatMap(({ urls, ...host }) => urls.map((url, rank) => ({ ...host, url, rank: url === lastUrl ? -1 : rank })))
    .sort((a, b) => a.rank - b.rank);
  const urls = new Set([...(own === undefined ? [] : [own]), ...announced.map(({ url }) => url)]);
  return [...urls].map((url) => {
    // Hosts behind one load balancer share a URL.
    const hosts = announced.filter((one) => one.url === url);
    return { url, host: hosts[0]?.host ?? url, pins: url === own ? pins : hosts.flatMap((one) => one.pins) };
  });
}

/** Throws `UsageError` without an address, or for a bad CA file. */
export function dialerOf(remote: Remote, ssh: Omit<SshOptions, 'url'>): Dialer {
  const { url, caFile } = remote;
  if (url !== undefined && isSshUrl(url)) return new SshDialer({ ...ssh, url });
  const addresses = addressesOf(remote);
  if (addresses.length === 0) throw new UsageError('the context has no URL: add one with "n3xctl context set --url"');
  return new TlsDialer(addresses, caFile === undefined ? undefined : readCaFile(caFile));
}
