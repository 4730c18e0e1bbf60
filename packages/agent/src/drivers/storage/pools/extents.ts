/**
 * Lists a file's extents (the disk addresses of its blocks) with filefrag(8). They show holes and shared blocks without
 * reading data.
 */
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import type { ByteRange } from './pool-driver.ts';

/** Maximum number of extents in one list. A file with more counts as unknown. */
const EXTENTS_MAX = 2_000_000;
const LIST_TIMEOUT_MS = 600_000;

/** A line of `filefrag -v -b1`: number, first and last byte, the same on the disk, length, expected place, flags. */
const LINE = /^\s*\d+:\s*(\d+)\.\.\s*(\d+):\s*(\d+)\.\.\s*\d+:\s*\d+:(?:\s*\d+:)?\s*(\S*)$/;
const SUMMARY = /: (\d+) extents? found/;
/**
 * Flags with which an extent's disk address is reliable. With any other flag (delayed, inline, encoded, unknown), it is
 * not.
 */
const RELIABLE_FLAGS = new Set(['', 'last', 'eof', 'shared', 'merged', 'unwritten']);

/** Bytes of a file that may hold data. */
export interface Extent extends ByteRange {
  /** Its address on the disk, in bytes. Undefined unless another file shares the extent and the address is reliable. */
  readonly sharedAt: number | undefined;
}

/**
 * Parses one line of filefrag. Returns `zeros` for space that was reserved and never written, and undefined for a line
 * that is not an extent.
 */
export function parseExtent(line: string): Extent | 'zeros' | undefined {
  const [, first, last, diskAddress, flagText] = LINE.exec(line) ?? [];
  if (flagText === undefined) return undefined;
  const flags = flagText.split(',');
  const isReliable = flags.every((flag) => RELIABLE_FLAGS.has(flag)) && Number.isSafeInteger(Number(diskAddress));
  if (isReliable && flags.includes('unwritten')) return 'zeros';
  const sharedAt = isReliable && flags.includes('shared') ? Number(diskAddress) : undefined;
  return { offset: Number(first), length: Number(last) - Number(first) + 1, sharedAt };
}

/** Flushes a file and returns its sorted extents. Undefined when the list may be incomplete. */
export async function listExtents(exec: Exec, file: string): Promise<Extent[] | undefined> {
  const extents: Extent[] = [];
  const abort = new AbortController();
  let partialLine = '';
  let previousEnd = 0;
  const onOutput = (chunk: Uint8Array, stream: string): void => {
    if (stream !== 'stdout' || abort.signal.aborted) return;
    const lines = (partialLine + Buffer.from(chunk).toString('latin1')).split('\n');
    partialLine = lines.pop() ?? '';
    for (const line of lines) {
      if (!/^\s*\d+:/.test(line)) continue;
      const extent = parseExtent(line);
      if (extent === 'zeros') continue;
      // Give up on a line that is not understood, on extents out of order, and on too many.
      if (extent === undefined || extent.offset < previousEnd || extent.length <= 0 || extents.length >= EXTENTS_MAX) {
        abort.abort();
        return;
      }
      extents.push(extent);
      previousEnd = extent.offset + extent.length;
    }
  };
  const result = await exec(['filefrag', '-v', '-s', '-b1', file], {
    env: toolEnvironment(),
    timeoutMs: LIST_TIMEOUT_MS,
    keepBytes: 8192,
    signal: abort.signal,
    onOutput,
  });
  return result.code === 0 && !abort.signal.aborted && SUMMARY.test(result.stdout) ? extents : undefined;
}

/**
 * Counts the extents of a file, which may be in use, by the number of the last one that filefrag lists. Its summary
 * would count adjacent extents as one.
 */
export async function countExtents(exec: Exec, file: string): Promise<number | undefined> {
  const options = { env: toolEnvironment(), timeoutMs: LIST_TIMEOUT_MS };
  const result = await exec(['/bin/sh', '-c', 'filefrag -v "$0" | tail -n 2', file], options);
  const lastNumber = /^\s*(\d+):/m.exec(result.stdout)?.[1] ?? -1;
  return SUMMARY.test(result.stdout) ? Number(lastNumber) + 1 : undefined;
}

/** Joins sorted ranges that touch or overlap, and cuts them off at `bytes`. */
export function joinRanges(ranges: Iterable<ByteRange>, bytes: number): ByteRange[] {
  const joined: { offset: number; length: number }[] = [];
  for (const range of ranges) {
    const length = Math.min(range.length, bytes - range.offset);
    if (length <= 0) continue;
    const last = joined.at(-1);
    if (last === undefined || last.offset + last.length < range.offset) joined.push({ offset: range.offset, length });
    else last.length = Math.max(last.length, range.offset + length - last.offset);
  }
  return joined;
}

/**
 * Yields, in order, the ranges in which two files of one file system may differ: all but their shared blocks and common
 * holes.
 */
export function* differingRanges(one: readonly Extent[], other: readonly Extent[]): Generator<ByteRange> {
  let i = 0;
  let j = 0;
  let at = 0;
  while (i < one.length || j < other.length) {
    const a = stretchAt(one[i], at);
    const b = stretchAt(other[j], at);
    const end = Math.min(a.end, b.end);
    if (a.place === undefined || a.place !== b.place) yield { offset: at, length: end - at };
    at = end;
    if (a.place !== 'hole' && a.end === end) i += 1;
    if (b.place !== 'hole' && b.end === end) j += 1;
  }
}

/**
 * Describes a file at the byte `at`. `place` is its disk address there, `hole`, or undefined for data that is not
 * shared. `end` is where that stretch ends. `next` is the file's first extent that ends after `at`.
 */
function stretchAt(next: Extent | undefined, at: number): { place: number | 'hole' | undefined; end: number } {
  if (next === undefined || next.offset > at) return { place: 'hole', end: next?.offset ?? Number.POSITIVE_INFINITY };
  const place = next.sharedAt === undefined ? undefined : next.sharedAt + at - next.offset;
  return { place, end: next.offset + next.length };
}
