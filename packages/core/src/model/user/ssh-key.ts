/** Parses ssh public keys as in `authorized_keys` (sshd(8)): a type, the key and a comment. */
const TYPES =
  'ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp(?:256|384|521)|sk-(?:ssh-ed25519|ecdsa-sha2-nistp256)@openssh\\.com';
/** A public key on one line, without options. */
export const SSH_KEY = new RegExp(`^(${TYPES}) ([A-Za-z0-9+/]{32,}={0,2})(?: ([^\\p{Cc}]*))?$`, 'u');

/** Maximum number of keys that may log in to one guest. */
export const SSH_KEYS_MAX = 32;
/**
 * Maximum number of removed keys that a VM's record remembers. For older ones, n3x relies on the record in the guest.
 */
export const REMOVED_KEYS_MAX = 2 * SSH_KEYS_MAX;

/** A key without its comment, for comparing keys. Undefined for invalid input. */
export function sshKeyIdentity(key: string): string | undefined {
  const [, type, blob] = SSH_KEY.exec(key) ?? [];
  return type === undefined ? undefined : `${type} ${blob}`;
}

/**
 * Normalises a line to the form in specs: no tabs, and one space after the type. Undefined if it is not a key, or has
 * options.
 */
export function parseSshKey(line: string): string | undefined {
  const key = line
    .trim()
    .replaceAll('\t', ' ')
    .replace(/^(\S+) +/, '$1 ');
  return SSH_KEY.test(key) ? key : undefined;
}

/** Whether a key begins anywhere in a text. */
export function containsSshKey(text: string): boolean {
  return new RegExp(`(?:${TYPES})[ \\t]+[A-Za-z0-9+/]{32}`).test(text);
}

/** The keys in a text, one per line, without duplicates. Other lines are ignored. */
export function sshKeysIn(text: string): string[] {
  const keys = new Map<string | undefined, string>();
  for (const key of text.split('\n').flatMap((line) => parseSshKey(line) ?? [])) {
    if (!keys.has(sshKeyIdentity(key))) keys.set(sshKeyIdentity(key), key);
  }
  return [...keys.values()];
}

/** Describes keys by their comments, or by their number if any key lacks a comment. */
export function keysText(keys: readonly string[]): string {
  const names = keys.flatMap((key) => key.split(' ').slice(2).join(' ') || []);
  const named = [...new Set(names)].join(', ');
  return names.length === keys.length ? named : `${keys.length} ${keys.length === 1 ? 'key' : 'keys'}`;
}
