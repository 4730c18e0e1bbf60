/** Normalises user input into the form that is stored. Each function returns input that it cannot parse unchanged. */

/** Normalises a URL as a browser would before requesting it. */
export function normaliseUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  // A fragment with an `@` is the rest of a password that contains `#`. The parser has then found the wrong host, so
  // leave the input as it is.
  if (url === undefined || url.hash.includes('@')) return text;
  url.hash = '';
  return url.href.replaceAll('\\', '%5C');
}

/** A SHA-256 in lower case, without the name of the algorithm. */
export function normaliseDigest(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/^sha256:/, '');
}

/** A path without doubled slashes, and without one at its end. */
export function normaliseFolder(text: string): string {
  return text.replace(/\/+/g, '/').replace(/(?<=.)\/$/, '');
}

/** A time of the day with two digits for its hour. */
export function normaliseTime(text: string): string {
  return text.trim().replace(/^\d:/, '0$&');
}
