/** Sets marks on a volume, and tells its changes since them, whether its guest runs or not. */

import { join } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { readlink } from '../../../base/disk.ts';
import { readJsonFile } from '../../../base/files.ts';
import { processIdentity } from '../../../base/process-identity.ts';
import { bitmapsOf, endRecords, recordWrites, supportsViews, writtenSince } from '../../guests/disk-bitmaps.ts';
import { findRawDisk } from '../../guests/guest-disks.ts';
import { hasDiskControl, withControl } from '../../guests/guest-pause.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { intersect, span, union } from '../copy/ranges.ts';
import type { ImageHistory } from '../pools/snapshot-images.ts';
import { BITMAP_OF, ChangeLog, fingerprint, joinBitmaps, SAVED_FILE } from './change-log.ts';
import { type MarkFacts, type Marks, markFacts, markName } from './marks.ts';

/** In the directory of a snapshot's volume: its mark, and where that is kept. */
const MARK_FILE = 'mark.json';

const diskSchema = z.object({
  /** The directory of the volume. The device of a mirror has none, so its marks end with its guest. */
  volume: z.string().optional(),
  /** Its running guest. `process` tells that from later ones with the same pid. */
  guest: z.object({ name: z.string(), pid: z.int(), process: z.string(), node: z.string(), bytes: z.int() }).optional(),
});
const markSchema = diskSchema.extend({ format: z.literal(1), name: z.string() });

/** A volume whose writes are recorded, or that nobody writes to. */
export class TrackedDisk {
  readonly #disk: z.infer<typeof diskSchema>;
  readonly #log: ChangeLog | undefined;

  private constructor({ volume, guest }: z.infer<typeof diskSchema>) {
    this.#disk = { volume, guest };
    this.#log = volume === undefined ? undefined : new ChangeLog(volume);
  }

  static atRest(volume: string): TrackedDisk {
    return new TrackedDisk({ volume });
  }

  /** Undefined if the guest's writes to this image cannot be recorded. */
  static async of(
    guest: Omit<RunningGuest, 'note'>,
    { image, directory: volume }: { readonly image: string; readonly directory?: string | undefined },
  ): Promise<TrackedDisk | undefined> {
    const { name, pid } = guest;
    const process = await processIdentity(pid);
    if (process === undefined || !(await hasDiskControl(guest))) return undefined;
    const disk = await withControl(guest, async (control) =>
      (await supportsViews(control)) ? await findRawDisk(control, guest, image) : undefined,
    );
    return disk && new TrackedDisk({ volume, guest: { name, pid, process, ...disk } });
  }

  /** The history of a snapshot's volume. Undefined if it has no mark. */
  static async historyIn(part: string): Promise<ImageHistory | undefined> {
    const mark = await readJsonFile(join(part, MARK_FILE), markSchema);
    return mark && new TrackedDisk(mark).history(markFacts(mark.name).cluster, mark.name);
  }

  /** Removes the mark of a snapshot's volume. */
  static async forgetIn(part: string): Promise<void> {
    const mark = await readJsonFile(join(part, MARK_FILE), markSchema);
    if (mark !== undefined) await new TrackedDisk(mark).#forget(mark.name);
  }

  /** Sets the mark of a snapshot's volume. Call this before the snapshot's moment. */
  async mark(part: string, facts: MarkFacts): Promise<void> {
    const name = markName(facts);
    const record = { format: 1, name, ...this.#disk };
    await writeFileAtomically(join(part, MARK_FILE), `${JSON.stringify(record)}\n`, 0o644);
    const { guest } = this.#disk;
    if (guest === undefined) return await this.#log?.mark(name);
    await this.#log?.expect(await savedPathOf(guest.pid));
    await this.#record(`${BITMAP_OF.mark}${name}`);
  }

  /** Begins the bitmap by which a guest that is arriving continues a log with this state. */
  continueFrom(state: string): Promise<void> {
    return this.#record(`${BITMAP_OF.state}${state}_`);
  }

  /** The changes since each mark, up to some moment during this call. */
  async marks(isWanted?: (name: string) => boolean): Promise<Marks> {
    const guest = await this.#runningGuest();
    if (guest === undefined) return (await this.#log?.atRest()) ?? new Map();
    const bitmaps = (await withControl(guest, (control) => bitmapsOf(control, guest.node))).map(({ name }) => name);
    return await joinBitmaps(
      await this.#log?.read(),
      bitmaps,
      (name) => writtenSince(guest, { ...guest, name }),
      isWanted,
    );
  }

  /** Stores the marks of a guest that has stopped writing, and is about to be killed. */
  async save(): Promise<void> {
    const { volume } = this.#disk;
    if (volume === undefined) return;
    const state = await fingerprint(volume);
    const marks = await this.marks();
    if (marks.size > 0 && state === (await fingerprint(volume))) await this.#log?.replace({ state, marks });
  }

  /** The history of the volume as it is now, or as it was at the mark `own`. */
  history(cluster: string, own?: string): ImageHistory {
    return {
      since: async (moment) => {
        const isBase = (name: string) => markFacts(name).cluster === cluster && markFacts(name).moment === moment;
        const marks = await this.marks((name) => name === own || isBase(name));
        const [name, sinceBase] = marks.entries().find(([one]) => isBase(one)) ?? [];
        // Either moment may be the earlier one.
        const sinceOwn = own === undefined ? [] : marks.get(own);
        if (name === undefined || sinceBase === undefined || sinceOwn === undefined) return undefined;
        const end = own === undefined ? Number.MAX_SAFE_INTEGER : markFacts(own).bytes;
        return { ...markFacts(name), changes: intersect(span(0, end), union(sinceBase, sinceOwn)) };
      },
    };
  }

  async #runningGuest() {
    const { guest } = this.#disk;
    return guest !== undefined && (await processIdentity(guest.pid)) === guest.process ? guest : undefined;
  }

  /** A bitmap that an earlier attempt has begun stays. It has more than is needed. */
  async #record(name: string): Promise<void> {
    const { guest } = this.#disk;
    if (guest === undefined) return;
    await withControl(guest, async (control) => {
      const isThere = (await bitmapsOf(control, guest.node)).some((one) => one.name === name);
      if (!isThere) await recordWrites(control, [{ ...guest, name }]);
    });
  }

  async #forget(name: string): Promise<void> {
    const guest = await this.#runningGuest();
    // The log only grows with a mark that stays, and a full pool must not keep a snapshot.
    if (guest === undefined) return await this.#log?.forget((one) => one === name).catch(() => undefined);
    await withControl(guest, (control) => endRecords(control, `${BITMAP_OF.mark}${name}`)).catch(
      async (error: unknown) => {
        if ((await this.#runningGuest()) !== undefined) throw error;
      },
    );
  }
}

/** Where the keeper of a running guest leaves its bitmaps. */
export async function savedPathOf(pid: number): Promise<string> {
  return join(await readlink(`/proc/${pid}/cwd`), SAVED_FILE);
}
