/**
 * The files of a saved VM. A backup has them in a restic snapshot, and an export has them in a tar file (POSIX ustar).
 * Their names sort in the order in which they are needed:
 *
 *     vm.json                     the spec
 *     volumes/NN/OFFSET-SHA256    a piece of the volume at position NN; what no piece covers is zeros
 *     whole.json                  the checksum of vm.json, and the list of all pieces
 */

/** Media type of an export. */
export const ARCHIVE_MEDIA_TYPE = 'application/x-tar';
/** Protocol name of the `Upgrade` that carries an import. */
export const IMPORT_UPGRADE = 'n3x-import';
/** Names of the first and the last file. */
export const MANIFEST_FILE = 'vm.json';
export const INDEX_FILE = 'whole.json';
/** Largest `vm.json`, in bytes. */
export const MANIFEST_BYTES_MAX = 4 * 1_048_576;
