/** The disk that carries secrets into a guest: a bare tar archive (POSIX ustar), which needs no mkfs. */
import { buffer } from 'node:stream/consumers';
import { SECRETS_MARK } from '@n3x/core/guest/secrets';
import { writeTar } from '@n3x/serve/tar';

/** The disk's size is a multiple of this, which is a multiple of tar's record size and of a memory page. */
const DISK_ALIGNMENT = 20_480;
/** GNU tar would warn about a modification time of 0. */
const MODIFIED_AT_MS = 1000;

/** The disk with these values, by the names of their files. Only root can read them. */
export async function secretsDisk(files: ReadonlyMap<string, Uint8Array>): Promise<Buffer> {
  const archive = await buffer(writeTar([[SECRETS_MARK, Buffer.alloc(0)], ...files], MODIFIED_AT_MS, 0o400));
  return Buffer.concat([archive], Math.ceil(archive.length / DISK_ALIGNMENT) * DISK_ALIGNMENT);
}
