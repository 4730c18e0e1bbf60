/**
 * Reads and writes the files of one series of audit lines. A hash chain links each line to the one before, so that
 * tampering shows.
 *
 * - `NUMBER-DAY[-CLUSTER].jsonl`: a segment, with nothing but the lines.
 * - `NUMBER-DAY[-CLUSTER].chain`: rows of `INDEX HASH`. The first row is the end of the previous segment. Then each
 *   line has a row.
 * - `head`: where the series begins and ends. A write counts once the head includes it.
 */

import { hash } from 'node:crypto';
import { constants } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { open, readdir, stat } from '../base/disk.ts';
import { unlessCode } from '../base/files.ts';

/** Length of a day in ms. */
export const DAY_MS = 86_400_000;
/**
 * Size of the head file, which is overwritten in place. A single sector is written atomically, and needs no new space.
 */
const HEAD_BYTES = 512;
/** Maximum number of bytes that are read from a file. n3xd never writes one of this size. */
const FILE_BYTES_MAX = 32 * 1_048_576;
const SEGMENT = /^(\d{8})-(\d{4}-\d\d-\d\d)(?:-([0-9a-f]+))?$/;
const WRITE_FLAGS = constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW;

const count = z.int().min(0);
const headSchema = z.object({
  /** Number of the first kept segment, and the chain's hash just before that segment. */
  first: count,
  start: z.string(),
  /** The segment that is being written, and the sizes of its two files. */
  segment: z.string().regex(SEGMENT).nullable(),
  bytes: count,
  chainBytes: count,
  /** Hash and index of the last line. */
  chain: z.string(),
  last: count,
  /** Every entry of this cluster up to `through` has its line, needs none, or is in a gap. */
  cluster: z.string().regex(/^[0-9a-f]*$/),
  through: count,
});
/** Where a series begins and ends. */
export type Head = Readonly<z.infer<typeof headSchema>>;

/** The hash at which every chain starts. */
const INITIAL_HASH = '0'.repeat(64);
/** The head of a series without lines. */
export const EMPTY_HEAD: Head = {
  first: 1,
  start: INITIAL_HASH,
  segment: null,
  bytes: 0,
  chainBytes: 0,
  chain: INITIAL_HASH,
  last: 0,
  cluster: '',
  through: 0,
};

/** One file of lines with its chain. */
export interface Segment {
  readonly name: string;
  /** Path without the file extension. */
  readonly path: string;
  readonly number: number;
  /** Start of the day (UTC) on which it was written. */
  readonly dayMs: number;
  readonly cluster: string;
}

/** The next hash of a chain. */
export function link(chain: string, line: string): string {
  return hash('sha256', chain + line);
}

/** Lists the segments in a directory, oldest first. A segment counts even if only one of its two files exists. */
export async function listSegments(directory: string): Promise<Segment[]> {
  const files = (await unlessCode(readdir(directory), 'ENOENT')) ?? [];
  const names = new Set(files.map((file) => file.replace(/\.(?:jsonl|chain)$/, '')));
  return [...names].sort().flatMap((name) => {
    const [, number, day, cluster = ''] = SEGMENT.exec(name) ?? [];
    if (day === undefined) return [];
    return { name, path: join(directory, name), number: Number(number), dayMs: Date.parse(day), cluster };
  });
}

/** Sizes of the two files of a segment. A missing file is empty. */
export async function sizesOf(path: string): Promise<Pick<Head, 'bytes' | 'chainBytes'>> {
  const size = async (file: string): Promise<number> => (await unlessCode(stat(file), 'ENOENT'))?.size ?? 0;
  return { bytes: await size(`${path}.jsonl`), chainBytes: await size(`${path}.chain`) };
}

/** The lines between two offsets, with one character per byte. A missing file has none. */
export async function readRows(path: string, from = 0, to = FILE_BYTES_MAX): Promise<string[]> {
  await using file = await unlessCode(open(path, 'r'), 'ENOENT');
  if (file === undefined) return [];
  const length = Math.min(to, FILE_BYTES_MAX, (await file.stat()).size) - from;
  if (length <= 0) return [];
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, from);
  const rows = buffer.toString('latin1', 0, bytesRead).split('\n');
  if (rows.at(-1) === '') rows.pop();
  return rows;
}

/** Parses a row of a chain file. A missing or damaged row gives index 0 and an empty hash. */
export function parseRow(row = ''): { index: number; chain: string } {
  const [, index = 0, chain = ''] = /^(\d{1,15}) ([0-9a-f]{64})$/.exec(row) ?? [];
  return { index: Number(index), chain };
}

/** Returns the index and hash at which the previous segment ended. */
export async function startOf({ path }: Segment): Promise<{ index: number; chain: string }> {
  return parseRow((await readRows(`${path}.chain`, 0, 128))[0]);
}

/** Parses JSON with a schema. Returns undefined if the text is not JSON, or does not match. */
export function parseAs<T>(schema: z.ZodType<T>, text = ''): T | undefined {
  try {
    return schema.safeParse(JSON.parse(text)).data;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** Reads the head. A missing or damaged head counts as empty. The chain then breaks, and a verification shows that. */
export async function readHead(directory: string): Promise<Head> {
  return parseAs(headSchema, (await readRows(join(directory, 'head')))[0]) ?? EMPTY_HEAD;
}

/** Overwrites the head. It is durable when this resolves. */
export function writeHead(directory: string, head: Head): Promise<void> {
  return writeDurably(join(directory, 'head'), `${JSON.stringify(head).padEnd(HEAD_BYTES - 1)}\n`, WRITE_FLAGS);
}

/** Writes to a file and syncs it to disk. Appends, unless `flags` say otherwise. */
export async function writeDurably(
  path: string,
  text: string,
  flags = WRITE_FLAGS | constants.O_APPEND,
): Promise<void> {
  await using file = await open(path, flags, 0o600);
  await file.writeFile(text);
  await file.datasync();
}
