/** CRC-32 (ISO 3309). It finds damage, not forgery. */

const TABLE = (() => {
  const table = new Uint32Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1;
    table[byte] = crc >>> 0;
  }
  return table;
})();

/** The CRC-32 of `bytes`. Pass the result for the preceding bytes as `previousCrc` to continue it. */
export function crc32(bytes: Uint8Array, previousCrc = 0): number {
  let crc = ~previousCrc >>> 0;
  for (let i = 0; i < bytes.length; i++) crc = ((crc >>> 8) ^ (TABLE[(crc ^ (bytes[i] ?? 0)) & 0xff] ?? 0)) >>> 0;
  return ~crc >>> 0;
}
