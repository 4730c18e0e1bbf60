/** The disk that carries secrets into a guest: a bare tar archive (POSIX ustar), which needs no mkfs. */
import { TAR_BLOCK, tarHeader } from '@n3x/core/base/tar';
import { SECRETS_MARK } from '@n3x/core/guest/secrets';

/** The disk's size is a multiple of this, which is a multiple of tar's record size and of a memory page. */
const DISK_ALIGNMENT = 20_480;

function padded(parts: readonly Uint8Array[], step: number): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  return Buffer.concat(parts, Math.ceil(length / step) * step);
}

/** A regular file that only root can read. */
function tarEntry(name: string, content: Uint8Array): Buffer {
  // Use a modification time above 0, because GNU tar would warn about 0.
  return padded([tarHeader(name, content.length, 1000, { mode: 0o400 }), content], TAR_BLOCK);
}

/** The disk with these values, by the names of their files. */
export function secretsDisk(files: ReadonlyMap<string, Uint8Array>): Buffer {
  const entries = [...files].map(([name, value]) => tarEntry(name, value));
  return padded([tarEntry(SECRETS_MARK, new Uint8Array()), ...entries, Buffer.alloc(2 * TAR_BLOCK)], DISK_ALIGNMENT);
}
