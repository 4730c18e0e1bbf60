/** Keeps the passwords and signatures in URLs out of messages. */

const SCHEME = /^\s*(?:[a-z][a-z0-9+.-]{0,15}:){1,2}\/\//i;

/**
 * Removes the login and the query from a URL. The URL may be malformed, so everything before its last `@` counts as the
 * login.
 */
export function withoutSecrets(text: string): string {
  const scheme = SCHEME.exec(text)?.[0] ?? '';
  const at = text.lastIndexOf('@');
  const login = text.slice(0, at + 1);
  // A text without a scheme may still be a mistyped URL. Keep it only if it has neither `USER:PASSWORD@` nor
  // `/PATH?KEY=VALUE`.
  if (scheme === '' && !login.includes(':') && !/^[^/?]*\/[^?]*\?.*=/s.test(text)) return text;
  // With a `?` before the last `@`, the login and the query cannot be told apart, so hide everything.
  if (login.includes('?')) return `${scheme}...`;
  const rest = at < 0 ? text : `${scheme}...${text.slice(at)}`;
  return rest.replace(/\?.*/s, '?...');
}

/** Whether a URL has a password before its host. */
export function hasPassword(url: string): boolean {
  return /^[^/]*\/\/[^/:@]*:[^/@]+@/.test(url);
}
