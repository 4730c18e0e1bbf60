/** Recognises data that need not be sent or written. */

/** Maximum number of bytes that {@link isZero} takes. */
export const ZEROS_BYTES_MAX = 256 * 1024;

const ZEROS = Buffer.alloc(ZEROS_BYTES_MAX);

/** Whether `bytes` are all zeros. */
export function isZero(bytes: Uint8Array): boolean {
  return ZEROS.compare(bytes, 0, bytes.length, 0, bytes.length) === 0;
}
