/** The disk that carries secrets into a guest: a bare tar archive (POSIX ustar), which needs no mkfs. */
import { SECRETS_MARK } from '@n3x/core/guest/secrets';

const BLOCK = 512;
/** A multiple of tar's record size and of a memory page. */
const DISK_STEP = 20_480;

function padded(parts: readonly Uint8Array[], step: number): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  return Buffer.concat(parts, Math.ceil(length / step) * step);
}

/** A regular file that only root can read. */
function entry(name: string, content: Uint8Array): Buffer {
  const header = Buffer.alloc(BLOCK);
  const octal = (value: number, at: number, digits: number) =>
    header.write(`${value.toString(8).padStart(digits, '0')}\0`, at);
  header.write(name, 0);
  octal(0o400, 100, 7);
  // Owner and group.
  octal(0, 108, 7);
  octal(0, 116, 7);
  octal(content.length, 124, 11);
  // GNU tar warns about the time 0.
  octal(1, 136, 11);
  // Spaces stand for the checksum while it is computed. The type follows.
  header.write('        0', 148);
  header.write('ustar\x0000', 257);
  octal(
    header.reduce((sum, byte) => sum + byte, 0),
    148,
    6,
  );
  return padded([header, content], BLOCK);
}

/** The disk with these values, by the names of their files. */
export function secretsDisk(files: ReadonlyMap<string, Uint8Array>): Buffer {
  const entries = [...files].map(([name, value]) => entry(name, value));
  return padded([entry(SECRETS_MARK, new Uint8Array()), ...entries, Buffer.alloc(2 * BLOCK)], DISK_STEP);
}
