/**
 * The file layout of a saved VM. A backup stores the files in a restic snapshot, and an export stores them in a tar
 * file (POSIX ustar). Their names sort in the order in which they are needed. A piece is a range of a volume's data;
 * ranges without a piece are zeros.
 *
 * Exports, and backups of early releases, have format 1:
 * - `vm.json`: the spec
 * - `volumes/NN/OFFSET-SHA256`: a piece of the volume at position NN
 * - `whole.json`: the checksum of vm.json, and the list of all pieces
 *
 * Later backups have format 2:
 * - `vm.json`: the spec
 * - `volumes/NN/GROUP/GIB/OFFSET`: a piece, in a folder for its GiB, in a folder for 32 of those
 * - `whole/facts.json`: the snapshot that was read
 * - `whole/pieces`: the length and the checksum of each piece
 */

/** Media type of an export. */
export const ARCHIVE_MEDIA_TYPE = 'application/x-tar';
/** Protocol name of the `Upgrade` that carries an import. */
export const IMPORT_UPGRADE = 'n3x-import';
/** Names of the first and the last file in format 1. */
export const MANIFEST_FILE = 'vm.json';
export const INDEX_FILE = 'whole.json';
/** Largest `vm.json`, in bytes. */
export const MANIFEST_BYTES_MAX = 4 * 1_048_576;
