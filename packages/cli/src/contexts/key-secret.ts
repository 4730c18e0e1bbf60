/** Generates the secrets of API keys. The client creates them, and the cluster stores only their hashes. */
import { createHash, randomBytes } from 'node:crypto';
import { KEY_SECRET_BYTES, keyText } from '@n3x/core/api/key-text';
import { keyIdOf } from '@n3x/core/model/user/user';

/** A secret in hex, and the values derived from it. */
export interface KeySecret {
  readonly secret: string;
  readonly secretHash: string;
  readonly id: string;
  /** The bearer token. */
  readonly text: string;
}

/** The key with this secret, or with a new one. */
export function keySecret(secret = randomBytes(KEY_SECRET_BYTES).toString('hex')): KeySecret {
  const secretHash = createHash('sha256').update(secret, 'hex').digest('hex');
  const id = keyIdOf(secretHash);
  return { secret, secretHash, id, text: keyText({ id, secret }) };
}
