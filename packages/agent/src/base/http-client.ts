/** Sends HTTP requests to servers that users name, with the host's certificate authorities (CAs) and its proxy. */
import http, { type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import https from 'node:https';
import type { LookupFunction } from 'node:net';
import tls from 'node:tls';
import { DriverFailure } from './failure.ts';
import { errorCode } from './files.ts';

const LOOPBACK = /^(?:localhost|127\.[\d.]+|\[::1\])$/;
const UNTRUSTED = 'the certificate of the server is not trusted: name its authority with --ca-file';
const MESSAGES_BY_CODE: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'the server refuses the connection',
  ECONNRESET: 'the server closed the connection',
  ENOTFOUND: 'the name of the server is unknown',
  CERT_HAS_EXPIRED: 'the certificate of the server has expired',
  ERR_TLS_CERT_ALTNAME_INVALID: 'the certificate of the server is for another name',
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  ERR_PROXY_INVALID_CONFIG: 'the proxy in the environment of n3xd is not a valid URL',
  ERR_PROXY_TUNNEL: 'the proxy does not connect to the server: allow that, or add the server to no_proxy',
};

/** A server whose certificate no known authority has signed. */
export class UntrustedServer extends Error {}

/** One request. */
export interface OutgoingRequest {
  readonly method: 'GET' | 'POST' | 'DELETE';
  readonly headers: Readonly<OutgoingHttpHeaders>;
  readonly body?: string;
  /** The only CAs to trust, in PEM. */
  readonly ca: string | undefined;
  /** Resolves names. It may refuse one with a `DriverFailure`, with which the request then rejects. */
  readonly lookup?: LookupFunction;
  readonly signal: AbortSignal;
  /** Time in ms after which a silent proxy loses its connection. Node ignores the signal until it has a tunnel. */
  readonly proxyMs: number;
}

/** Returns the system's CAs together with Node's own. */
function authorities(): string[] {
  return [...tls.getCACertificates('system'), ...tls.getCACertificates()];
}

/**
 * Sends a request, and resolves with the answer, which the caller must read or destroy. It follows no redirect. Rejects
 * with a one-line message that contains no part of a URL.
 */
export async function sendRequest(
  url: URL,
  { body, ca, proxyMs, ...options }: OutgoingRequest,
): Promise<IncomingMessage> {
  const proxyEnv = LOOPBACK.test(url.hostname) ? {} : process.env;
  options.signal.throwIfAborted();
  try {
    // `fetch` would load a second HTTP client, and refuses a URL with a login.
    const [request, agent] =
      url.protocol === 'https:'
        ? [https.request, new https.Agent({ ca: ca ?? authorities(), proxyEnv })]
        : [http.request, new http.Agent({ proxyEnv })];
    return await new Promise((resolve, reject) => {
      options.signal.addEventListener('abort', reject, { once: true });
      request(url, { ...options, agent, timeout: proxyMs }, resolve)
        .on('error', reject)
        .on('close', () => reject(Object.assign(new Error('closed'), { code: 'ECONNRESET' })))
        .end(body);
    });
  } catch (error) {
    options.signal.throwIfAborted();
    if (error instanceof DriverFailure) throw error;
    if (error instanceof URIError) throw new Error('the URL must have %25 for each % in its user or password');
    // The messages of Node may repeat a URL with its password.
    const code = errorCode(error) ?? 'an unknown error';
    if (MESSAGES_BY_CODE[code] === UNTRUSTED) throw new UntrustedServer(UNTRUSTED);
    throw new Error(MESSAGES_BY_CODE[code] ?? `the request failed with ${code}`);
  }
}
