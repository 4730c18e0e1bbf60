/** Log files, bounded by copy and truncate because their writers keep them open. */

import { replaceFile } from './atomic-file.ts';
import { constants, lstat } from './disk.ts';
import { FileRefused } from './failure.ts';
import { isFull, unlessCode, unlessMissing } from './files.ts';
import { openRegular, type RegularFile, readPart, unlessRefused } from './guarded-files.ts';
import { pause } from './waiting.ts';

/** Size in bytes above which a console log is truncated. One older file of about this size is kept. */
export const CONSOLE_LOG_LIMIT = 4 * 1_048_576;

/** Maximum number of bytes that a rotation copies. A sparse file can have any size. */
const COPY_BYTES_MAX = 4 * CONSOLE_LOG_LIMIT;

/**
 * Opens a log. Returns undefined when it is missing. Rejects with `FileRefused` for a symbolic or hard link, a FIFO and
 * the like.
 */
async function openLog(path: string, flags?: number): Promise<RegularFile | undefined> {
  const log = await unlessMissing(openRegular(path, flags));
  if (log === undefined || log.stats.nlink <= 1) return log;
  await log.file.close();
  throw new FileRefused(path, 'is a hard link');
}

/** Rejects with `FileRefused` if a log cannot be shown. Readers check again, but their answer has begun by then. */
export async function checkLog(path: string): Promise<void> {
  await (await openLog(path))?.file.close();
}

/** Size of a file; zero when it is missing. */
export async function fileSize(path: string): Promise<number> {
  return (await unlessMissing(lstat(path)))?.size ?? 0;
}

/**
 * Truncates a log that has grown past `limit`. Keeps its end as `<path>.1` if the disk has room for a copy. Returns
 * whether it was truncated. Leaves a refused file alone.
 */
export async function rotateInPlace(path: string, limit: number): Promise<boolean> {
  if ((await fileSize(path)) <= limit) return false;
  await using log = await unlessRefused(openLog(path, constants.O_RDWR));
  if (log === undefined) return false;
  const { size, mode, uid, gid } = log.stats;
  const end = await readPart(log, Math.max(0, size - COPY_BYTES_MAX), COPY_BYTES_MAX);
  try {
    await replaceFile(`${path}.1`, mode & 0o666, async (copy) => {
      await copy.writeFile(end);
      // The writer of the log must be able to replace the copy.
      await unlessCode(copy.chown(uid, gid), 'EPERM');
    });
  } catch (error) {
    if (!isFull(error) && !(error instanceof FileRefused)) throw error;
  }
  // Text written between the copy and this line is lost, as in any log that is truncated under its writer.
  await log.file.truncate(0);
  return true;
}

/** Up to `length` bytes of a log from `offset` on. Empty when it is missing or shorter. May reject with `FileRefused`. */
export async function readRange(path: string, offset: number, length: number): Promise<Uint8Array> {
  await using log = await openLog(path);
  return log === undefined ? new Uint8Array() : await readPart(log, offset, length);
}

/** How a log is read. */
export interface TailOptions {
  /** Number of lines to begin with, counted from the end. */
  readonly lines: number;
  /** Whether to continue with later lines, until the signal fires. */
  readonly follow: boolean;
  readonly signal: AbortSignal;
}

/** Like `tailFile`, for a log whose previous file is `<path>.1`. Takes missing lines from there. */
export async function* tailLogs(path: string, options: TailOptions): AsyncGenerator<Uint8Array> {
  const size = await fileSize(path);
  // The lines that the current file lacks. Only the end of a large file is read, so older lines would leave a gap.
  const lines = size > LOOK_BACK_BYTES ? 0 : options.lines - countLines(await readRange(path, 0, size));
  const hasEarlier = lines > 0 && (await unlessRefused(checkLog(`${path}.1`).then(() => true)));
  if (hasEarlier) yield* tailFile(`${path}.1`, { ...options, lines, follow: false });
  yield* tailFile(path, options);
}

function countLines(bytes: Uint8Array): number {
  return bytes.reduce((count, byte) => (byte === 10 ? count + 1 : count), 0);
}

/** Bytes read per step while following a log. */
const CHUNK_BYTES = 65_536;
/** Maximum number of bytes that are searched backwards for the wanted lines. */
const LOOK_BACK_BYTES = 1_048_576;
const FOLLOW_POLL_MS = 100;

/** The end of a file and, with `follow`, everything added later, even after truncation. Ends when the signal fires. */
export async function* tailFile(path: string, options: TailOptions): AsyncGenerator<Uint8Array> {
  let position = Math.max(0, (await fileSize(path)) - LOOK_BACK_BYTES);
  const tail = await readRange(path, position, LOOK_BACK_BYTES);
  position += tail.length;
  const initialLines = lastLines(tail, options.lines);
  if (initialLines.length > 0) yield initialLines;
  while (options.follow && !options.signal.aborted) {
    const size = await fileSize(path);
    // The log was truncated, so start again at its beginning.
    if (size < position) position = 0;
    if (size === position) {
      await pause(FOLLOW_POLL_MS, options.signal);
      continue;
    }
    const chunk = await readRange(path, position, CHUNK_BYTES);
    position += chunk.length;
    if (chunk.length > 0) yield chunk;
  }
  // What was written since the last poll, for example while the VM was shutting down.
  const rest = options.follow ? await readRange(path, position, LOOK_BACK_BYTES) : new Uint8Array();
  if (rest.length > 0) yield rest;
}

/** The last `count` lines of `bytes`. An unfinished last line counts. */
export function lastLines(bytes: Uint8Array, count: number): Uint8Array {
  if (count <= 0) return new Uint8Array();
  let seen = 0;
  for (let at = bytes.length - 2; at >= 0; at--) {
    if (bytes[at] !== 10) continue;
    seen += 1;
    if (seen === count) return bytes.subarray(at + 1);
  }
  return bytes;
}
