/**
 * Anonymises support bundles and reports. It replaces each name or address by a stand-in such as `vm-3`, which is the
 * same in all files.
 */
import { isIP } from 'node:net';
import { isRecord } from '../sdk/client/answers.ts';

/** Names that are not replaced, because they reveal nothing about their owner. */
const COMMON_NAMES: ReadonlySet<string> = new Set([
  'default',
  'n3x',
  'root',
  'localhost',
  'socket',
  'zone',
  'true',
  'false',
]);
/** Maps a JSON field to the kind of name that it holds. The kind becomes the prefix of the stand-in. */
const KIND_BY_FIELD: ReadonlyMap<string, string> = new Map(
  Object.entries({
    name: 'name',
    vm: 'vm',
    host: 'host',
    hostName: 'host',
    project: 'project',
    principal: 'user',
    user: 'user',
    zone: 'label',
    attribute: 'name',
    mountPoint: 'path',
    names: 'host',
    hosts: 'host',
  }),
);
/** Matches the JSON fields whose keys and values are both anonymised, as labels. */
const LABEL_FIELDS = /^(?:labels|ownLabels|requireLabels|groups)$/;
/** Values that are recognised by a pattern, wherever they occur. */
const PATTERNS: readonly (readonly [kind: string, form: RegExp])[] = [
  ['url', /\b(?:[a-z+]{2,16}:\/\/|(?:github|gitlab|sourcehut|path):)[^\s"'\\#]+/g],
  ['path', /\/home\/[\w.-]+/g],
  ['host', /(?<=\/dns[46]?\/)[\w.-]+/g],
  ['peer', /\b12D3KooW\w+/g],
  ['mac', /(?<![\w:])(?:[0-9a-f]{2}:){5}[0-9a-f]{2}(?![\w:])/gi],
];
/** Matches what may be an IPv4 or IPv6 address. `isIP` then confirms each match. */
const ADDRESS = /\b\d{1,3}(?:\.\d{1,3}){3}\b|(?<![\w:])[0-9a-f]{0,4}(?:::?[0-9a-f]{1,4}){1,7}(?:::)?|\b[0-9a-f]{4}::/gi;

/** The stand-ins of one bundle or report. */
export class StandIns {
  readonly #standInByName = new Map<string, string>();
  readonly #countByKind = new Map<string, number>();
  /** The maximum number of pieces in a known name. A piece is a word or one character between words. */
  #piecesMax = 1;

  /**
   * Returns the stand-in for a name, and creates it on first use. Common names and plain numbers are returned
   * unchanged.
   */
  add(kind: string, name: string): string {
    const known = COMMON_NAMES.has(name) || /^\d*$/.test(name) ? name : this.#standInByName.get(name);
    if (known !== undefined) return known;
    const count = (this.#countByKind.get(kind) ?? 0) + 1;
    this.#countByKind.set(kind, count);
    this.#standInByName.set(name, `${kind}-${count}`);
    if (kind !== 'url') this.#piecesMax = Math.min(32, Math.max(this.#piecesMax, pieces(name).length));
    // Metrics name a VM without its project.
    if (kind === 'vm') for (const part of name.split('.')) this.add('name', part);
    return `${kind}-${count}`;
  }

  /** Learns the names in a JSON value, or in the fields of a log. */
  learn(value: unknown, field = ''): void {
    if (Array.isArray(value)) for (const item of value) this.learn(item, field);
    else if (typeof value === 'string') this.#learnText(value, field);
    else if (isRecord(value) && LABEL_FIELDS.test(field))
      for (const text of Object.entries(value).flat()) this.add('label', String(text));
    else if (isRecord(value)) for (const [key, item] of Object.entries(value)) this.learn(item, key);
  }

  /**
   * Learns a string itself if its field holds names. Also learns the names inside it, as in `vm=web`, URLs and flake
   * paths.
   */
  #learnText(text: string, field: string): void {
    const kind = KIND_BY_FIELD.get(field);
    if (kind !== undefined) this.add(kind, text);
    for (const [, key = '', name = ''] of text.matchAll(
      /\b(vm|host|name|principal|user|project)(?:":"|="?)([\w.:@-]+)/g,
    ))
      this.add(KIND_BY_FIELD.get(key) ?? '', name);
    for (const [, host = ''] of text.matchAll(/:\/\/(?:[^\s/]{0,64}@)?([a-z][\w-]*\.[\w.-]+)/gi))
      this.add('host', host);
    for (const [, path = ''] of text.matchAll(/\b(?:path:|file:\/\/)(\/[\w./-]+)/g)) this.add('path', path);
  }

  /** Returns the text with stand-ins in place of its names and addresses. */
  text(text: string): string {
    // Enclose each inserted stand-in in NUL characters, so that it is not replaced again.
    let marked = text.replaceAll('\0', '');
    for (const [kind, form] of PATTERNS) marked = marked.replaceAll(form, (found) => `\0${this.add(kind, found)}\0`);
    // Loopback and wildcard addresses reveal nothing, and are kept.
    marked = marked.replaceAll(ADDRESS, (found) =>
      isIP(found) === 0 || /^(?:127\.|0\.0\.0\.0|::1$)/.test(found) ? found : `\0${this.add('ip', found)}\0`,
    );
    return marked
      .split('\0')
      .map((part, at) => (at % 2 === 0 ? this.#replaceNames(part) : part))
      .join('');
  }

  /** Replaces the known names in a text. The longest match wins. */
  #replaceNames(text: string): string {
    const all = pieces(text);
    let result = '';
    for (let at = 0; at < all.length;) {
      let name = '';
      let best = all[at];
      let next = at + 1;
      for (
        let end = at;
        end < Math.min(all.length, at + this.#piecesMax) && all[end] !== ' ' && all[end] !== '"';
        end++
      ) {
        name += all[end];
        const standIn = this.#standInByName.get(name);
        if (standIn !== undefined) {
          best = standIn;
          next = end + 1;
        }
      }
      result += best;
      at = next;
    }
    return result;
  }

  /** Returns a JSON value with stand-ins in its strings. Field names are kept, except for the keys of labels. */
  value(value: unknown, field = ''): unknown {
    if (typeof value === 'string') return this.#standInByName.get(value) ?? this.text(value);
    if (Array.isArray(value)) return value.map((item) => this.value(item, field));
    if (!isRecord(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [
        LABEL_FIELDS.test(field) ? this.text(key) : key,
        this.value(item, key),
      ]),
    );
  }
}

/**
 * Splits text into words and the single characters between them. An escaped newline is one piece, so that its letter
 * does not join the next word.
 */
function pieces(text: string): string[] {
  return text.match(/\\n|\w+|\W/g) ?? [];
}
