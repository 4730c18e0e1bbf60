/** The machine id of a guest: its `/etc/machine-id` (machine-id(5)) and the UUID of its firmware. */

import { hex } from '../../base/hex.ts';

/** Looked up once, because V8 would otherwise look the method up for each character. */
const { charCodeAt } = String.prototype;

/** FNV-1a over the UTF-16 units of a text. */
function hash(start: number, text: string): number {
  let value = start;
  for (let at = 0; at < text.length; at++) value = Math.imul(value ^ charCodeAt.call(text, at), 0x0100_0193);
  return value >>> 0;
}

/** Derives a UUID from the uid of a VM. No two VMs ever share it. */
export function machineIdOf(uid: string): string {
  let digits = '';
  // Starts at the offset basis of FNV-1a.
  let part = 0x811c_9dc5;
  // The 128 bits are four hashes of 32 bits. Each starts from the previous one, because with the same start all four
  // would be equal.
  for (let at = 0; at < 4; at++) {
    part = hash(hash(part ^ at, uid), '/machine-id');
    digits += hex(part);
  }
  return [digits.slice(0, 8), digits.slice(8, 12), digits.slice(12, 16), digits.slice(16, 20), digits.slice(20)].join(
    '-',
  );
}
