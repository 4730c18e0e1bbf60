/**
 * Stores a series of hash-chained audit lines on disk, in daily files with retention. After a crash, an append is
 * either complete or absent.
 *
 * A segment is a `.jsonl` file of lines with a `.chain` file of their hashes. The head is a small file that says where
 * the series begins and ends. A write counts only once the head includes it. `files.ts` describes the files.
 */

import { dirname, join } from 'node:path';
import { syncDirectory } from '../base/atomic-file.ts';
import { mkdir, rm, truncate } from '../base/disk.ts';
import {
  DAY_MS,
  type Head,
  link,
  listSegments,
  readHead,
  type Segment,
  sizesOf,
  startOf,
  writeDurably,
  writeHead,
} from './files.ts';

/** Size at which a new segment begins within the same day. Readers load one file at a time. */
const SEGMENT_BYTES = 4 * 1_048_576;

/** A line in ASCII, without its newline. Lines that only this host has, such as accesses, have index 0. */
export interface Row {
  readonly index: number;
  readonly text: string;
}

export interface SeriesOptions {
  readonly directory: string;
  readonly retentionMs: number;
  readonly maxBytes: number;
  readonly nowMs: () => number;
  /** Called when the size limit removes a file before its retention has ended. */
  readonly onCrowdedOut: (file: string) => void;
}

/**
 * The state of a series between two writes. Only the segment that is being written has sizes. Do not read beyond them.
 */
export interface SeriesView {
  readonly head: Head;
  readonly segments: readonly (Segment & { readonly bytes?: number; readonly chainBytes?: number })[];
}

/** One series. Its methods run one after the other, and reject with the errors of the file system. */
export class Series {
  readonly #options: SeriesOptions;
  readonly #segmentBytes: number;
  #head: Head | undefined;
  #queueTail: Promise<unknown> = Promise.resolve();

  constructor(options: SeriesOptions) {
    this.#options = options;
    this.#segmentBytes = Math.min(SEGMENT_BYTES, options.maxBytes / 8);
  }

  /** Runs `work` after all earlier work, with the current head. */
  #enqueue<T>(work: (head: Head) => Promise<T>): Promise<T> {
    const done = this.#queueTail.then(async () => work(this.#head ?? (await this.#load())));
    this.#queueTail = done.catch(() => {
      // The caller gets the error. Reload the head next time, because only the disk tells how far the work got.
      this.#head = undefined;
    });
    return done;
  }

  /** Reads the head, and rolls back an append that the head does not include. */
  async #load(): Promise<Head> {
    const { directory } = this.#options;
    let head = await readHead(directory);
    const newest = (await listSegments(directory)).at(-1);
    if (newest !== undefined) {
      const { path, name } = newest;
      const { bytes, chainBytes } = await sizesOf(path);
      if (name !== head.segment) head = { ...head, segment: null };
      // n3xd writes `.chain` before `.jsonl`, so a longer `.chain` is an unfinished append. If only `.jsonl` grew,
      // someone else wrote to it, so keep that as evidence.
      else if (chainBytes > head.chainBytes) {
        if (bytes > head.bytes) {
          await truncate(`${path}.jsonl`, head.bytes);
          // Appending nothing syncs the truncation to disk.
          await writeDurably(`${path}.jsonl`, '');
        }
        await truncate(`${path}.chain`, head.chainBytes);
      }
      // Remove a segment that was begun, but never got a line.
      if (name === head.segment && head.bytes === 0 && (await sizesOf(path)).bytes === 0) await remove(newest);
    }
    this.#head = head;
    return head;
  }

  async #commit(head: Head): Promise<Head> {
    const { directory } = this.#options;
    const isNew = (await mkdir(directory, { recursive: true, mode: 0o700 })) !== undefined;
    await writeHead(directory, head);
    if (isNew) for (const one of [directory, dirname(directory)]) await syncDirectory(one);
    this.#head = head;
    return head;
  }

  /** The current head. */
  head(): Promise<Head> {
    return this.#enqueue(async (head) => head);
  }

  /** Returns the head and the kept segments, for reading. */
  view(): Promise<SeriesView> {
    return this.#enqueue(async (head) => {
      const kept = (await listSegments(this.#options.directory)).filter(({ number }) => number >= head.first);
      const sized = kept.map(async (one) =>
        one.name === head.segment ? { ...one, ...(await sizesOf(one.path)) } : one,
      );
      return { head, segments: await Promise.all(sized) };
    });
  }

  /** Appends the rows and sets fields of the head, all or nothing. Durable when it resolves. */
  append(rows: readonly Row[], headChanges: Partial<Head> = {}): Promise<unknown> {
    return this.#enqueue(async (before) => {
      if (rows.length === 0) return await this.#commit({ ...before, ...headChanges });
      const head = await this.#withSegment(before);
      const { directory } = this.#options;
      let { chain, last } = head;
      // A new chain file begins with the end of the previous segment.
      let chainRows = head.chainBytes === 0 ? `${last} ${chain}\n` : '';
      let lines = '';
      for (const { index, text } of rows) {
        chain = link(chain, text);
        last = index;
        chainRows += `${index} ${chain}\n`;
        lines += `${text}\n`;
      }
      await writeDurably(join(directory, `${head.segment}.chain`), chainRows);
      await writeDurably(join(directory, `${head.segment}.jsonl`), lines);
      if (head.bytes === 0) await syncDirectory(directory);
      const sizes = { bytes: head.bytes + lines.length, chainBytes: head.chainBytes + chainRows.length };
      return await this.#commit({ ...head, ...sizes, chain, last, ...headChanges });
    });
  }

  /** Begins a new segment if the current one is full, is of another day, or was resized by somebody else. */
  async #withSegment(head: Head): Promise<Head> {
    const { directory, nowMs } = this.#options;
    const day = new Date(nowMs()).toISOString().slice(0, 10);
    if (head.segment?.includes(day) === true && head.bytes + head.chainBytes < this.#segmentBytes) {
      const { bytes, chainBytes } = await sizesOf(join(directory, head.segment));
      if (bytes === head.bytes && chainBytes === head.chainBytes) return head;
    }
    const pruned = await this.#prune(head);
    // Never reuse the name of a removed segment, because somebody may put it back.
    const last = Math.max(
      (await listSegments(directory)).at(-1)?.number ?? 0,
      Number.parseInt(head.segment ?? '0', 10),
    );
    const number = Math.max(pruned.first, last + 1);
    const segment = `${String(number).padStart(8, '0')}-${day}${head.cluster === '' ? '' : `-${head.cluster}`}`;
    return await this.#commit({ ...pruned, segment, bytes: 0, chainBytes: 0 });
  }

  /** Removes the oldest segments that are beyond the retention or the size limit. */
  prune(): Promise<unknown> {
    return this.#enqueue((head) => this.#prune(head));
  }

  async #prune(before: Head): Promise<Head> {
    const { directory, nowMs, retentionMs, maxBytes, onCrowdedOut } = this.#options;
    const segments = await listSegments(directory);
    const sizes = (await Promise.all(segments.map(({ path }) => sizesOf(path)))).map(
      (one) => one.bytes + one.chainBytes,
    );
    // Leave room for the next segment.
    let total = sizes.reduce((sum, size) => sum + size, this.#segmentBytes);
    let head = before;
    for (const [at, segment] of segments.entries()) {
      // Move the head's start past a segment before removing it. A segment that is before the start already is only
      // removed.
      if (segment.number >= head.first) {
        const isExpired = segment.dayMs + DAY_MS + retentionMs <= nowMs();
        if (!isExpired && total <= maxBytes) break;
        const next = segments[at + 1];
        const newStart =
          next === undefined ? { start: head.chain, segment: null } : { start: (await startOf(next)).chain };
        head = await this.#commit({ ...head, ...newStart, first: segment.number + 1 });
        if (!isExpired) onCrowdedOut(`${segment.path}.jsonl`);
      }
      await remove(segment);
      total -= sizes[at] ?? 0;
    }
    return head;
  }
}

async function remove({ path }: Segment): Promise<void> {
  for (const ending of ['jsonl', 'chain']) await rm(`${path}.${ending}`, { force: true });
}
