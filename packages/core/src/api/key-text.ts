/**
 * Formats and parses API keys: `n3xk_<id>_<secret><checksum>`, all in hex. The prefix and the checksum let scanners
 * find leaks.
 */
import { crc32 } from '../base/crc32.ts';

/** Number of random bytes in a secret. The cluster stores the SHA-256 of these bytes. */
export const KEY_SECRET_BYTES = 32;

/** The parts of a key, in hex. */
export interface KeyParts {
  readonly id: string;
  readonly secret: string;
}

/** The text that clients send as `authorization: Bearer TEXT`. */
export function keyText({ id, secret }: KeyParts): string {
  const text = `n3xk_${id}_${secret}`;
  const checksum = crc32(Uint8Array.from(text, (one) => one.charCodeAt(0)));
  return text + checksum.toString(16).padStart(8, '0');
}

/** Splits a key into its parts. Returns undefined if the string is not a key, or its checksum is wrong. */
export function parseKey(text: string): KeyParts | undefined {
  const [, id, secret] = /^n3xk_([0-9a-f]{16})_([0-9a-f]{64})[0-9a-f]{8}$/.exec(text) ?? [];
  return id !== undefined && secret !== undefined && keyText({ id, secret }) === text ? { id, secret } : undefined;
}
