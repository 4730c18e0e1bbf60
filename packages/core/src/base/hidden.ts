/** What stands in an answer for a value that its reader may not see. */

/** The placeholder. */
export const HIDDEN = '(hidden)';

/** Why a request must not carry the placeholder. */
export const HIDDEN_TEXT = `${HIDDEN} stands for a value that its reader was not allowed to see: write the real one, or export again with a key that may update the VM`;

/** The login of a URL. A user name without a password is a token only with HTTP: ssh has `git@`. */
const LOGIN = /(?<=:\/\/)[^\s/:@]{0,256}:[^\s/]{1,1024}(?=@)|(?<=https?:\/\/)[^\s/:@]{1,1024}(?=@)/g;
/** A login that a length limit has cut off before its `@`. A port is none. */
const CUT_LOGIN = /(?<=:\/\/)[\w.%-]{1,256}:(?!\d*\.\.\.)[^\s/@]{1,1024}(?=\.\.\.)/g;
const TOKEN = /(?<=[?&][\w-]{0,32}(?:token|secret|pass|sig|auth|api[_-]?key)[\w-]{0,32}=)[^\s&#"'`]+/gi;

/** A text without the logins and tokens of its URLs. Unlike `withoutSecrets`, it keeps the branch and the commit. */
export function hideLogins(text: string): string {
  if (!text.includes('://') && !text.includes('?')) return text;
  return text.replace(LOGIN, HIDDEN).replace(CUT_LOGIN, HIDDEN).replace(TOKEN, HIDDEN);
}

/** Whether {@link hideLogins} has changed a URL. */
export function hasHiddenLogin(text: string): boolean {
  return text.includes(`://${HIDDEN}@`) || text.includes(`=${HIDDEN}`);
}

/** A URL with the login of `other`, if its own is hidden and both name the same server. */
export function withLoginOf(other: string, url: string): string {
  const start = /^[^/]*\/\/[^/]*@[^/]*/.exec(other)?.[0];
  const hidden = start && hideLogins(start);
  return start && hidden && url.startsWith(`${hidden}/`) ? start + url.slice(hidden.length) : url;
}

/** A value with its hidden parts taken from the same places of `known`, as far as that can have been their content. */
export function withKnownValues<T>(value: T, known: unknown): T {
  if (typeof value === 'string')
    return (typeof known === 'string' && (value === HIDDEN || value === hideLogins(known)) ? known : value) as T;
  if (typeof value !== 'object' || value === null || typeof known !== 'object' || known === null) return value;
  if (Array.isArray(value)) return value.map((item, at) => withKnownValues(item, Reflect.get(known, at))) as T;
  const entries = Object.entries(value).map(([key, part]) => [key, withKnownValues(part, Reflect.get(known, key))]);
  return Object.fromEntries(entries);
}
