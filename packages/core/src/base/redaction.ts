/**
 * Removes secrets from strings. Registered secrets are found by value, even when encoded or truncated. Other secrets
 * are found by patterns. A form of a secret is one way to write it, such as plain, hex or base64.
 */

/** The text that replaces a secret. */
export const REMOVED = '[removed]';

/** Minimum length of a secret. Shorter ones would match everywhere. */
const MIN_LENGTH = 4;
/** A prefix of this length counts as the whole secret, because messages truncate long values. */
const PREFIX_LENGTH = 16;
/**
 * Maximum number of characters stored of each form. After a match of this length, the rest of the line is removed too.
 */
const MAX_FORM_LENGTH = 384;

/** Patterns that match secrets. The first capture group is kept, and the rest of the match is removed. */
const SECRET_PATTERNS: readonly RegExp[] = [
  /()-----BEGIN [A-Z0-9 ]{0,32}PRIVATE KEY-----(?:[A-Za-z0-9+/=\s]|\\n)*/g,
  /()(?:n3xk_[0-9a-f_]{16,}|n3xl?\d\.[\w-]{16,}|AGE-SECRET-KEY-[0-9A-Z-]+|(?:gh[pousr]_|github_pat_|glpat-)[\w-]{16,})/g,
  /(:\/\/)(?!git@)[^\s/"']{1,1024}(?=@)/g,
  // A URL that was cut off before its `@`.
  /(:\/\/)[\w.%-]{1,256}(?::[^\s/"'@]{0,1024})?(?=\.\.\.|…)/g,
  /([?&](?!(?:ref|rev|dir|narHash|lastModified|revCount|shallow|submodules)=)[\w-]{1,64}=)[^\s&#"'\\]+/g,
  /(\b(?:Bearer|Basic) )[\w+/=.~-]{8,}/g,
  /((?:password|passwd|secret|token|api[_-]?key)s? ?= ?\\?["']?)[^\s"'\\]+/gi,
  // Nix quotes the source around an error, and n3xd quotes wrong values in its configuration.
  /((?:^|\\n) +\d+\| ).+/gm,
  /(\.toml:\d+:\d+: ).+/g,
  // Long base64 strings. The cluster has only hashes of keys and tokens, so their encodings can be recognised only by
  // their length.
  /()[A-Za-z0-9+/]{72,}/g,
  /^()[A-Za-z0-9+/]{60,}={0,2}$/gm,
];

/**
 * Returns the hex and base64 encodings of these bytes. Base64 has three variants, depending on the alignment within a
 * longer string.
 */
function encodings(bytes: Uint8Array): string[] {
  const binary = String.fromCharCode(...bytes.subarray(0, MAX_FORM_LENGTH));
  const hex = Array.from(bytes.subarray(0, MAX_FORM_LENGTH), (byte) => byte.toString(16).padStart(2, '0')).join('');
  const shifted = [0, 1, 2].map((skip) => btoa(binary.slice(skip)).replace(/.=+$/, ''));
  const base64 = [btoa(binary), ...shifted].flatMap((text) => [text, text.replaceAll('+', '-').replaceAll('/', '_')]);
  return [hex, hex.toUpperCase(), ...base64].filter((text) => text.length >= 8);
}

/** Hashes the first few characters at `at` to an index into the table of possible starts. */
function startHash(text: string, at: number): number {
  let hash = 0;
  for (let i = 0; i < MIN_LENGTH; i++) hash = hash * 61 + text.charCodeAt(at + i);
  return hash & 0x3ffff;
}

/** A set of secrets that can be removed from strings. A search takes about the same time for any number of secrets. */
export class Redactor {
  /** All forms of all secrets, keyed by their prefix. */
  readonly #forms = new Map<string, Set<string>>();
  /** A hash table that flags the first characters of every form, so that a search skips most positions quickly. */
  readonly #starts = new Uint8Array(0x40000);
  readonly #publicNames: ReadonlySet<string>;

  /**
   * `names` are known to be harmless. They are not redacted merely because a text given to {@link addPrivate} contains
   * them.
   */
  constructor(names: Iterable<string> = []) {
    this.#publicNames = new Set(names);
  }

  #addForm(whole: string): void {
    const form = whole.slice(0, MAX_FORM_LENGTH);
    if (form.length < MIN_LENGTH) return;
    this.#starts[startHash(form, 0)] = 1;
    const beginning = form.slice(0, PREFIX_LENGTH);
    this.#forms.set(beginning, (this.#forms.get(beginning) ?? new Set<string>()).add(form));
  }

  /** Registers a text in all its forms: plain, JSON-escaped, URL-encoded, hex and base64. */
  #addEncoded(text: string): void {
    const forms = [text, JSON.stringify(text).slice(1, -1), encodeURIComponent(text.toWellFormed())];
    for (const form of [...forms, ...encodings(new TextEncoder().encode(text))]) this.#addForm(form);
  }

  /** Adds a secret, with its lines and the values in it. */
  addSecret(secret: string | Uint8Array): void {
    if (typeof secret !== 'string') for (const form of encodings(secret)) this.#addForm(form);
    const text = (typeof secret === 'string' ? secret : new TextDecoder().decode(secret)).trim();
    this.#addEncoded(text);
    this.addPrivate(text);
  }

  /**
   * Registers user content that may contain secrets: its lines, its quoted and assigned values, and its long words with
   * digits.
   */
  addPrivate(text: string): void {
    const lines = text.split('\n').map((line) => line.trim());
    // Values in double quotes, in single quotes, or after `=` or `:`.
    const values = [...text.matchAll(/"([^"\n]*)"|'([^'\n]*)'|(?:=|: ?)([^\s"'=/][^\s"']*)/g)].map(
      ([, a, b, c]) => a ?? b ?? c ?? '',
    );
    // Nix system names such as `x86_64-linux` have digits too, but are no secrets.
    const words = (text.match(/[\w+-]{8,}/g) ?? []).filter((word) => /\d/.test(word) && !word.endsWith('-linux'));
    for (const piece of new Set([...lines, ...values, ...words])) {
      // A piece of only lower-case letters is likely an ordinary word, so it must be longer to count.
      if (piece.length >= (/^[a-z]*$/.test(piece) ? 12 : 8) && !this.#publicNames.has(piece)) this.#addEncoded(piece);
    }
    this.addCredentials(text);
  }

  /** Adds the credentials of the URLs in a text. */
  addCredentials(text: string): void {
    // Matches the password in `://USER:PASSWORD@`, or a long token in `://TOKEN@`.
    const passwords = text.matchAll(/:\/\/(?:[^\s/:@]{0,256}:([^\s/]{1,1024})|([^\s/:@]{12,1024}))@/g);
    const parameters = text.matchAll(/[?&][\w-]{0,32}(?:token|key|secret|pass|sig|auth)[\w-]{0,32}=([^\s&#"']+)/gi);
    for (const [, a, b] of [...passwords, ...parameters]) {
      const value = a ?? b ?? '';
      this.#addEncoded(value);
      // Also register the value with its percent escapes decoded.
      this.#addEncoded(
        value.replaceAll(/%([2-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
      );
    }
  }

  /** The end of the longest secret that starts at `at`; 0 if none does. */
  #endOf(text: string, at: number): number {
    for (let length = PREFIX_LENGTH; length >= MIN_LENGTH; length--) {
      let longest = 0;
      for (const form of this.#forms.get(text.slice(at, at + length)) ?? []) {
        let matched = 0;
        while (matched < form.length && form[matched] === text[at + matched]) matched++;
        longest = Math.max(longest, matched);
      }
      // Only the beginning of such a long secret is stored, so assume that it extends to the end of the line.
      if (longest === MAX_FORM_LENGTH)
        return text.indexOf('\n', at + MAX_FORM_LENGTH) < 0 ? text.length : text.indexOf('\n', at + MAX_FORM_LENGTH);
      if (longest > 0) return at + longest;
    }
    return 0;
  }

  /** Returns the ranges of `text` that contain registered secrets. Overlapping ranges are merged. */
  places(text: string): { start: number; end: number }[] {
    const found: { start: number; end: number }[] = [];
    for (let start = 0; start + MIN_LENGTH <= text.length; start++) {
      const end = this.#starts[startHash(text, start)] === 1 ? this.#endOf(text, start) : 0;
      if (end === 0) continue;
      const last = found.at(-1);
      if (last !== undefined && start <= last.end) last.end = Math.max(last.end, end);
      else found.push({ start, end });
      // Skip most of a long match, instead of searching at each of its positions.
      if (end - start >= MAX_FORM_LENGTH) start = end - PREFIX_LENGTH;
    }
    return found;
  }

  /** The text without secrets. */
  clean(text: string): string {
    // Search the original for both registered secrets and patterns, because removing one match could hide another.
    const ranges = this.places(text);
    for (const pattern of SECRET_PATTERNS) {
      for (const { 0: all, 1: kept = '', index } of text.matchAll(pattern))
        ranges.push({ start: index + kept.length, end: index + all.length });
    }
    let result = '';
    let at = 0;
    for (const { start, end } of ranges.sort((a, b) => a.start - b.start)) {
      if (start >= at) result += text.slice(at, start) + REMOVED;
      at = Math.max(at, end);
    }
    return result + text.slice(at);
  }
}
