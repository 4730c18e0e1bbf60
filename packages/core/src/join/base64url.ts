/** Base64url without padding (RFC 4648 section 5). */
import { base64urlnopad } from '@scure/base';

export const toBase64url = base64urlnopad.encode;

/** Decodes text; undefined for invalid characters, an impossible length or leftover bits. */
export function fromBase64url(text: string): Uint8Array | undefined {
  try {
    return base64urlnopad.decode(text);
  } catch {
    return undefined;
  }
}
