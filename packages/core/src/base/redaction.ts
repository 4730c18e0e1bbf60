/** Removes secrets from texts: known ones by value, also when encoded or cut off, and others by their form. */

/** The text that replaces a secret. */
export const REMOVED = '[removed]';

/** Shorter secrets would match everywhere. */
const SHORTEST = 4;
/** A beginning of this length counts as the secret, because messages cut long values off. */
const BEGINNING = 16;
/** Characters kept of each form. After such a match, the rest of the line is removed too. */
const KEPT = 384;

/** Forms of secrets. The first group stays. */
const FORMS: readonly RegExp[] = [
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
  // The cluster has only hashes of keys and tokens, so their encodings are known only by their length.
  /()[A-Za-z0-9+/]{72,}/g,
  /^()[A-Za-z0-9+/]{60,}={0,2}$/gm,
];

/** The ways in which programs write these bytes. Base64 has three, by the position within a longer text. */
function encodings(bytes: Uint8Array): string[] {
  const binary = String.fromCharCode(...bytes.subarray(0, KEPT));
  const hex = Array.from(bytes.subarray(0, KEPT), (byte) => byte.toString(16).padStart(2, '0')).join('');
  const inner = [0, 1, 2].map((skip) => btoa(binary.slice(skip)).replace(/.=+$/, ''));
  const base64 = [btoa(binary), ...inner].flatMap((text) => [text, text.replaceAll('+', '-').replaceAll('/', '_')]);
  return [hex, hex.toUpperCase(), ...base64].filter((text) => text.length >= 8);
}

function slot(text: string, at: number): number {
  let hash = 0;
  for (let i = 0; i < SHORTEST; i++) hash = hash * 61 + text.charCodeAt(at + i);
  return hash & 0x3ffff;
}

/** A set of secrets. A search takes about the same time for any number of them. */
export class Redactor {
  /** Each form, by its beginning. */
  readonly #forms = new Map<string, Set<string>>();
  /** Marks the first characters of all forms. */
  readonly #starts = new Uint8Array(0x40000);
  readonly #names: ReadonlySet<string>;

  /** `names` stay readable although a private text contains them. */
  constructor(names: Iterable<string> = []) {
    this.#names = new Set(names);
  }

  #add(whole: string): void {
    const form = whole.slice(0, KEPT);
    if (form.length < SHORTEST) return;
    this.#starts[slot(form, 0)] = 1;
    const beginning = form.slice(0, BEGINNING);
    this.#forms.set(beginning, (this.#forms.get(beginning) ?? new Set<string>()).add(form));
  }

  #addEncoded(text: string): void {
    const forms = [text, JSON.stringify(text).slice(1, -1), encodeURIComponent(text.toWellFormed())];
    for (const form of [...forms, ...encodings(new TextEncoder().encode(text))]) this.#add(form);
  }

  /** Adds a secret, with its lines and the values in it. */
  addSecret(secret: string | Uint8Array): void {
    if (typeof secret !== 'string') for (const form of encodings(secret)) this.#add(form);
    const text = (typeof secret === 'string' ? secret : new TextDecoder().decode(secret)).trim();
    this.#addEncoded(text);
    this.addPrivate(text);
  }

  /** Adds a text of a user that may contain secrets: its lines, its quoted and assigned values, and its unusual words. */
  addPrivate(text: string): void {
    const lines = text.split('\n').map((line) => line.trim());
    const values = [...text.matchAll(/"([^"\n]*)"|'([^'\n]*)'|(?:=|: ?)([^\s"'=/][^\s"']*)/g)].map(
      ([, a, b, c]) => a ?? b ?? c ?? '',
    );
    const words = (text.match(/[\w+-]{8,}/g) ?? []).filter((word) => /\d/.test(word) && !word.endsWith('-linux'));
    for (const piece of new Set([...lines, ...values, ...words])) {
      if (piece.length >= (/^[a-z]*$/.test(piece) ? 12 : 8) && !this.#names.has(piece)) this.#addEncoded(piece);
    }
    this.addCredentials(text);
  }

  /** Adds the credentials of the URLs in a text. */
  addCredentials(text: string): void {
    const passwords = text.matchAll(/:\/\/(?:[^\s/:@]{0,256}:([^\s/]{1,1024})|([^\s/:@]{12,1024}))@/g);
    const parameters = text.matchAll(/[?&][\w-]{0,32}(?:token|key|secret|pass|sig|auth)[\w-]{0,32}=([^\s&#"']+)/gi);
    for (const [, a, b] of [...passwords, ...parameters]) {
      const value = a ?? b ?? '';
      this.#addEncoded(value);
      this.#addEncoded(
        value.replaceAll(/%([2-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
      );
    }
  }

  /** The end of the longest secret that starts at `at`; 0 if none does. */
  #endOf(text: string, at: number): number {
    for (let length = BEGINNING; length >= SHORTEST; length--) {
      let longest = 0;
      for (const form of this.#forms.get(text.slice(at, at + length)) ?? []) {
        let same = 0;
        while (same < form.length && form[same] === text[at + same]) same++;
        longest = Math.max(longest, same);
      }
      if (longest === KEPT) return text.indexOf('\n', at + KEPT) < 0 ? text.length : text.indexOf('\n', at + KEPT);
      if (longest > 0) return at + longest;
    }
    return 0;
  }

  /** The places of known secrets. Overlapping ones are joined. */
  places(text: string): { start: number; end: number }[] {
    const found: { start: number; end: number }[] = [];
    for (let start = 0; start + SHORTEST <= text.length; start++) {
      const end = this.#starts[slot(text, start)] === 1 ? this.#endOf(text, start) : 0;
      if (end === 0) continue;
      const last = found.at(-1);
      if (last !== undefined && start <= last.end) last.end = Math.max(last.end, end);
      else found.push({ start, end });
      if (end - start >= KEPT) start = end - BEGINNING;
    }
    return found;
  }

  /** The text without secrets. */
  clean(text: string): string {
    // Both kinds are searched in the original, because removing one could hide the other.
    const places = this.places(text);
    for (const form of FORMS) {
      for (const { 0: all, 1: kept = '', index } of text.matchAll(form))
        places.push({ start: index + kept.length, end: index + all.length });
    }
    let result = '';
    let at = 0;
    for (const { start, end } of places.sort((a, b) => a.start - b.start)) {
      if (start >= at) result += text.slice(at, start) + REMOVED;
      at = Math.max(at, end);
    }
    return result + text.slice(at);
  }
}
