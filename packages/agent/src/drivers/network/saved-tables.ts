/**
 * Keeps a copy of n3xd's firewall tables in files. A host's firewall that flushes all tables includes them, and so
 * restores them in the same transaction.
 */
import { dirname, join } from 'node:path';
import { mkdir, rename, rm, writeFile } from '../../base/disk.ts';
import { readIfThere } from '../../base/files.ts';

/** Returns `nft` input that removes a table. It declares the table first, so that it also works on a host without it. */
export function removalScript(family: string, table: string): string {
  return `table ${family} ${table}\ndelete table ${family} ${table}\n`;
}

/** The path of a copy. `directory` is that of n3xd's socket. */
export function savedPath(directory: string, file: string): string {
  return join(directory, 'tables', file);
}

/** Writes a copy if it differs, or removes it for an undefined text. */
export async function saveTables(path: string, text: string | undefined): Promise<void> {
  if (text === undefined) return await rm(path, { force: true });
  if ((await readIfThere(path)) === text) return;
  await mkdir(dirname(path), { recursive: true, mode: 0o755 });
  await writeFile(`${path}.new`, text, { mode: 0o600 });
  await rename(`${path}.new`, path);
}
