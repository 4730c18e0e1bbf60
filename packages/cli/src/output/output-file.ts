/** Opens the files that verbs write. */
import { randomBytes } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { reasonOf } from '../sdk/errors/file-error.ts';

/** Opens a file for writing. A new file is accessible only to its owner. Rejects with `N3X_STORAGE`. */
export async function openForWriting(path: string, flags: 'w' | 'wx'): Promise<FileHandle> {
  try {
    return await open(path, flags, 0o600);
  } catch (cause) {
    // With `wx` the path is usually a temporary file, so name only its directory.
    const what = flags === 'w' ? path : `to ${dirname(path)}`;
    throw new N3xError(ERROR_CODES.storage, `cannot write ${what}: ${reasonOf(cause)}`, { cause });
  }
}

/**
 * Creates a hidden temporary file next to `path`, accessible only to its owner. The caller renames it to `path` once it
 * is complete.
 */
export async function openBeside(path: string): Promise<{ readonly file: FileHandle; readonly path: string }> {
  const beside = join(dirname(path), `.${basename(path)}.${randomBytes(4).toString('hex')}`);
  return { file: await openForWriting(beside, 'wx'), path: beside };
}
