/** Reads the entries of a tar stream. */
import {
  isTarExtension,
  readTarExtension,
  readTarHeader,
  TAR_BLOCK,
  type TarEntry,
  type TarExtension,
  tarPadding,
} from '@n3x/core/base/tar';
import type { ByteReader } from './byte-reader.ts';

/** Maximum size of an extended header. A larger one counts as an entry of an unknown type. */
const EXTENSION_BYTES_MAX = 1_048_576;

/**
 * Returns the next entry, whose content follows in `reader`. Returns `end` at the end of the archive, and `truncated`
 * or `invalid` for a damaged archive.
 */
export async function nextTarEntry(reader: ByteReader): Promise<TarEntry | 'end' | 'truncated' | 'invalid'> {
  let extension: TarExtension = {};
  for (;;) {
    const block = await reader.take(TAR_BLOCK);
    if (block.length < TAR_BLOCK) return 'truncated';
    if (block.every((byte) => byte === 0)) return 'end';
    const entry = readTarHeader(block);
    if (entry === undefined) return 'invalid';
    if (!isTarExtension(entry) || entry.bytes > EXTENSION_BYTES_MAX)
      return readTarHeader(block, extension) ?? 'invalid';
    extension = { ...extension, ...readTarExtension(entry, await reader.take(entry.bytes)) };
    await reader.skip(tarPadding(entry.bytes));
  }
}
