/**
 * Noise's cipher from Node, for frames of all sizes. The library uses WebAssembly for small ones, which takes about 7 MiB.
 * Node spends most of the time for a small frame on checking a raw key, so each key is imported only once here.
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
import { defaultCrypto } from '@chainsafe/libp2p-noise/crypto';

const CIPHER = 'chacha20-poly1305';
const OPTIONS = { authTagLength: 16 };

/** Noise never changes the bytes of a key. */
const keys = new WeakMap<object, KeyObject>();

function imported(bytes: Uint8Array): KeyObject {
  const key = keys.get(bytes) ?? createSecretKey(bytes);
  keys.set(bytes, key);
  return key;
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
    const cipher = createCipheriv(CIPHER, imported(key), nonce, OPTIONS);
    if (ad.length > 0) cipher.setAAD(ad, { plaintextLength: plaintext.byteLength });
    return Buffer.concat([cipher.update(plaintext.subarray()), cipher.final(), cipher.getAuthTag()]);
  },
  chaCha20Poly1305Decrypt(ciphertext, nonce, ad, key) {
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
