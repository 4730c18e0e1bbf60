/**
 * Noise's cipher. The library's WebAssembly is faster for small frames, but takes about 7 MiB. So Node does all frames until a
 * connection is busy. It spends much of that time on checking a raw key, so each key is imported only once here.
 */
import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  diffieHellman,
  type KeyObject,
} from 'node:crypto';
import { asCrypto, defaultCrypto } from '@chainsafe/libp2p-noise/crypto';

const CIPHER = 'chacha20-poly1305';
const OPTIONS = { authTagLength: 16 };

/** Noise never changes the bytes of a key. */
const keys = new WeakMap<object, KeyObject>();

function imported(bytes: Uint8Array): KeyObject {
  const key = keys.get(bytes) ?? createSecretKey(bytes);
  keys.set(bytes, key);
  return key;
}

/** Size in bytes below which the library uses WebAssembly. */
const SMALL_BYTES = 1_200;
/** So many small frames in one direction make a connection busy. Heartbeats are about a fifth of that. */
const BUSY = { frames: 300, withinMs: 3_000 };

const counts = new WeakMap<Uint8Array, { frames: number; readonly sinceMs: number }>();
/** Unset until a connection is busy. It never changes again, because the memory is spent. */
let hasWebAssembly: boolean | undefined;

function loadWebAssembly(): boolean {
  try {
    asCrypto.chaCha20Poly1305Encrypt(new Uint8Array(), new Uint8Array(12), new Uint8Array(), new Uint8Array(32));
    return true;
  } catch {
    // It reserves gigabytes of addresses, which a limit of the process may forbid. Node's cipher still works.
    return false;
  }
}

function usesWebAssembly(key: Uint8Array, bytes: number): boolean {
  if (bytes >= SMALL_BYTES) return false;
  if (hasWebAssembly !== undefined) return hasWebAssembly;
  const [count, nowMs] = [counts.get(key), performance.now()];
  if (count === undefined || nowMs - count.sinceMs > BUSY.withinMs) counts.set(key, { frames: 1, sinceMs: nowMs });
  else if (++count.frames >= BUSY.frames) hasWebAssembly = loadWebAssembly();
  return false;
}

function asJwk(publicKey: Uint8Array) {
  return { kty: 'OKP', crv: 'X25519', x: Buffer.from(publicKey).toString('base64url') };
}

/** The cryptography of all nodes. */
export const NOISE_CRYPTO: typeof defaultCrypto = {
  ...defaultCrypto,
  generateX25519KeyPair() {
    const pair = defaultCrypto.generateX25519KeyPair();
    const key = { ...asJwk(pair.publicKey), d: Buffer.from(pair.privateKey).toString('base64url') };
    keys.set(pair.privateKey, createPrivateKey({ format: 'jwk', key }));
    return pair;
  },
  // The library imports both keys as DER each time, which takes longer than the exchange.
  generateX25519SharedKey(own, other) {
    const privateKey = keys.get(own);
    if (privateKey === undefined) return defaultCrypto.generateX25519SharedKey(own, other);
    const key = asJwk(other.subarray());
    return diffieHellman({ privateKey, publicKey: createPublicKey({ format: 'jwk', key }) });
  },
  chaCha20Poly1305Encrypt(plaintext, nonce, ad, key) {
    if (usesWebAssembly(key, plaintext.byteLength)) return asCrypto.chaCha20Poly1305Encrypt(plaintext, nonce, ad, key);
    const cipher = createCipheriv(CIPHER, imported(key), nonce, OPTIONS);
    if (ad.length > 0) cipher.setAAD(ad, { plaintextLength: plaintext.byteLength });
    return Buffer.concat([cipher.update(plaintext.subarray()), cipher.final(), cipher.getAuthTag()]);
  },
  chaCha20Poly1305Decrypt(ciphertext, nonce, ad, key) {
    if (usesWebAssembly(key, ciphertext.byteLength))
      return asCrypto.chaCha20Poly1305Decrypt(ciphertext, nonce, ad, key);
    const bytes = ciphertext.subarray();
    const plaintextLength = Math.max(0, bytes.length - OPTIONS.authTagLength);
    const cipher = createDecipheriv(CIPHER, imported(key), nonce, OPTIONS);
    if (ad.length > 0) cipher.setAAD(ad, { plaintextLength });
    const plaintext = cipher.setAuthTag(bytes.subarray(plaintextLength)).update(bytes.subarray(0, plaintextLength));
    // Throws unless the tag fits.
    cipher.final();
    return plaintext;
  },
};
