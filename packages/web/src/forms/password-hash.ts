/**
 * Hashes a password for /etc/shadow with SHA-512 crypt (`$6$` in crypt(5)), so that the password never leaves the
 * browser.
 */

const DIGITS = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
/** The default number of rounds of SHA-512 crypt. */
const ROUNDS = 5000;

type Bytes = readonly number[];

async function digest(...parts: readonly Bytes[]): Promise<number[]> {
  return [...new Uint8Array(await crypto.subtle.digest('SHA-512', new Uint8Array(([] as number[]).concat(...parts))))];
}

/** Repeats or truncates `bytes` to the given length. */
const stretched = (bytes: Bytes, length: number): Bytes =>
  Array.from({ length }, (_, at) => bytes[at % bytes.length] ?? 0);

/**
 * Encodes the digest in crypt's base64. The format takes the bytes in threes that lie 21 apart, and writes the lowest
 * bits first.
 */
function encoded(sum: Bytes): string {
  const digits = (value: number, length: number) => Array.from({ length }, (_, at) => DIGITS[(value >> (6 * at)) & 63]);
  const groups = Array.from({ length: 21 }, (_, group) =>
    [0, 1, 2].reduce((value, at) => (value << 8) | (sum[group + 21 * ((group + at) % 3)] ?? 0), 0),
  );
  return [...groups.flatMap((value) => digits(value, 4)), ...digits(sum[63] ?? 0, 2)].join('');
}

/** A random salt. */
export const newSalt = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => DIGITS[byte & 63]).join('');

/**
 * The hash of a password that is not empty. The steps follow Ulrich Drepper's "Unix crypt using SHA-256 and SHA-512".
 */
export async function hashPassword(password: string, saltText: string): Promise<string> {
  const [key = [], salt = []] = [password, saltText].map((text) => [...new TextEncoder().encode(text)]);
  const alternateSum = await digest(key, salt, key);
  const byLength = [...key.length.toString(2)].reverse().map((bit) => (bit === '1' ? alternateSum : key));
  let sum = await digest(key, salt, stretched(alternateSum, key.length), ...byLength);
  const keySequence = stretched(await digest(stretched(key, key.length ** 2)), key.length);
  const saltSequence = stretched(await digest(stretched(salt, salt.length * (16 + (sum[0] ?? 0)))), salt.length);
  for (let round = 0; round < ROUNDS; round++) {
    sum = await digest(
      round % 2 ? keySequence : sum,
      round % 3 ? saltSequence : [],
      round % 7 ? keySequence : [],
      round % 2 ? sum : keySequence,
    );
  }
  return `$6$${saltText}$${encoded(sum)}`;
}
