/**
 * Removes the directory of a volume, snapshot, image or mirror, but keeps files that n3x did not make, such as an
 * admin's copy of the image.
 */
import { basename } from 'node:path';
import { isTemporaryOf } from '../../../base/atomic-file.ts';
import { HOST_MARK_FILE } from '../../../base/mark.ts';
import { clearDirectory } from '../../../base/set-aside.ts';
import type { TreeEntry } from '../../../base/tree.ts';

/** The files that n3x makes in these directories. A new file needs a line here. */
const OWN_FILES = [
  /^(?:n3x-host|changes|copy|device|fill|folder|image|layer|mark|mirror|receipt|site|snapshot|stamp|switch|usage|view)\.json$/,
  /^(?:volume\.img|data-map\.json\.gz|index(?:\.\w+)?|shut-out|former-size|write-through|(?:\..+)?\.snapshot\.img)$/,
];

/**
 * Whether n3x has made a file: a listed one, the temporary file of a listed one, or the temporary link to a block
 * device.
 */
function isOwn(path: string, file: TreeEntry): boolean {
  const isListed = (one: string) => OWN_FILES.some((pattern) => pattern.test(one));
  const isNewDeviceLink = path.startsWith('.n3x') && file.stats?.isSymbolicLink() === true;
  return isListed(path) || isTemporaryOf(path, isListed) || isNewDeviceLink;
}

/**
 * Removes a directory in a pool. Deletes n3x's files and the paths in `discard`, and last the file that names the host
 * which created it. Moves any other files aside into `pool`, the pool's directory.
 */
export async function clearInPool(pool: string, directory: string, discard: readonly string[] = []): Promise<void> {
  const owner = /[\w-]+/.exec(basename(directory))?.[0] ?? 'volume';
  await clearDirectory(directory, { owner, keepIn: pool, isOwn, records: [HOST_MARK_FILE], discard });
}
