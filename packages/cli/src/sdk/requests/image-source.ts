/** Derives the name of a new image, and checks its URL and digest. */

import { normaliseDigest, normaliseUrl } from '@n3x/core/model/spellings';
import { UsageError } from '../errors/usage-error.ts';

/**
 * Matches an entry of the catalogue of known images, such as `debian/13`. A version has no letters, so a mistyped path
 * is reported as a path.
 */
export const CATALOGUE_ENTRY = /^[a-z][a-z0-9-]{0,15}\/\d[\d.]{0,11}$/;
/** The system for each word of `--arch`. */
export const IMAGE_SYSTEMS = {
  x86_64: 'x86_64-linux',
  amd64: 'x86_64-linux',
  aarch64: 'aarch64-linux',
  arm64: 'aarch64-linux',
} as const;

/** The maximum length of a derived image name. This many characters still fit beside the longest project name. */
const NAME_MAX = 31;

/** Derives an image name from a file name: `Win11_24H2.iso` becomes `win11-24h2-iso`. */
export function nameOfFile(file: string): string {
  const words = file.toLowerCase().match(/[a-z0-9]+/g) ?? [];
  return words
    .join('-')
    .replace(/^(?![a-z])/, 'image-')
    .slice(0, NAME_MAX)
    .replace(/-$/, '');
}

/**
 * Checks the URL of an image, and returns it as a browser would request it. Errors never quote it, because it may
 * contain a password. Throws `UsageError`.
 */
export function urlOf(text: string): string {
  const url = normaliseUrl(text);
  if (URL.canParse(url) && /^https?:\/\/[^#]+$/.test(url)) return url;
  throw new UsageError(
    'the URL of an image must be like https://HOST/PATH, or begin with http://',
    text.includes('@') ? 'in a password, write %23 for #, %2F for / and %3F for ?' : undefined,
  );
}

/** Reads `--sha256`. Throws `UsageError`. */
export function parseDigest(digest: string | undefined): string | undefined {
  const sha256 = digest && normaliseDigest(digest);
  if (sha256 !== undefined && !/^[0-9a-f]{64}$/.test(sha256)) {
    throw new UsageError('--sha256 takes 64 digits from 0-9 and a-f, as sha256sum prints them');
  }
  return sha256;
}
