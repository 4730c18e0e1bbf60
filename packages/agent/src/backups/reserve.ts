/**
 * Manages the reserve, a file that holds back some space in a repository. restic must write a lock and an index before
 * it deletes anything, so a completely full disk could never be pruned. REST and S3 have no place for such a file.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { mkdir, stat, writeFile } from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';
import type { Restic } from './restic.ts';

const NAME = 'n3x-reserve';
const BYTES = 8 * 1_048_576;

/**
 * Returns the path of a local file with the reserve's content, and creates it if needed. The content is random, because
 * a file system may compress.
 */
async function sourceIn(directory: string): Promise<string> {
  const path = join(directory, NAME);
  if ((await unlessMissing(stat(path)))?.size === BYTES) return path;
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFile(path, randomBytes(BYTES), { mode: 0o644 });
  return path;
}

/** Writes the reserve, or as much of it as fits. The repository must exist. Rejects only with the signal's reason. */
export async function keepReserve(restic: Restic): Promise<void> {
  await restic.unlessFailed('backup.reserveFailed', async ({ disk }) => {
    if (disk === undefined || (await disk.bytesOf(NAME)) === BYTES) return;
    await disk.put(await sourceIn(restic.host.directory), NAME);
  });
}

/** Deletes the reserve, so that restic can use its space. */
export async function releaseReserve(restic: Restic): Promise<void> {
  const files = await restic.files();
  if (files.disk !== undefined) await files.remove([NAME]);
}
