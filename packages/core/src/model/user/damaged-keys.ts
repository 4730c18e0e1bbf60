/** Finds ssh keys that have lost a part or their line break. sshd would skip them, and lock their owner out. */

import type { Issue } from '../issues.ts';
import { keysOf, keysWithout } from '../vm/guest-keys.ts';
import type { VmSpec } from '../vm/vm.ts';
import { containsSshKey } from './ssh-key.ts';

const LENGTH_BYTES = 4;

/**
 * Splits a decoded key into its length-prefixed strings (RFC 4251, section 5). Returns undefined if the last string is
 * cut off.
 */
function stringsOf(blob: string): string[] | undefined {
  const strings: string[] = [];
  let at = 0;
  while (at + LENGTH_BYTES <= blob.length) {
    const length = [...blob.slice(at, at + LENGTH_BYTES)].reduce((sum, byte) => sum * 256 + byte.charCodeAt(0), 0);
    const end = at + LENGTH_BYTES + length;
    strings.push(blob.slice(at + LENGTH_BYTES, end));
    at = end;
  }
  return at === blob.length ? strings : undefined;
}

/** Whether an ssh key, in the form `TYPE BASE64`, has all its parts. */
export function isCompleteKey(key: string): boolean {
  const [type = '', text = ''] = key.split(' ');
  const strings = text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text) ? stringsOf(atob(text)) : undefined;
  // After the type, Ed25519 has one value and the others have two. A security key adds its application.
  const expectedStrings = (type.includes('ed25519') ? 2 : 3) + (type.startsWith('sk-') ? 1 : 0);
  return strings?.length === expectedStrings && strings[0] === type;
}

/** Returns an issue for each damaged ssh key in `spec`. Keys that were already in `before` are ignored. */
export function damagedKeys(spec: VmSpec, before: VmSpec | undefined): Issue[] {
  const previousKeys = before === undefined ? [] : keysOf(before);
  const cutOff = keysWithout(keysOf(spec), previousKeys).filter((key) => !isCompleteKey(key));
  // Finds lines with a second key in them. `cat` joins two lines if the first file has no final newline.
  const joined = keysOf(spec).filter(
    (key) => !previousKeys.includes(key) && containsSshKey(key.slice(key.indexOf(' '))),
  );
  const issue = (key: string, problem: string): Issue => ({
    path: '',
    steps: [],
    message: `the ssh key that ends in "${key.slice(-24)}" ${problem}`,
  });
  return [
    ...cutOff.map((key) => issue(key, 'is cut off or damaged: copy the whole line of its .pub file')),
    ...joined.map((key) => issue(key, 'is in one line with another key: give each key its own line')),
  ];
}
