/** Names, sizes and URLs of images. n3xctl reads this without loading a schema. */

/**
 * The name of the protocol that an HTTP connection is upgraded to for an upload. The file is sent in pieces, each after
 * its length in 4 bytes (big endian). The length 0 ends the file.
 */
export const UPLOAD_UPGRADE = 'n3x-image';

/** Whether a spec names an entry of the catalogue, and not an image of its project. */
export function isCatalogueRef(ref: string): boolean {
  return ref.includes('/');
}

/** The name within a project for what a spec names: `ubuntu/24.04` becomes `ubuntu-24-04`. */
export function localImageName(ref: string): string {
  return isCatalogueRef(ref) ? ref.replace(/[/.]/g, '-') : ref;
}

/**
 * The size of an image in a pool, and of the smallest volume that can be its clone. It is rounded up to 4 MiB, LVM's
 * usual extent, so that it is the same in every pool.
 */
export function storedMib(bytes: number): number {
  return 4 * Math.ceil(bytes / (4 * 1_048_576));
}

/** A URL without its user and password. */
export function withoutLogin(url: string): string {
  return url.replace(/^(https?:\/\/)[^/?]*@/, '$1');
}

/** A URL that anybody may see. A query often contains a signature. */
export function shownUrl(url: string): string {
  return withoutLogin(url).replace(/\?.*/, '?...');
}
