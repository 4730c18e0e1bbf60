/**
 * The cryptography of secrets. Each value is encrypted with its own data key, by AES-256-GCM. A wrap is that data key
 * encrypted with age for one recipient (public key).
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, scrypt, subtle, type webcrypto } from 'node:crypto';
import { N3xError } from '@n3x/core/base/errors';
import { recipientSchema, type Secret, type Wrap } from '@n3x/core/model/secret/secret';

const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** Maximum number of keys that are read from one file. */
const IDENTITIES_MAX = 16;

/** An age key pair: the identity is the private key, and the recipient is the public key. */
export interface AgeKey {
  readonly identity: string;
  readonly recipient: string;
}

/** A key that opens wraps. Its identity may be a `CryptoKey`, which has no text form. */
export interface OpeningKey {
  readonly identity: string | webcrypto.CryptoKey;
  readonly recipient: string;
}

/** Loaded on first use, because most hosts never need it. */
const age = () => import('age-encryption');

/** Binds a ciphertext to its cluster, name and version, so that it cannot pass for another secret or version. */
function additionalData(clusterId: string, name: string, version: number): Buffer {
  return Buffer.from(JSON.stringify(['n3x secret 1', clusterId, name, version]));
}

/** Encrypts a value with a new data key. */
export function seal(
  clusterId: string,
  name: string,
  version: number,
  value: Uint8Array,
): { sealed: Secret['sealed']; dataKey: Uint8Array } {
  const dataKey = randomBytes(32);
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', dataKey, nonce).setAAD(additionalData(clusterId, name, version));
  const data = Buffer.concat([nonce, cipher.update(value), cipher.final(), cipher.getAuthTag()]).toString('base64');
  return { sealed: { clusterId, data }, dataKey };
}

function damagedError(name: string, cause: unknown): N3xError {
  return new N3xError('N3X_CORRUPT', `secret ${name} is damaged: set it again`, { details: { name }, cause });
}

/** Decrypts a value. Throws `N3X_CORRUPT` if anything about it was changed. */
export function unseal(
  { name, version, sealed }: Pick<Secret, 'name' | 'version' | 'sealed'>,
  dataKey: Uint8Array,
): Buffer {
  const data = Buffer.from(sealed.data, 'base64');
  try {
    const cipher = createDecipheriv('aes-256-gcm', dataKey, data.subarray(0, NONCE_BYTES), {
      authTagLength: TAG_BYTES,
    });
    cipher.setAAD(additionalData(sealed.clusterId, name, version)).setAuthTag(data.subarray(-TAG_BYTES));
    return Buffer.concat([cipher.update(data.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
  } catch (cause) {
    throw damagedError(name, cause);
  }
}

/** Generates a key. */
export async function newKey(): Promise<AgeKey> {
  const { generateX25519Identity, identityToRecipient } = await age();
  const identity = await generateX25519Identity();
  return { identity, recipient: await identityToRecipient(identity) };
}

/** Derives a key from a repository's master key. Stored secrets depend on this derivation, so it must never change. */
export async function derivedKey(master: Uint8Array): Promise<OpeningKey> {
  const scalar = Buffer.from(hkdfSync('sha256', master, '', 'n3x secrets of a backup target 1', 32));
  // The form of a private X25519 key in RFC 8410.
  const pkcs8 = Buffer.concat([Buffer.from('302e020100300506032b656e04220420', 'hex'), scalar]);
  const identity = await subtle.importKey('pkcs8', pkcs8, 'X25519', false, ['deriveBits']);
  return { identity, recipient: await (await age()).identityToRecipient(identity) };
}

/**
 * Stretches the key of a backup target into 32 bytes for `purpose`, so that they are no help in guessing a weak key.
 * `master` is the master key of its repository. Stored secrets depend on this derivation, so it must never change.
 */
export function stretchedKey(key: Uint8Array, master: Uint8Array, purpose: 'secrets' | 'agents'): Promise<Buffer> {
  const salt = Buffer.concat([Buffer.from(`n3x key of a backup target 1 ${purpose} `), master]);
  return new Promise((resolve, reject) =>
    scrypt(key, salt, 32, { N: 32_768, r: 8, p: 1, maxmem: 2 ** 26 }, (error, bytes) =>
      error === null ? resolve(bytes) : reject(error),
    ),
  );
}

/** Wraps a data key. Undefined when the recipient is not a valid one. */
export async function wrap(dataKey: Uint8Array, recipient: string): Promise<string | undefined> {
  if (!recipientSchema.safeParse(recipient).success) return undefined;
  const encrypter = new (await age()).Encrypter();
  try {
    encrypter.addRecipient(recipient);
    return Buffer.from(await encrypter.encrypt(dataKey)).toString('base64');
  } catch {
    // Its checksum is wrong, or it is no usable point of the curve.
    return undefined;
  }
}

/** Wraps a data key for each reader with a valid recipient. */
export async function wrapAll(dataKey: Uint8Array, readers: readonly Omit<Wrap, 'key'>[]): Promise<Wrap[]> {
  const wraps: Wrap[] = [];
  for (const reader of readers) {
    const key = await wrap(dataKey, reader.recipient);
    if (key !== undefined) wraps.push({ ...reader, key });
  }
  return wraps;
}

/** The data key of a secret; undefined when it has no wrap for these keys. Rejects with `N3X_CORRUPT`. */
export async function unwrap(
  { name, wraps }: Pick<Secret, 'name' | 'wraps'>,
  keys: readonly OpeningKey[],
): Promise<Uint8Array | undefined> {
  for (const { identity, recipient } of keys) {
    const found = wraps.find((one) => one.recipient === recipient);
    if (found === undefined) continue;
    const decrypter = new (await age()).Decrypter();
    try {
      decrypter.addIdentity(identity);
      return await decrypter.decrypt(Buffer.from(found.key, 'base64'));
    } catch (cause) {
      throw damagedError(name, cause);
    }
  }
  return undefined;
}

/** The keys in the text of an identity file. Empty when it has none, or a damaged one. */
export async function parseKeys(text: string): Promise<AgeKey[]> {
  const { identityToRecipient } = await age();
  const found = (text.match(/AGE-SECRET-KEY-1[0-9A-Z]{58}/g) ?? []).slice(0, IDENTITIES_MAX);
  try {
    return await Promise.all(
      found.map(async (identity) => ({ identity, recipient: await identityToRecipient(identity) })),
    );
  } catch {
    // The library's error repeats the key.
    return [];
  }
}
