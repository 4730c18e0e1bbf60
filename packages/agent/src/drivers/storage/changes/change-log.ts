/**
 * Keeps `changes.json` next to a volume's image: its changes since each mark, up to one state of the image. That state
 * is a fingerprint, so the file says nothing about an image that has changed without it, as after a crash.
 *
 * While a guest runs, QEMU's bitmaps have the rest (tracked-disk.ts). When it ends, its keeper saves them in the VM's
 * directory (../../vm/start/keeper.pl), and the next reader takes them over.
 */

import { join } from 'node:path';
import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { open, rm, stat } from '../../../base/disk.ts';
import { exists, readIfThere, unlessMissing } from '../../../base/files.ts';
import { openRegular, readPart, unlessRefused } from '../../../base/guarded-files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { union } from '../copy/ranges.ts';
import { type ByteRange, IMAGE_FILE } from '../pools/pool-driver.ts';
import { type Marks, packedMarksSchema, packForFile, unpack } from './marks.ts';

const LOG_FILE = 'changes.json';
/** The bitmaps of a guest that has ended, in the directory of its VM. */
export const SAVED_FILE = 'n3x-changes';
const SAVED_BYTES_MAX = 8 * 1_048_576;
/** What begins the name of a mark's bitmap, and that of a bitmap which has recorded since a state of the image. */
export const BITMAP_OF = { mark: 'n3x-mark-', state: 'n3x-from-' } as const;
/** The state of a copy that is about to become the volume. */
const COPIED = 'copied';

const logSchema = z.object({
  format: z.literal(1),
  state: z.string(),
  marks: packedMarksSchema,
  /** The path of the file in which the volume's guest leaves its bitmaps. */
  saved: z.string().optional(),
});
/** The bitmaps of each disk, by the fingerprint that its image had at the end. */
const savedSchema = z.custom<Record<string, unknown>>((saved) => typeof saved === 'object' && saved !== null);

interface Log {
  readonly state: string;
  readonly marks: Marks;
  readonly saved?: string | undefined;
}

const queue = new KeyedQueue();

function seconds(ns: bigint): string {
  return `${ns / 1_000_000_000n}.${String(ns % 1_000_000_000n).padStart(9, '0')}`;
}

/** Changes with each write to the image in a directory, and nobody can set it back. keeper.pl has the same form. */
export async function fingerprint(directory: string): Promise<string> {
  const { ino, size, ctimeNs } = await stat(join(directory, IMAGE_FILE), { bigint: true });
  return `${ino}-${size}-${seconds(ctimeNs)}`;
}

/** Like {@link fingerprint}, for an image that only n3x has, which may give it other names. */
export async function identityOfImage(directory: string): Promise<string> {
  const { ino, size, mtimeNs } = await stat(join(directory, IMAGE_FILE), { bigint: true });
  return `${ino}-${size}-${mtimeNs}`;
}

/** Call this before relying on a fingerprint or an identity. A power cut could keep that, and lose data. */
export async function syncImage(directory: string): Promise<void> {
  await using image = await open(join(directory, IMAGE_FILE), 'r');
  await image.sync();
}

/** Joins the marks of a log with the bitmaps of the guest that ran after it. `read` may find that one is gone. */
export async function joinBitmaps(
  log: Pick<Log, 'state' | 'marks'> | undefined,
  bitmaps: readonly string[],
  read: (bitmap: string) => Promise<readonly ByteRange[] | undefined>,
  isWanted: (mark: string) => boolean = () => true,
): Promise<Marks> {
  const marks = new Map<string, readonly ByteRange[]>();
  const carried = [...(log?.marks ?? [])].filter(([name]) => isWanted(name));
  const continuation = `${BITMAP_OF.state}${log?.state}_`;
  const later = carried.length > 0 && bitmaps.includes(continuation) ? await read(continuation) : undefined;
  if (later !== undefined) for (const [name, ranges] of carried) marks.set(name, union(ranges, later));
  for (const bitmap of bitmaps) {
    const name = bitmap.slice(BITMAP_OF.mark.length);
    const isMark = bitmap.startsWith(BITMAP_OF.mark) && name.endsWith('_') && isWanted(name) && !marks.has(name);
    const ranges = isMark ? await read(bitmap) : undefined;
    if (ranges !== undefined) marks.set(name, ranges);
  }
  return marks;
}

async function readSaved(path: string, state: string): Promise<Marks | undefined> {
  await using file = await unlessRefused(unlessMissing(openRegular(path)));
  const text = file && (await readPart(file, 0, SAVED_BYTES_MAX)).toString();
  const bitmaps = packedMarksSchema.safeParse(savedSchema.safeParse(parseJson(text ?? '')).data?.[state]).data;
  return bitmaps && unpack(bitmaps);
}

/** The log of the volume in a directory. One that is missing or damaged only costs time. */
export class ChangeLog {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** The log as it was written. The image may have changed since. */
  async read(): Promise<Log | undefined> {
    const log = logSchema.safeParse(parseJson((await readIfThere(this.#path)) ?? '')).data;
    return log && { ...log, marks: unpack(log.marks) };
  }

  /** The changes up to now, if no guest has written since the last one ended in order. */
  atRest(): Promise<Marks> {
    return this.#inTurn(async () => (await this.#current())?.marks ?? new Map());
  }

  /** Makes the present state of a stopped guest's image a mark. */
  mark(name: string): Promise<void> {
    return this.#inTurn(async () => {
      const log = (await this.#current()) ?? { state: await fingerprint(this.#directory), marks: new Map() };
      if (!log.marks.has(name)) await this.#writeSynced({ ...log, marks: new Map([...log.marks, [name, []]]) });
    });
  }

  /** Drops the marks of a snapshot. */
  forget(isOfSnapshot: (name: string) => boolean): Promise<void> {
    return this.#inTurn(async () => {
      const log = (await this.#current()) ?? (await this.read());
      const kept = [...(log?.marks ?? [])].filter(([name]) => !isOfSnapshot(name));
      if (log !== undefined && kept.length < log.marks.size) await this.#write({ ...log, marks: new Map(kept) });
    });
  }

  /** Call this before a guest starts, or when it gets a mark. It will leave its bitmaps at the path `saved`. */
  expect(saved: string): Promise<void> {
    return this.#inTurn(async () => {
      const log: Log = (await this.#current()) ?? (await this.read()) ?? { state: '', marks: new Map() };
      if (log.saved !== saved) await this.#write({ ...log, saved });
    });
  }

  /** Call this before a guest starts whose writes nobody records. After a power cut, its image may not show them. */
  abandon(): Promise<void> {
    return this.#inTurn(async () => {
      if (!(await exists(this.#path))) return;
      await rm(this.#path);
      await syncDirectory(this.#directory);
    });
  }

  /** Call this before n3x renames a stopped guest's image, or one of its names. The result keeps the log valid afterwards. */
  async beforeRenaming(): Promise<() => Promise<void>> {
    const identity = await identityOfImage(this.#directory);
    const log = await this.#inTurn(() => this.#current());
    return () =>
      this.#inTurn(async () => {
        const state = log && (await fingerprint(this.#directory));
        if (log && state && state !== log.state && identity === (await identityOfImage(this.#directory)))
          await this.#write({ ...log, state });
      });
  }

  /** Replaces the log. `state` is a fingerprint, or the name under which a bitmap continues the marks. */
  replace(log: Log): Promise<void> {
    return this.#inTurn(() => this.#writeSynced(log));
  }

  /** Gives the complete copy of a stopped volume the marks of its source. They count from {@link accept} on. */
  receive(marks: Marks): Promise<void> {
    return this.#inTurn(() => this.#write({ state: COPIED, marks }));
  }

  /** Call this when a copy has got its owner, and before it becomes the volume. */
  accept(): Promise<void> {
    return this.#inTurn(async () => {
      const log = await this.read();
      if (log?.state === COPIED) await this.#write({ ...log, state: await fingerprint(this.#directory) });
    });
  }

  get #path(): string {
    return join(this.#directory, LOG_FILE);
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    return queue.run(this.#directory, work);
  }

  /** The log, if it is that of the image as it is now, or the saved bitmaps make it so. */
  async #current(): Promise<Log | undefined> {
    const log = await this.read();
    const state = log && (await unlessMissing(fingerprint(this.#directory)));
    if (log === undefined || state === undefined) return undefined;
    if (log.state === state) return log;
    const bitmaps = log.saved === undefined ? undefined : await readSaved(log.saved, state);
    if (bitmaps === undefined) return undefined;
    const marks = await joinBitmaps(log, [...bitmaps.keys()], async (name) => bitmaps.get(name));
    await this.#write({ ...log, state, marks });
    return { ...log, state, marks };
  }

  async #writeSynced(log: Log): Promise<void> {
    await syncImage(this.#directory);
    await this.#write(log);
  }

  #write({ marks, ...log }: Log): Promise<void> {
    return writeFileAtomically(
      this.#path,
      `${JSON.stringify({ ...log, format: 1, marks: packForFile(marks) })}\n`,
      0o644,
    );
  }
}
