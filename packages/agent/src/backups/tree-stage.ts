/**
 * Writes a file tree to a folder in memory, called a stage, for a host that cannot mount with FUSE. A file that the
 * parent snapshot has becomes only a hole with the right size and time, so the caller must check that restic has read
 * none of these.
 */
import { freemem } from 'node:os';
import { basename, join } from 'node:path';
import { mkdir, mkdtemp, open, rm, statfs } from '../base/disk.ts';
import type { FileTree, TreeFolder } from './file-tree.ts';

/** A file system in memory that every Linux has. */
export const MEMORY_DIRECTORY = '/dev/shm';
const STAGE_BYTES_MAX = 1024 ** 3;

/** The maximum bytes of new files in one stage. */
export async function stageBytes(): Promise<number> {
  const { bavail, bsize } = await statfs(MEMORY_DIRECTORY);
  return Math.min(STAGE_BYTES_MAX, (bavail * bsize) / 4, freemem() / 4);
}

async function write(folder: TreeFolder, path: string): Promise<void> {
  for (const entry of folder.entries()) {
    if ('entries' in entry) {
      await mkdir(join(path, entry.name), { mode: 0o700 });
      await write(entry, join(path, entry.name));
      continue;
    }
    await using file = await open(join(path, entry.name), 'wx', 0o600);
    if (entry.read === undefined) await file.truncate(entry.bytes);
    else await file.writeFile(await entry.read(Buffer.allocUnsafe(entry.bytes)));
    await file.utimes(entry.timeMs / 1000, entry.timeMs / 1000);
  }
}

/**
 * Writes the tree to a temporary folder in memory, runs `read` with its path, and removes it. The folder's name begins
 * with the base name of `stage`.
 */
export async function withStage<T>(tree: FileTree, stage: string, read: (path: string) => Promise<T>): Promise<T> {
  const path = await mkdtemp(join(MEMORY_DIRECTORY, `${basename(stage)}-`));
  try {
    await write(tree.root, path);
    return await read(path);
  } finally {
    await rm(path, { recursive: true, force: true });
  }
}
