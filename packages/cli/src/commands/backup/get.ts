/**
 * `backup get`: copies a file or directory out of a backup or snapshot. The copy is atomic, and only the user's
 * arguments decide its path, never the content of the backup.
 */
import { once } from 'node:events';
import { lstat, mkdtemp, rename, rm, stat } from 'node:fs/promises';
import { dirname, join, posix, resolve } from 'node:path';
import type { BackupFiles } from '@n3x/core/api/backup-content-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { Interrupted } from '../../output/error-report.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { sourceText } from '../../sdk/texts/guest-files.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { startProgress } from '../../terminal/progress.ts';
import { ByteReader } from '../import/byte-reader.ts';
import { type FileFlags, fileQueryOf, lookUp } from './browse.ts';
import { unpack, writeNew } from './unpack.ts';

type FileQuery = ReturnType<typeof fileQueryOf>;

/** Streams the content of the file or directory. It ends without an error only if the content is complete. */
async function* download(context: Context, fileQuery: FileQuery, { source }: BackupFiles): AsyncGenerator<Uint8Array> {
  const { interrupted: signal, stderr } = context.terminal;
  const query = { ...fileQuery, ...source };
  const { body } = await context.client.stream('getBackupFile', { query, signal });
  const progress = startProgress(stderr, context.hidesProgress);
  let bytes = 0;
  try {
    for await (const chunk of body) {
      // Update the progress once per 4 MiB.
      if ((bytes + chunk.length) >>> 22 !== bytes >>> 22) progress.update(`copied ${formatBytes(bytes)}`);
      bytes += chunk.length;
      yield chunk;
    }
  } catch (error) {
    signal.throwIfAborted();
    context.restartClock();
    // Ask the host why the download broke off. This call rejects with that reason.
    await context.call('listBackupFiles', { pinned: true, signal, query: { ...query, why: 'broken' } });
    throw error;
  } finally {
    progress.stop();
  }
}

/**
 * Returns the local path of the copy. As with cp, a destination that is an existing directory gets the copy inside it.
 */
async function destinationOf(cwd: string, destination: string, { path, backup }: FileQuery): Promise<string> {
  const to = resolve(cwd, destination);
  const isDirectory = (await stat(to).catch(() => undefined))?.isDirectory() === true;
  if (!isDirectory && destination.endsWith('/'))
    throw new UsageError(`${destination} is not a directory: create it first`);
  return isDirectory ? join(to, posix.basename(posix.resolve('/', path)) || backup) : to;
}

/** Throws if `to` exists. With `--force`, a file may replace a file. `isDirectory` describes the copy. */
async function refuseExisting(to: string, { force }: FileFlags, isDirectory = false): Promise<void> {
  const existing = await lstat(to).catch(() => undefined);
  const isReplaceable = existing?.isFile() === true && !isDirectory;
  if (existing === undefined || (isReplaceable && force)) return;
  const hint = isReplaceable ? ', or add --force' : '. --force replaces only a file with a file';
  throw new N3xError(ERROR_CODES.conflict, `${printable(to)} exists: choose another name${hint}`);
}

/**
 * Downloads into a temporary directory, then renames the result to `to`. Returns notes about entries that were left
 * out.
 */
async function copy(
  context: Context,
  fileQuery: FileQuery,
  found: BackupFiles,
  to: string,
  flags: FileFlags,
): Promise<string[]> {
  const isDirectory = found.file.type === 'directory';
  await refuseExisting(to, flags, isDirectory);
  const chunks = download(context, fileQuery, found);
  const reader = new ByteReader(chunks);
  using _cleanup = context.terminal.delayExit?.();
  const tempDirectory = await mkdtemp(join(dirname(to), '.n3x-'));
  const tempCopy = join(tempDirectory, 'copy');
  try {
    const leftOut = isDirectory
      ? await unpack(reader.pieces(), tempCopy)
      : await writeNew(reader.pieces(found.file.bytes), tempCopy, found.file).then(() => []);
    // Read to the end: tar continues after a file that it cannot read, so the failure may come last.
    await reader.skip();
    await refuseExisting(to, flags, isDirectory);
    await rename(tempCopy, to);
    return leftOut;
  } finally {
    await chunks.return(undefined);
    await rm(tempDirectory, { recursive: true, force: true });
  }
}

async function save(context: Context, fileQuery: FileQuery, destination: string, flags: FileFlags): Promise<void> {
  const to = await destinationOf(context.terminal.cwd, destination, fileQuery);
  // Fail early if the parent directory is missing.
  await stat(dirname(to));
  await refuseExisting(to, flags);
  const found = await lookUp(context, { ...fileQuery, limit: 0 });
  const { interrupted } = context.terminal;
  const leftOut = await copy(context, fileQuery, found, to, flags).catch((error: unknown) => {
    throw interrupted.aborted ? new Interrupted('stopped the copy', 'nothing of it remains') : error;
  });
  const { source, vm, atMs, file, notes } = found;
  notes.push(...leftOut);
  const text = () => `${printable(`copied ${fileQuery.path} to ${to}, from ${sourceText(found)}`)}\n`;
  await context.show({ source, vm, atMs, file, destination: to, notes }, { names: [to], text });
  context.warn(notes.map(printable));
}

async function print(context: Context, fileQuery: FileQuery): Promise<void> {
  const { stdout } = context.terminal;
  if (stdout.isTTY === true)
    throw new UsageError("a guest's file could control your terminal: name a destination, or pipe it into less");
  const found = await lookUp(context, { ...fileQuery, limit: 0 });
  for await (const chunk of download(context, fileQuery, found)) if (!stdout.write(chunk)) await once(stdout, 'drain');
  for (const note of found.notes) context.note(`note: ${printable(note)}`);
}

/** `backup get BACKUP PATH [DESTINATION]`. */
export async function get(context: Context, args: readonly string[], flags: FileFlags): Promise<void> {
  const fileQuery = fileQueryOf(context, args, flags);
  const destination = args[2] ?? '.';
  try {
    await (destination === '-' ? print(context, fileQuery) : save(context, fileQuery, destination, flags));
  } catch (cause) {
    if (!(cause instanceof Error && 'syscall' in cause)) throw cause;
    throw new N3xError(ERROR_CODES.storage, printable(`cannot write to ${destination}: ${reasonOf(cause)}`), { cause });
  }
}
