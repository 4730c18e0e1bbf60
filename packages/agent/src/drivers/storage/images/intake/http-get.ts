/**
 * An HTTP GET that follows redirects, and fails when its server stalls. Messages name only the server, because URLs may
 * hold secrets.
 */

import { isUtf8 } from 'node:buffer';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import { sizeText } from '@n3x/core/model/quantity';
import { DriverFailure } from '../../../../base/failure.ts';
import { sendRequest, UntrustedServer } from '../../../../base/http-client.ts';
import { Reach } from './reach.ts';

const REDIRECT_STATUSES = [301, 302, 303, 307, 308];
const REDIRECTS_MAX = 10;
const STALL_MS = 60_000;

/** The abort signal and the time limit of a request. */
export interface RequestLimits {
  readonly signal: AbortSignal;
  /** Longest silence of a server, in ms. Default: a minute. */
  readonly stallMs?: number;
}

/** The last answer of a chain of redirects. The caller must destroy `response`. */
export interface Answer {
  /** The host and port that answered, for messages. */
  readonly server: string;
  readonly response: IncomingMessage;
}

/** A fault of the server, the network or the URL. */
export function downloadFailed(text: string, retriable: boolean): DriverFailure {
  return new DriverFailure('DownloadFailed', text, retriable);
}

/** Parses a user's URL, or the target of a redirect `from` another one. Throws unless it may be fetched. */
export function webUrl(text: string, from?: URL): URL {
  const url = URL.canParse(text, from?.href) ? new URL(text, from) : undefined;
  if (url === undefined || !['http:', 'https:'].includes(url.protocol)) {
    const what = from === undefined ? 'the address' : `the redirect of ${from.host}`;
    throw downloadFailed(`${what} is not an http or https URL: check the URL, or upload the file`, false);
  }
  if (from?.protocol === 'https:' && url.protocol === 'http:') {
    throw downloadFailed(`${from.host} redirects from https to plain http: use another URL, or upload the file`, false);
  }
  url.username = escapeStrayPercents(url.username);
  url.password = escapeStrayPercents(url.password);
  return url;
}

/** Escapes each % in a user name or password that begins no valid UTF-8 escape, so that it is taken literally. */
function escapeStrayPercents(text: string): string {
  return text.replace(/%[0-7][0-9a-f]|(?:%[89a-f][0-9a-f])+|%/gi, (escapes) => {
    const isValid = escapes !== '%' && isUtf8(Buffer.from(escapes.replaceAll('%', ''), 'hex'));
    return isValid ? escapes : escapes.replaceAll('%', '%25');
  });
}

function stalled(server: string, ms: number): DriverFailure {
  return downloadFailed(`${server} has sent nothing for ${ms / 1000} s: check the network, and try again`, true);
}

/** Sends one GET without following redirects, to an address that `reach` allows. Resolves when the headers arrive. */
async function getOnce(
  url: URL,
  reach: Reach,
  headers: Record<string, string>,
  { signal, stallMs = STALL_MS }: RequestLimits,
) {
  const stallAbort = new AbortController();
  const timer = setTimeout(() => stallAbort.abort(), stallMs);
  try {
    return await sendRequest(url, {
      method: 'GET',
      headers: { 'user-agent': 'n3x', accept: '*/*', 'accept-encoding': 'identity', ...headers },
      ca: undefined,
      lookup: reach.lookupFor(url),
      signal: AbortSignal.any([signal, stallAbort.signal]),
      proxyMs: 2 * stallMs,
    });
  } catch (error) {
    if (error instanceof DriverFailure) throw error;
    if (stallAbort.signal.aborted) throw stalled(url.host, stallMs);
    if (error instanceof UntrustedServer) {
      const advice = "add its authority to the host's certificates, or upload the file";
      throw downloadFailed(`the certificate of ${url.host} is not trusted: ${advice}`, false);
    }
    throw downloadFailed(`cannot download from ${url.host}: ${error instanceof Error ? error.message : error}`, true);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Sends a GET, follows redirects, and resolves with any other status. A login in the URL is sent only to the first
 * server.
 */
export async function get(firstUrl: URL, headers: Record<string, string>, limits: RequestLimits): Promise<Answer> {
  const reach = new Reach(firstUrl);
  let url = firstUrl;
  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    const response = await getOnce(url, reach, headers, limits);
    const { location } = response.headers;
    if (location === undefined || !REDIRECT_STATUSES.some((code) => code === response.statusCode))
      return { server: url.host, response };
    response.destroy();
    url = webUrl(location, url);
    if (url.origin === firstUrl.origin) {
      url.username = firstUrl.username;
      url.password = firstUrl.password;
    }
  }
  throw downloadFailed(`${firstUrl.host} redirects more than ${REDIRECTS_MAX} times: check the URL`, false);
}

/** The failure for an unwanted status. `what` names the requested thing, such as "the image". */
export function wrongStatus({ server, response: { statusCode = 0 } }: Answer, what: string): DriverFailure {
  const isTemporary = statusCode >= 500 || statusCode === 408 || statusCode === 429;
  const status = `${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trim();
  return downloadFailed(
    `${server} answers ${status} for ${what}: ${isTemporary ? 'try later' : 'check the URL'}`,
    isTemporary,
  );
}

/** The content of an answer. The time that the caller takes for a chunk does not count as silence. */
export async function* bodyOf({ server, response }: Answer, { signal, stallMs = STALL_MS }: RequestLimits) {
  const startStallTimer = () => setTimeout(() => response.destroy(stalled(server, stallMs)), stallMs);
  const chunks: AsyncIterable<Buffer> = response;
  let timer = startStallTimer();
  let bytes = 0;
  try {
    for await (const chunk of chunks) {
      clearTimeout(timer);
      bytes += chunk.length;
      yield chunk;
      timer = startStallTimer();
    }
    // An answer without a length ends without an error when an abort closes its connection.
    signal.throwIfAborted();
  } catch (error) {
    if (error instanceof DriverFailure) throw error;
    throw downloadFailed(`the download from ${server} broke off after ${sizeText(bytes)}: try again`, true);
  } finally {
    clearTimeout(timer);
  }
}
