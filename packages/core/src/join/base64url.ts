/** Base64url without padding (RFC 4648 section 5). */

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export function toBase64url(bytes: Uint8Array): string {
  let text = '';
  let bitCount = 0;
  let bitBuffer = 0;
  for (const byte of bytes) {
    bitBuffer = (bitBuffer << 8) | byte;
    bitCount += 8;
    while (bitCount >= 6) {
      bitCount -= 6;
      text += ALPHABET[(bitBuffer >>> bitCount) & 63];
    }
    bitBuffer &= (1 << bitCount) - 1;
  }
  return bitCount > 0 ? text + ALPHABET[(bitBuffer << (6 - bitCount)) & 63] : text;
}

/** Decodes text; undefined for invalid characters, an impossible length or leftover bits. */
export function fromBase64url(text: string): Uint8Array | undefined {
  if (text.length % 4 === 1) return undefined;
  const bytes = new Uint8Array(Math.floor((text.length * 3) / 4));
  let bitCount = 0;
  let bitBuffer = 0;
  let at = 0;
  for (const char of text) {
    const value = ALPHABET.indexOf(char);
    if (value < 0) return undefined;
    bitBuffer = (bitBuffer << 6) | value;
    bitCount += 6;
    if (bitCount >= 8) {
      bitCount -= 8;
      bytes[at++] = (bitBuffer >>> bitCount) & 0xff;
      bitBuffer &= (1 << bitCount) - 1;
    }
  }
  return bitBuffer === 0 ? bytes : undefined;
}
