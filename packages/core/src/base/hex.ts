/** Formats numbers as hex digits. */

const HEX_OF_BYTE = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/**
 * Formats a 32-bit word as eight hex digits. It uses a table, because `toString(16)` is slow when the highest bit is
 * set.
 */
export function hex(word: number): string {
  return `${HEX_OF_BYTE[word >>> 24]}${HEX_OF_BYTE[(word >>> 16) & 255]}${HEX_OF_BYTE[(word >>> 8) & 255]}${HEX_OF_BYTE[word & 255]}`;
}
