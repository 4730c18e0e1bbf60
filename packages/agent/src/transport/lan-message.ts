/**
 * Encrypted messages to all hosts on the local network. A non-member learns only that n3x is present. A message consists
 * of a marker, its kind, eight bytes that identify the key, a nonce, and JSON encrypted with AES-256-GCM.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { z } from 'zod';

/**
 * `here`: a member announces its address. `who`: a host with a join token asks for members. `answer`: a member answers
 * it.
 */
export type LanMessageKind = 'here' | 'who' | 'answer';

/** Validates the content of a decrypted message. */
const senderSchema = z.strictObject({
  peerId: z.string().min(1).max(128),
  addresses: z.array(z.string().max(256)).max(16),
});
/** The content of a message: the sender's peer id and addresses. */
export interface LanSender {
  readonly peerId: string;
  readonly addresses: readonly string[];
}

/** The key for messages of one cluster or join token. */
export interface LanKey {
  /** 16 hex digits that identify the key without revealing it. */
  readonly name: string;
  readonly bytes: Buffer;
}

const MARKER = Buffer.from('n3x\x01', 'latin1');
const KINDS: readonly LanMessageKind[] = ['here', 'who', 'answer'];
const NAME_BYTES = 8;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const HEAD_BYTES = MARKER.length + 1 + NAME_BYTES;
/** Maximum length of a message, which fits into one packet on any network. */
const MAX_BYTES = 1_200;

/**
 * The key of a cluster's members. Only members, and people to whom a member has shown it, know the whole cluster id.
 */
export function clusterKey(clusterId: string): LanKey {
  return {
    name: digest(`n3x lan name ${clusterId}`).toString('hex', 0, NAME_BYTES),
    bytes: digest(`n3x lan ${clusterId}`),
  };
}

/** The key of a join token. Its holder and the cluster know it, because the cluster stores the hash of the secret. */
export function tokenKey(tokenId: string, secretHash: string): LanKey {
  return { name: tokenId, bytes: digest(`n3x lan token ${secretHash}`) };
}

/** Encrypts a message. If not all addresses fit, the last ones are left out. */
export function sealLanMessage(kind: LanMessageKind, key: LanKey, place: LanSender): Buffer {
  for (let count = place.addresses.length; ; count--) {
    const text = JSON.stringify({ ...place, addresses: place.addresses.slice(0, count) });
    if (HEAD_BYTES + NONCE_BYTES + TAG_BYTES + text.length > MAX_BYTES && count > 0) continue;
    const head = Buffer.concat([MARKER, Buffer.of(KINDS.indexOf(kind)), Buffer.from(key.name, 'hex')]);
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv('aes-256-gcm', key.bytes, nonce).setAAD(head);
    const sealed = Buffer.concat([cipher.update(text, 'utf8'), cipher.final()]);
    return Buffer.concat([head, nonce, cipher.getAuthTag(), sealed]);
  }
}

/** Decrypts a message with the key that `keyOf` returns for its name. Null for messages of others, or invalid ones. */
export function openLanMessage(
  bytes: Buffer,
  keyOf: (name: string) => LanKey | undefined,
): { readonly kind: LanMessageKind; readonly key: LanKey; readonly place: LanSender } | null {
  const bodyOffset = HEAD_BYTES + NONCE_BYTES + TAG_BYTES;
  if (bytes.length <= bodyOffset || bytes.length > MAX_BYTES || !bytes.subarray(0, MARKER.length).equals(MARKER))
    return null;
  const kind = KINDS[bytes[MARKER.length] ?? KINDS.length];
  const key = keyOf(bytes.toString('hex', MARKER.length + 1, HEAD_BYTES));
  if (kind === undefined || key === undefined) return null;
  const nonce = bytes.subarray(HEAD_BYTES, HEAD_BYTES + NONCE_BYTES);
  const decipher = createDecipheriv('aes-256-gcm', key.bytes, nonce, { authTagLength: TAG_BYTES })
    .setAAD(bytes.subarray(0, HEAD_BYTES))
    .setAuthTag(bytes.subarray(HEAD_BYTES + NONCE_BYTES, bodyOffset));
  try {
    const text = Buffer.concat([decipher.update(bytes.subarray(bodyOffset)), decipher.final()]).toString('utf8');
    const place = senderSchema.safeParse(JSON.parse(text));
    return place.success ? { kind, key, place: place.data } : null;
  } catch {
    // The message belongs to others or was damaged in transit, so its authentication tag does not match.
    return null;
  }
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
