/** Log files, bounded by copy and truncate because their writers keep them open. */

import { copyFile, open, rename, rm, stat, truncate } from './disk.ts';
import { isFull, isMissing, unlessMissing } from './files.ts';
import { pause } from './waiting.ts';

/** Size in bytes above which a console log is truncated. One older file of about this size is kept. */
export const CONSOLE_LOG_LIMIT = 4 * 1_048_576;

/** Size of a file; zero when it is missing. */
export async function fileSize(path: string): Promise<number> {
  return (await unlessMissing(stat(path)))?.size ?? 0;
}

/**
 * Truncates a log that has grown past `limit`. Keeps its content as `<path>.1` if the disk has room for a copy. Returns
 * whether it was truncated.
 */
export async function rotateInPlace(path: string, limit: number): Promise<boolean> {
  if ((await fileSize(path)) <= limit) return false;
  let copied = true;
  try {
    await copyFile(path, `${path}.1.tmp`);
  } catch (error) {
    if (!isFull(error)) throw error;
    copied = false;
    await rm(`${path}.1.tmp`, { force: true });
  }
  // Text written between the copy and this line is lost, as in any log that is truncated under its writer.
  await truncate(path, 0);
  if (copied) await rename(`${path}.1.tmp`, `${path}.1`);
  return true;
}

/** Up to `length` bytes of a file from `offset` on. Empty when the file is missing or shorter. */
export async function readRange(path: string, offset: number, length: number): Promise<Uint8Array> {
  try {
    await using file = await open(path, 'r');
    const { size } = await file.stat();
    const buffer = new Uint8Array(Math.max(0, Math.min(length, size - offset)));
    const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
    return buffer.subarray(0, bytesRead);
  } catch (error) {
    if (isMissing(error)) return new Uint8Array();
    throw error;
  }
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
  const lines = size > LOOK_BACK_BYTES ? options.lines : options.lines - countLines(await readRange(path, 0, size));
  if (lines > 0) yield* tailFile(`${path}.1`, { ...options, lines, follow: false });
  yield* tailFile(path, options);
}

function countLines(bytes: Uint8Array): number {
  return bytes.reduce((count, byte) => (byte === 10 ? count + 1 : count), 0);
}

/** Bytes read per step, and searched backwards for the wanted lines. */
const CHUNK_BYTES = 65_536;
const LOOK_BACK_BYTES = 1_048_576;
const FOLLOW_POLL_MS = 100;

/** The end of a file and, with `follow`, everything added later, even after truncation. Ends when the signal fires. */
export async function* tailFile(path: string, options: TailOptions): AsyncGenerator<Uint8Array> {
  let position = Math.max(0, (await fileSize(path)) - LOOK_BACK_BYTES);
  const end = await readRange(path, position, LOOK_BACK_BYTES);
  position += end.length;
  const begin = lastLines(end, options.lines);
  if (begin.length > 0) yield begin;
  while (options.follow && !options.signal.aborted) {
    const size = await fileSize(path);
    if (size < position) position = 0;
    if (size === position) {
      await pause(FOLLOW_POLL_MS, options.signal);
      continue;
    }
    const chunk = await readRange(path, position, CHUNK_BYTES);
    position += chunk.length;
    if (chunk.length > 0) yield chunk;
  }
  // What was written since the last look, for example while the VM was shutting down.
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
