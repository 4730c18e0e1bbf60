/**
 * Encodes and parses invitations. An invitation is `n3xl1.` followed by these fields in base64url, with sizes in bytes:
 * - the secret (32)
 * - the start of the cluster's id (4)
 * - the user
 * - for each host: its pin (the hash of its TLS public key), the number of its URLs (1), and the URLs
 * - a CRC-32 of all that (4)
 *
 * The user, each pin and each URL begin with their length (1). A URL of length 0 is followed by an IPv4 address and a
 * port (6).
 */
import { KEY_SECRET_BYTES } from '@n3x/core/api/key-text';
import { crc32 } from '@n3x/core/base/crc32';
import { fromBase64url } from '@n3x/core/join/base64url';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { isHttpsUrl, isPin } from '../sdk/requests/remote.ts';
import type { KnownHost } from './schema.ts';

const PREFIX = 'n3xl1.';
const SCHEME = 'https://';
const CLUSTER_BYTES = 4;
const CHECKSUM_BYTES = 4;
const FIELD_BYTES_MAX = 255;
/** Maximum number of URLs of the first, second and third host. The client learns all others when it logs in. */
const URLS_MAX = [4, 2, 2];

/** The content of an invitation. */
export interface Invitation {
  /** In hex. */
  readonly secret: string;
  /** The cluster's id. The encoded invitation keeps only its start. */
  readonly cluster: string;
  readonly user: string;
  /** The encoded invitation keeps only the first pin of each host, and omits the host's name. */
  readonly endpoints: readonly KnownHost[];
}

function lengthPrefixed(bytes: Buffer): number[] {
  return [bytes.length, ...bytes];
}

/**
 * Encodes a URL. An IPv4 address with a port takes the short form. Any other URL is stored as text, without its scheme.
 */
function urlBytes(url: string): number[] {
  const numbers = /^https:\/\/(\d+)\.(\d+)\.(\d+)\.(\d+):(\d+)$/.exec(url)?.slice(1).map(Number);
  const port = numbers?.pop() ?? 0;
  return numbers === undefined
    ? lengthPrefixed(Buffer.from(url.slice(SCHEME.length)))
    : [0, ...numbers, port >> 8, port & 0xff];
}

/** The text of an invitation. */
export function encodeInvitation({ secret, cluster, user, endpoints }: Invitation): string {
  const hosts = endpoints.slice(0, URLS_MAX.length).flatMap(({ pins: [pin = ''], urls }, index) => {
    const kept = urls
      .filter((url) => isHttpsUrl(url) && Buffer.byteLength(url) <= FIELD_BYTES_MAX)
      .slice(0, URLS_MAX[index]);
    return [...lengthPrefixed(Buffer.from(pin, 'base64')), kept.length, ...kept.flatMap(urlBytes)];
  });
  const start = Buffer.from(secret + cluster.slice(0, 2 * CLUSTER_BYTES), 'hex');
  const body = Buffer.from([...start, ...lengthPrefixed(Buffer.from(user)), ...hosts]);
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(body));
  return PREFIX + Buffer.concat([body, checksum]).toString('base64url');
}

const UNREADABLE = 'this n3xctl cannot read the invitation: install the version that the cluster runs';

/** Returns the error message for a text without the prefix of an invitation, saying what the text seems to be. */
function notInvitationMessage(text: string): string {
  if (/^n3xl\d+\./.test(text)) return UNREADABLE;
  if (text.includes('#login='))
    return 'this link is for a browser: n3xctl needs an invitation from "n3xctl user invite"';
  if (text.startsWith('n3xk_'))
    return 'this is a key, not an invitation: use it as N3X_TOKEN, or with "n3xctl context create"';
  const what = /^n3x\d+\./.test(text)
    ? 'this is a join token for a host, not an invitation'
    : `an invitation starts with "${PREFIX}"`;
  return `${what}: create one with "n3xctl user invite"`;
}

/** Reads an invitation. It ignores white space, because mails wrap long lines. Throws `UsageError`. */
export function parseInvitation(pasted: string): Invitation {
  const text = pasted.replaceAll(/\s/g, '');
  if (!text.startsWith(PREFIX)) throw new UsageError(notInvitationMessage(text));
  const bytes = Buffer.from(fromBase64url(text.slice(PREFIX.length)) ?? []);
  const body = bytes.subarray(0, -CHECKSUM_BYTES);
  if (body.length === 0 || crc32(body) !== bytes.readUInt32BE(body.length)) {
    throw new UsageError('the invitation has a typo or is cut short: paste it whole');
  }
  return readBody(body);
}

function readBody(body: Buffer): Invitation {
  let at = 0;
  const take = (length: number): Buffer => {
    at += length;
    if (at > body.length) throw new UsageError(UNREADABLE);
    return body.subarray(at - length, at);
  };
  const takeField = () => take(take(1).readUInt8());
  const takeUrl = () => SCHEME + (takeField().toString() || `${take(4).join('.')}:${take(2).readUInt16BE()}`);
  const secret = take(KEY_SECRET_BYTES).toString('hex');
  const cluster = take(CLUSTER_BYTES).toString('hex');
  const user = takeField().toString();
  const endpoints: KnownHost[] = [];
  while (at < body.length) {
    const pins = [takeField().toString('base64')].filter(Boolean);
    const urls = Array.from({ length: take(1).readUInt8() }, takeUrl);
    const fits = urls.length <= (URLS_MAX[endpoints.length] ?? -1);
    if (!fits || !pins.every(isPin) || !urls.every(isHttpsUrl)) throw new UsageError(UNREADABLE);
    endpoints.push({ host: String(endpoints.length), urls, pins });
  }
  return { secret, cluster, user, endpoints };
}
