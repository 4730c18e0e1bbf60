/** Files that are replaced whole: after a crash there is the old content or the new. */
import { constants } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { open, rename } from './disk.ts';

/** Flags for temporary files. A link in its place, made by another owner of the directory, must not lead elsewhere. */
export const TEMPORARY = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NOFOLLOW;

/**
 * Writes `content` to `path` by way of a temporary file beside it. Durable when it resolves.
 * Rejects with the error of the file system; `path` then has its old content.
 */
export async function writeFileAtomically(path: string, content: string, mode: number): Promise<void> {
  const directory = dirname(path);
  const temporary = join(directory, `.${basename(path)}.tmp`);
  {
    await using file = await open(temporary, TEMPORARY, mode);
    // An existing temporary file keeps the mode it was made with.
    await file.chmod(mode);
    await file.writeFile(content);
    await file.sync();
  }
  await rename(temporary, path);
  await syncDirectory(directory);
}

/** Makes the names in a directory durable. */
export async function syncDirectory(directory: string): Promise<void> {
  await using handle = await open(directory, 'r');
  await handle.sync();
}
