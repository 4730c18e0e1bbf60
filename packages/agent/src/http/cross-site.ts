/**
 * Refuses requests that foreign web pages make through a browser. A browser can reach every listener, even the Unix
 * socket once `ssh -L` forwards a port to it.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { N3xError } from '@n3x/core/base/errors';

/**
 * Whether the `Host` header is a public DNS name that this host does not own, as in DNS rebinding. Public names have a
 * dot.
 */
function isForeignName(host: string, isOwnName: (name: string) => boolean): boolean {
  if (!host.includes('.')) return false;
  const name = host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[(.*)\]$/, '$1');
  // Some clients of Unix sockets send the socket's path as `Host`. No browser sends that, so allow it.
  if (/^(?:\/|%2f)/.test(name)) return false;
  return isIP(name) === 0 && !isOwnName(name.replace(/\.$/, ''));
}

function isSameOrigin(origin: string, host: string): boolean {
  const page = URL.parse(origin);
  return page !== null && page.host !== '' && page.host === URL.parse(`${page.protocol}//${host}`)?.host;
}

/** Throws `N3X_FORBIDDEN` for a request to a foreign name, or from a page of another origin. */
export function refuseCrossSite(headers: IncomingHttpHeaders, isOwnName: (name: string) => boolean): void {
  const { host = '', origin, 'sec-fetch-site': site = 'none' } = headers;
  if (isForeignName(host, isOwnName)) {
    const message = `${JSON.stringify(host.slice(0, 100))} is not a name of this host: use its address, or add the name to api.names in its configuration`;
    throw new N3xError('N3X_FORBIDDEN', message);
  }
  if ((site !== 'none' && site !== 'same-origin') || (origin !== undefined && !isSameOrigin(origin, host))) {
    const message =
      'web pages of another origin may not use this API: a proxy must pass on the header Host, with a name from api.names';
    throw new N3xError('N3X_FORBIDDEN', message);
  }
}

/**
 * Like {@link refuseCrossSite}, for a file of the web UI. Any site may link to the file as a top-level page, but may
 * not embed it.
 */
export function refuseEmbedding(headers: IncomingHttpHeaders, isOwnName: (name: string) => boolean): void {
  refuseCrossSite(headers['sec-fetch-dest'] === 'document' ? { host: headers.host } : headers, isOwnName);
}
