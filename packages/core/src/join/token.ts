/**
 * Join tokens as text. A token is one short line with everything a new host needs to find the cluster, verify it and be
 * admitted. It is `n3x1.` and the base64url form of: token id (8 bytes), secret (16), start of the cluster id (4),
 * number of addresses (1), the addresses, each preceded by its member's key, and a CRC-32 of all that (4). The checksum
 * finds typos. Protection against forgery comes from the secret.
 *
 * `n3x2.` fits several addresses per member. After the cluster id come the number of members (1) and, for each member,
 * its key, the number of its addresses (1) and the addresses.
 */
import { crc32 } from '../base/crc32.ts';
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import { fromBase64url, toBase64url } from './base64url.ts';
import { keyToPeerId, PEER_KEY_BYTES, peerIdToKey } from './peer-id.ts';

/** An address of a cluster member, and the identity that must answer there. */
export interface JoinAddress {
  /** Multiaddr without the peer id, as in `/ip4/192.0.2.7/tcp/4300`. */
  readonly address: string;
  /** libp2p peer id of an Ed25519 key. */
  readonly peerId: string;
}

/** The contents of a token. */
export interface JoinToken {
  /** Public part, 16 hex digits. */
  readonly id: string;
  /** 32 hex digits. One host may join with it, once. */
  readonly secret: string;
  /** First 8 hex digits of the cluster's id. */
  readonly clusterPrefix: string;
  /** 1 to {@link MAX_TOKEN_ADDRESSES}. */
  readonly addresses: readonly JoinAddress[];
}

/** Why a text is not a valid token. `message` is one line for people. */
export type TokenProblem = {
  readonly reason: 'prefix' | 'characters' | 'checksum' | 'content';
  readonly message: string;
};

/** Result of parsing a token. */
export type TokenResult = { readonly ok: true; readonly token: JoinToken } | ({ readonly ok: false } & TokenProblem);

/** Random bytes needed for a token: its id, then its secret. */
export const TOKEN_RANDOM_BYTES = 24;

/** Maximum number of addresses in a token. */
export const MAX_TOKEN_ADDRESSES = 8;
/** Maximum number of addresses in an `n3x1.` token. */
const MAX_PLAIN_TOKEN_ADDRESSES = 3;
/** Maximum number of members in a token. */
export const MAX_TOKEN_MEMBERS = 3;

const PLAIN_PREFIX = 'n3x1.';
const GROUPED_PREFIX = 'n3x2.';
const ID_BYTES = 8;
const SECRET_BYTES = 16;
const CLUSTER_BYTES = 4;
const CHECKSUM_BYTES = 4;
/** Longer texts are rejected without further checks. */
const MAX_TEXT_LENGTH = 1_024;

/** Address encodings: IPv4 with a TCP port, or any other multiaddr as text. */
const ADDRESS_IP4 = 1;
const ADDRESS_TEXT = 2;

/** Takes the next bytes; undefined when too few are left. */
type Take = (length: number) => Uint8Array | undefined;

/** Makes a token for a cluster. `random` must be `TOKEN_RANDOM_BYTES` of cryptographic randomness. */
export function makeToken(random: Uint8Array, clusterId: string, addresses: readonly JoinAddress[]): JoinToken {
  if (random.length !== TOKEN_RANDOM_BYTES) {
    throw new N3xError(ERROR_CODES.internal, `a token needs ${TOKEN_RANDOM_BYTES} random bytes`);
  }
  return {
    id: toHex(random.subarray(0, ID_BYTES)),
    secret: toHex(random.subarray(ID_BYTES)),
    clusterPrefix: clusterId.slice(0, CLUSTER_BYTES * 2),
    addresses: addresses.slice(0, MAX_TOKEN_ADDRESSES),
  };
}

/**
 * Encodes a token, as `n3x1.` if its addresses fit. Throws {@link N3xError} `N3X_INVALID`
 * when a field violates the rules of {@link JoinToken}.
 */
export function encodeToken(token: JoinToken): string {
  const { addresses } = token;
  if (addresses.length < 1 || addresses.length > MAX_TOKEN_ADDRESSES) {
    throw invalid(`a join token needs 1 to ${MAX_TOKEN_ADDRESSES} addresses, not ${addresses.length}`);
  }
  const bytes: number[] = [
    ...fromHex(token.id, ID_BYTES, 'id'),
    ...fromHex(token.secret, SECRET_BYTES, 'secret'),
    ...fromHex(token.clusterPrefix, CLUSTER_BYTES, 'cluster prefix'),
  ];
  const plain = addresses.length <= MAX_PLAIN_TOKEN_ADDRESSES;
  if (plain) {
    bytes.push(addresses.length);
    for (const { address, peerId } of addresses) bytes.push(...keyBytes(peerId), ...addressBytes(address));
  } else {
    const members = new Map<string, string[]>();
    for (const { address, peerId } of addresses) members.set(peerId, [...(members.get(peerId) ?? []), address]);
    if (members.size > MAX_TOKEN_MEMBERS) throw invalid(`a join token can name at most ${MAX_TOKEN_MEMBERS} members`);
    bytes.push(members.size);
    for (const [peerId, memberAddresses] of members)
      bytes.push(...keyBytes(peerId), memberAddresses.length, ...memberAddresses.flatMap(addressBytes));
  }
  const checksum = crc32(Uint8Array.from(bytes));
  for (let shift = 24; shift >= 0; shift -= 8) bytes.push((checksum >>> shift) & 0xff);
  return (plain ? PLAIN_PREFIX : GROUPED_PREFIX) + toBase64url(Uint8Array.from(bytes));
}

function keyBytes(peerId: string): Uint8Array {
  const key = peerIdToKey(peerId);
  if (key === undefined) throw invalid(`${peerId} is not the peer id of an Ed25519 key`);
  return key;
}

/** Parses a token as pasted by a user. White space is ignored, because terminals and mails wrap long lines. Never throws. */
export function parseToken(text: string): TokenResult {
  const trimmed = text.slice(0, 2 * MAX_TEXT_LENGTH).replaceAll(/\s+/g, '');
  const grouped = trimmed.startsWith(GROUPED_PREFIX);
  if (!grouped && !trimmed.startsWith(PLAIN_PREFIX)) {
    const message = /^n3x\d+\./.test(trimmed)
      ? 'this n3x version cannot read the join token: install the version that the cluster runs'
      : `a join token starts with "${PLAIN_PREFIX}" or "${GROUPED_PREFIX}": create one with n3xctl token create`;
    return problem('prefix', message);
  }
  const bytes = trimmed.length > MAX_TEXT_LENGTH ? undefined : fromBase64url(trimmed.slice(PLAIN_PREFIX.length));
  if (bytes === undefined) {
    return problem('characters', 'the join token has missing, extra or invalid characters: paste it whole');
  }
  const body = bytes.subarray(0, Math.max(0, bytes.length - CHECKSUM_BYTES));
  let checksum = 0;
  for (const byte of bytes.subarray(body.length)) checksum = ((checksum << 8) | byte) >>> 0;
  if (body.length === 0 || crc32(Uint8Array.from(body)) !== checksum) {
    return problem('checksum', 'the join token has a typo or is cut short: paste it whole');
  }
  return readBody(body, grouped);
}

function readBody(body: Uint8Array, grouped: boolean): TokenResult {
  const malformed = problem('content', 'the join token is complete, but this n3x version cannot read it');
  let at = 0;
  const take: Take = (length) => {
    if (at + length > body.length) return undefined;
    at += length;
    return body.subarray(at - length, at);
  };
  const id = take(ID_BYTES);
  const secret = take(SECRET_BYTES);
  const cluster = take(CLUSTER_BYTES);
  if (id === undefined || secret === undefined || cluster === undefined) return malformed;
  const addresses = readMembers(take, grouped);
  if (addresses === undefined || addresses.length > MAX_TOKEN_ADDRESSES || at !== body.length) return malformed;
  return {
    ok: true,
    token: { id: toHex(id), secret: toHex(secret), clusterPrefix: toHex(cluster), addresses },
  };
}

/** Reads the members of a token with their addresses, at least one; undefined if the bytes are invalid. */
function readMembers(take: Take, grouped: boolean): JoinAddress[] | undefined {
  const members = take(1)?.[0] ?? 0;
  if (members < 1 || members > MAX_TOKEN_MEMBERS) return undefined;
  const out: JoinAddress[] = [];
  for (let member = 0; member < members; member++) {
    const key = take(PEER_KEY_BYTES);
    const count = grouped ? (take(1)?.[0] ?? 0) : 1;
    if (key === undefined || count < 1) return undefined;
    const peerId = keyToPeerId(key);
    for (let i = 0; i < count; i++) {
      const address = readAddress(take);
      if (address === undefined) return undefined;
      out.push({ address, peerId });
    }
  }
  return out;
}

function addressBytes(address: string): number[] {
  const ip4 = /^\/ip4\/(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})\/tcp\/(\d{1,5})$/.exec(address);
  if (ip4 !== null) {
    const [a = 0, b = 0, c = 0, d = 0, port = 0] = ip4.slice(1).map(Number);
    const bytes = [ADDRESS_IP4, a, b, c, d, port >>> 8, port & 0xff];
    if (bytes.every((byte) => byte <= 255) && `/ip4/${a}.${b}.${c}.${d}/tcp/${port}` === address) return bytes;
  }
  if (!/^(?:\/[A-Za-z0-9.:_%-]+)+$/.test(address) || address.length > 255) {
    throw invalid(`${address} is not an address such as /ip4/192.0.2.7/tcp/4300 or /dns4/host.example/tcp/4300`);
  }
  return [ADDRESS_TEXT, address.length, ...[...address].map((char) => char.charCodeAt(0))];
}

function readAddress(take: Take): string | undefined {
  const form = take(1)?.[0];
  if (form === ADDRESS_IP4) {
    const bytes = take(6);
    if (bytes === undefined) return undefined;
    const [a = 0, b = 0, c = 0, d = 0, high = 0, low = 0] = bytes;
    return `/ip4/${a}.${b}.${c}.${d}/tcp/${high * 256 + low}`;
  }
  if (form !== ADDRESS_TEXT) return undefined;
  const length = take(1)?.[0];
  const text = length === undefined ? undefined : take(length);
  if (text === undefined) return undefined;
  const address = String.fromCharCode(...text);
  return /^(?:\/[A-Za-z0-9.:_%-]+)+$/.test(address) ? address : undefined;
}

function fromHex(text: string, bytes: number, what: string): number[] {
  if (text.length !== bytes * 2 || !/^[0-9a-f]*$/.test(text)) {
    throw invalid(`the ${what} of a join token must be ${bytes * 2} hex digits`);
  }
  return Array.from({ length: bytes }, (_, i) => Number.parseInt(text.slice(i * 2, i * 2 + 2), 16));
}

function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

function problem(reason: TokenProblem['reason'], message: string): TokenResult {
  return { ok: false, reason, message };
}

function invalid(message: string): N3xError {
  return new N3xError(ERROR_CODES.invalid, message);
}
