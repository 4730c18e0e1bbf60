/** Turns other spellings of a value into the stored one. Each function returns a text that it cannot read as it is. */

/** The URL as a browser would ask for it. */
export function plainUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  // Such a fragment is the rest of a password with a #, so the host is not the intended one.
  if (url === undefined || url.hash.includes('@')) return text;
  url.hash = '';
  return url.href.replaceAll('\\', '%5C');
}

/** A SHA-256 in lower case, without the name of the algorithm. */
export function plainDigest(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/^sha256:/, '');
}

/** A path without doubled slashes, and without one at its end. */
export function plainFolder(text: string): string {
  return text.replace(/\/+/g, '/').replace(/(?<=.)\/$/, '');
}

/** A time of the day with two digits for its hour. */
export function plainTime(text: string): string {
  return text.trim().replace(/^\d:/, '0$&');
}
