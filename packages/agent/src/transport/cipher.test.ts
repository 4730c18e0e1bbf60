import { pureJsCrypto } from '@chainsafe/libp2p-noise/crypto';
import fc from 'fast-check';
import t, { type Test } from 'tap';
import { NOISE_CRYPTO } from './cipher.ts';

const bytes = (minLength: number, maxLength = minLength) => fc.uint8Array({ minLength, maxLength, size: 'max' });

function checkFrames(t: Test): void {
  for (const [plain, nonce, ad, key, at] of fc.sample(
    fc.tuple(bytes(0, 3_000), bytes(12), bytes(0, 2), bytes(32), fc.nat()),
    40,
  )) {
    const sealed = Buffer.from(NOISE_CRYPTO.chaCha20Poly1305Encrypt(plain, nonce, ad, key).subarray());
    const open = (frame: Uint8Array) => NOISE_CRYPTO.chaCha20Poly1305Decrypt(frame, nonce, ad, key).subarray();
    t.ok(sealed.equals(pureJsCrypto.chaCha20Poly1305Encrypt(plain, nonce, ad, key).subarray()));
    t.ok(Buffer.from(plain).equals(open(sealed)));
    t.throws(() => open(sealed.map((byte, index) => (index === at % sealed.length ? byte ^ 1 : byte))));
    t.throws(() => open(sealed.subarray(0, at % 16)));
  }
}

t.test("frames are those of the library's own cipher, and a changed or shortened one is refused", async (t) => {
  checkFrames(t);
  const input = [Buffer.alloc(40), Buffer.alloc(12), Buffer.alloc(0), Buffer.alloc(32)] as const;
  // A busy connection changes the implementation.
  for (let frame = 0; frame < 1_000; frame++) NOISE_CRYPTO.chaCha20Poly1305Encrypt(...input);
  checkFrames(t);
});

t.test('a shared key is that of the library, and a weak or short public key is refused', async (t) => {
  const other = pureJsCrypto.generateX25519KeyPair();
  for (const own of [NOISE_CRYPTO.generateX25519KeyPair(), pureJsCrypto.generateX25519KeyPair()]) {
    const shared = (publicKey: Uint8Array) => NOISE_CRYPTO.generateX25519SharedKey(own.privateKey, publicKey);
    t.same([...shared(other.publicKey)], [...pureJsCrypto.generateX25519SharedKey(other.privateKey, own.publicKey)]);
    t.throws(() => shared(new Uint8Array(32)));
    t.throws(() => shared(other.publicKey.subarray(1)));
  }
});
