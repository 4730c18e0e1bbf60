/**
 * An index lists the entries of a folder, sorted by path. Each line ends with a zero byte:
 *
 *     FLAG+BLOCKS TYPE INODE LINKS CTIME SIZE MTIME PATH
 *
 * Two indexes of one folder show exactly what has changed between them, because no guest can set a file's inode or its
 * change time. The flag is `?` if a copy may differ from the line, and otherwise `=`. Indexes are read in pieces, so
 * n3xd's memory does not grow with them. Paths are bytes, which the strings here hold as Latin-1.
 */

import { randomBytes } from 'node:crypto';
import type { FileHandle } from '../../../base/disk.ts';
import { open, rename, rm } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessMissing } from '../../../base/files.ts';
import type { ToolOptions } from './tools.ts';
import { runTool } from './tools.ts';

const FORMAT = '%b %y %i %n %C@ %s %T@ %p\\0';
/** A file that has changed within this many ms may change again without a new change time. */
export const RECENT_MS = 2_000;
const CHUNK_BYTES = 262_144;

/** One line of an index. */
export interface Entry {
  readonly isSure: boolean;
  readonly usedBytes: number;
  /** As find(1) names it: `f` for a file, `d` for a directory. */
  readonly type: string;
  readonly inode: string;
  readonly links: number;
  readonly ctime: string;
  readonly bytes: number;
  readonly mtime: string;
  /** `.`, or a path that begins with `./`. */
  readonly path: string;
}

const LINE = /^([=?])(\d+) (\w) (\d+) (\d+) (\S+) (\d+) (\S+) (\.(?:\/.+)?)$/s;

/** Throws for a line that is damaged, or whose path leads out of its folder. */
export function parseEntry(line: string): Entry {
  const [, flag, blocks, type = '', inode = '', links, ctime = '', bytes, mtime = '', path] = LINE.exec(line) ?? [];
  if (path === undefined || /\/\.{0,2}(?:\/|$)/.test(path))
    throw new DriverFailure('CopyBroken', 'the index of a folder is damaged', true);
  return {
    isSure: flag === '=',
    usedBytes: Number(blocks) * 512,
    type,
    inode,
    links: Number(links),
    ctime,
    bytes: Number(bytes),
    mtime,
    path,
  };
}

/** The line with the flag `?`. */
export function unsure(line: string): string {
  return `?${line.slice(1)}`;
}

/** What {@link writeIndex} lists. */
export interface Listing extends Pick<ToolOptions, 'signal' | 'isLive'> {
  /** The time that the files have their state from. Default: now. */
  readonly atMs?: number;
  /** A file with the paths to list, in place of the whole folder. */
  readonly only?: string;
}

/** Writes the index of a folder to `file`. */
export async function writeIndex(folder: string, file: string, listing: Listing = {}): Promise<void> {
  const { atMs = Date.now(), only, ...options } = listing;
  const script =
    'to=$1; shift; { find "$@" || [ $? = 1 ] || echo "find was ended" >&2; } | sort -z -t " " -k 8 -S 64M -T "$(dirname "$to")" -o "$to"';
  const start = only === undefined ? ['.'] : ['-files0-from', only, '-maxdepth', '0'];
  const flagged = ['-newerct', `@${(atMs - RECENT_MS) / 1000}`, '-printf', `?${FORMAT}`, '-o', '-printf', `=${FORMAT}`];
  // The file may be a second name of another index.
  await rm(file, { force: true });
  await runTool(['/bin/sh', '-c', script, 'find', file, ...start, ...flagged], { ...options, within: folder });
}

/** Like {@link writeIndex}, for a file that others may read meanwhile. It appears only when it is whole and durable. */
export async function indexTo(file: string, folder: string, listing: Listing): Promise<string> {
  const temporary = `${file}.${randomBytes(4).toString('hex')}`;
  try {
    await writeIndex(folder, temporary, listing);
    await using written = await open(temporary, 'r');
    await written.sync();
    await rename(temporary, file);
    return file;
  } finally {
    await rm(temporary, { force: true });
  }
}

/** Reads the lines of a file. A missing file has none. */
class Lines implements AsyncDisposable {
  readonly #file: FileHandle | undefined;
  readonly #buffer = Buffer.allocUnsafe(CHUNK_BYTES);
  #lines: string[] = [];
  #at = 0;
  #rest = '';
  isAtEnd = false;

  private constructor(file: FileHandle | undefined) {
    this.#file = file;
  }

  static async open(path: string): Promise<Lines> {
    return new Lines(await unlessMissing(open(path, 'r')));
  }

  /** The present line. Undefined at the end, and when {@link fill} is due. */
  get line(): string | undefined {
    return this.#lines[this.#at];
  }

  skip(): void {
    this.#at += 1;
  }

  async fill(): Promise<void> {
    while (this.line === undefined && !this.isAtEnd) {
      const { bytesRead = 0 } = (await this.#file?.read(this.#buffer)) ?? {};
      this.#lines = (this.#rest + this.#buffer.toString('latin1', 0, bytesRead)).split('\0');
      this.#rest = this.#lines.pop() ?? '';
      this.#at = 0;
      this.isAtEnd = bytesRead === 0;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file?.close();
  }
}

/** Writes an index or a list of paths. */
export class LineWriter implements AsyncDisposable {
  readonly #file: FileHandle;
  #pending: string[] = [];
  count = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async create(path: string): Promise<LineWriter> {
    await rm(path, { force: true });
    return new LineWriter(await open(path, 'wx', 0o600));
  }

  add(line: string): void {
    this.#pending.push(line, '\0');
    this.count += 1;
  }

  async flush(): Promise<void> {
    if (this.#pending.length > 0) await this.#file.writeFile(this.#pending.splice(0).join(''), 'latin1');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.flush().finally(() => this.#file.close());
  }
}

/** The path of a line, without the cost of {@link parseEntry}. No other field begins with a dot. */
export function pathOf(line: string): string {
  return line.slice(line.indexOf(' .') + 1);
}

/** Whether two lines of one path show the same state of its file. The count of blocks changes without a write. */
export function isSameState(before: string, after: string): boolean {
  return before === after || before.slice(before.indexOf(' ')) === after.slice(after.indexOf(' '));
}

/** Visits the lines of two indexes, path by path. One of the two is undefined for a path that only one index has. */
export async function mergeIndexes(
  files: readonly [string, string],
  writers: readonly LineWriter[],
  visit: (first: string | undefined, second: string | undefined) => Promise<void> | void,
): Promise<void> {
  await using first = await Lines.open(files[0]);
  await using second = await Lines.open(files[1]);
  for (;;) {
    if ((first.line === undefined && !first.isAtEnd) || (second.line === undefined && !second.isAtEnd))
      await Promise.all([first.fill(), second.fill(), ...writers.map((one) => one.flush())]);
    const order = orderOf(first.line, second.line);
    if (order === undefined) return;
    const visiting = visit(order <= 0 ? first.line : undefined, order >= 0 ? second.line : undefined);
    if (visiting !== undefined) await visiting;
    if (order <= 0) first.skip();
    if (order >= 0) second.skip();
  }
}

function orderOf(first: string | undefined, second: string | undefined): number | undefined {
  if (first === undefined) return second === undefined ? undefined : 1;
  if (second === undefined) return -1;
  if (first === second || pathOf(first) === pathOf(second)) return 0;
  return pathOf(first) < pathOf(second) ? -1 : 1;
}

/** Yields the lines of a file. */
export async function* linesOf(file: string): AsyncGenerator<string> {
  await using lines = await Lines.open(file);
  for (await lines.fill(); lines.line !== undefined; await lines.fill()) {
    yield lines.line;
    lines.skip();
  }
}
