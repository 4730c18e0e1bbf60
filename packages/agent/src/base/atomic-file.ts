/** Replaces files atomically, by writing a temporary file and renaming it. */
import { basename, dirname, join } from 'node:path';
import { type FileHandle, open, unlink } from './disk.ts';
import { unlessCode, unlessMissing } from './files.ts';
import { putInPlace, randomSibling, trustedEntry } from './guarded-files.ts';

/** The paths for which a writer in this process owns the fixed name of the temporary file. */
const beingReplaced = new Set<string>();

/**
 * Creates a temporary file next to `path`. Its name is fixed, so that crashes leave only one behind. If that name is
 * taken, or belongs to another writer, a random one is used.
 */
async function createTemporary(
  path: string,
  mode: number,
  ownsFixedName: boolean,
): Promise<{ temporary: string; file: FileHandle }> {
  if (ownsFixedName) {
    const fixedName = join(dirname(path), `.${basename(path)}.tmp`);
    const file = await unlessCode(open(fixedName, 'wx', mode), 'EEXIST');
    if (file !== undefined) return { temporary: fixedName, file };
    // Remove what a crash has left, so that the fixed name is free next time. Leave an entry of another user alone.
    if ((await trustedEntry(fixedName)) !== undefined) await unlessMissing(unlink(fixedName));
  }
  const temporary = randomSibling(path);
  return { temporary, file: await open(temporary, 'wx', mode) };
}

/**
 * Whether `path` may be a temporary file that a crash left while a file was replaced. `isKnown` tests the path of the
 * replaced file. A temporary file with a random name always counts.
 */
export function isTemporaryOf(path: string, isKnown: (path: string) => boolean): boolean {
  const name = /^\.(.+)\.tmp$/.exec(basename(path))?.[1];
  return name !== undefined && (/^[0-9a-f]{16}$/.test(name) || isKnown(join(dirname(path), name)));
}

/** Replaces `path` by a new file, which `fill` writes. Follows no link. Not durable. */
export async function replaceFile(
  path: string,
  mode: number,
  fill: (file: FileHandle) => Promise<void>,
): Promise<void> {
  const ownsFixedName = !beingReplaced.has(path);
  beingReplaced.add(path);
  using _release = ownsFixedName ? { [Symbol.dispose]: () => beingReplaced.delete(path) } : undefined;
  const { temporary, file } = await createTemporary(path, mode, ownsFixedName);
  try {
    try {
      // The umask must not decide who can read it.
      await file.chmod(mode);
      await fill(file);
    } finally {
      await file.close();
    }
    await putInPlace(temporary, path);
  } catch (error) {
    // Ignore a failed clean-up, because the original error explains more.
    await unlink(temporary).catch(() => undefined);
    throw error;
  }
}

/**
 * Writes `content` to `path` by way of a temporary file beside it. Durable when it resolves.
 * Rejects with the error of the file system; `path` then has its old content, unless only the final sync of the
 * directory has failed.
 */
export async function writeFileAtomically(path: string, content: string, mode: number): Promise<void> {
  await replaceFile(path, mode, async (file) => {
    await file.writeFile(content);
    await file.sync();
  });
  await syncDirectory(dirname(path));
}

/** Makes the names in a directory durable. */
export async function syncDirectory(directory: string): Promise<void> {
  await using handle = await open(directory, 'r');
  await handle.sync();
}
