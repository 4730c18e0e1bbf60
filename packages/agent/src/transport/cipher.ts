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
import { ChaCha20Poly1305, newInstance } from '@chainsafe/as-chacha20poly1305';
import { defaultCrypto } from '@chainsafe/libp2p-noise/crypto';

const CIPHER = 'chacha20-poly1305';
/** Bytes that encryption adds to a message. */
export const TAG_BYTES = 16;
const OPTIONS = { authTagLength: TAG_BYTES };

/** An array of bytes, or one of libp2p's lists of them. */
export type Bytes = Uint8Array | { subarray(): Uint8Array };

/** The bytes in one array. Only a list of several parts is copied. */
export function joined(bytes: Bytes): Uint8Array {
  return bytes instanceof Uint8Array ? bytes : bytes.subarray();
}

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
/** Unset until a connection is busy, and null if loading has failed. It never changes again, because the memory is spent. */
let webAssembly: ChaCha20Poly1305 | null | undefined;

function loadWebAssembly(): ChaCha20Poly1305 | null {
  try {
    const cipher = new ChaCha20Poly1305(newInstance());
    // In a bundle, only the first use loads it.
    cipher.seal(new Uint8Array(32), new Uint8Array(12), new Uint8Array());
    return cipher;
  } catch {
    // It reserves gigabytes of addresses, which a limit of the process may forbid. Node's cipher still works.
    return null;
  }
}

/** The cipher in WebAssembly, or null if Node does this frame. */
function webAssemblyFor(key: Uint8Array, bytes: number): ChaCha20Poly1305 | null {
  if (bytes >= SMALL_BYTES) return null;
  if (webAssembly !== undefined) return webAssembly;
  const count = counts.get(key);
  const nowMs = performance.now();
  if (count === undefined || nowMs - count.sinceMs > BUSY.withinMs) counts.set(key, { frames: 1, sinceMs: nowMs });
  else if (++count.frames >= BUSY.frames) webAssembly = loadWebAssembly();
  return null;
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
    const bytes = joined(plaintext);
    const small = webAssemblyFor(key, bytes.length);
    // An array from Node's pool is much cheaper than one with its own memory.
    if (small !== null) return small.seal(key, nonce, bytes, ad, Buffer.allocUnsafe(bytes.length + TAG_BYTES));
    const cipher = createCipheriv(CIPHER, imported(key), nonce, OPTIONS);
    if (ad.length > 0) cipher.setAAD(ad, { plaintextLength: bytes.length });
    return Buffer.concat([cipher.update(bytes), cipher.final(), cipher.getAuthTag()]);
  },
  chaCha20Poly1305Decrypt(ciphertext, nonce, ad, key) {
    const bytes = joined(ciphertext);
    const plaintextLength = bytes.length - TAG_BYTES;
    if (plaintextLength < 0) throw new Error('an encrypted frame is shorter than its tag');
    const small = webAssemblyFor(key, bytes.length);
    if (small !== null) {
      const opened = small.open(key, nonce, bytes, ad, Buffer.allocUnsafe(plaintextLength));
      if (opened === null) throw new Error('an encrypted frame does not fit its tag');
      return opened;
    }
    const cipher = createDecipheriv(CIPHER, imported(key), nonce, OPTIONS);
    if (ad.length > 0) cipher.setAAD(ad, { plaintextLength });
    const plaintext = cipher.setAuthTag(bytes.subarray(plaintextLength)).update(bytes.subarray(0, plaintextLength));
    // Throws unless the tag fits.
    cipher.final();
    return plaintext;
  },
};
