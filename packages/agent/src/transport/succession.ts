/** Proof that a key has replaced earlier ones: each former key has signed its successor. */
import { publicKeyFromRaw } from '@libp2p/crypto/keys';
import { peerIdToKey } from '@n3x/core/join/peer-id';
import { z } from 'zod';
import { createIdentity, type Identity } from './identity.ts';

/** Maximum number of former keys that a host can prove. */
const FORMER_KEYS_MAX = 32;

/** The former keys of a host, the latest first. */
export const formerKeysSchema = z
  .array(z.strictObject({ peerId: z.string().max(128), signature: z.string().regex(/^[0-9a-f]{128}$/) }))
  .max(FORMER_KEYS_MAX);
/** The former keys of a host, the latest first. */
export type FormerKeys = z.infer<typeof formerKeysSchema>;

/** The bytes that an old key signs to name its successor. */
function bytesToSign(from: string, to: string): Uint8Array {
  return Buffer.from(`n3x host key ${from} is replaced by ${to}`);
}

/** Creates a new identity, and signs it with the key of the given one. */
export async function createSuccessor({ peerId, privateKey, formerKeys = [] }: Identity): Promise<Identity> {
  const next = await createIdentity();
  const signature = Buffer.from(await privateKey.sign(bytesToSign(peerId, next.peerId))).toString('hex');
  return { ...next, formerKeys: [{ peerId, signature }, ...formerKeys].slice(0, FORMER_KEYS_MAX) };
}

/**
 * Verifies the chain of signatures, and returns the keys that `current` has provably replaced, the latest first. The
 * caller must already have authenticated `current` through a connection.
 */
export async function provenFormerKeys(current: string, formerKeys: FormerKeys): Promise<string[]> {
  const proven: string[] = [];
  for (const { peerId, signature } of formerKeys) {
    const key = peerIdToKey(peerId);
    const signed = bytesToSign(peerId, proven.at(-1) ?? current);
    if (key === undefined || !(await publicKeyFromRaw(key).verify(signed, Buffer.from(signature, 'hex')))) break;
    proven.push(peerId);
  }
  return proven;
}
