/**
 * Plans a backup in format 2. A volume is divided into windows of 4 MiB, and a piece is the file with one window's
 * data. A window is due if it must be read. Its stamp is a version number that rises each time (see `piece-list.ts`).
 *
 * A piece's modification time encodes its stamp, so restic reads a piece exactly when its stamp has risen. Everything
 * else in a folder stays the same, so restic stores only the folders with such a piece.
 *
 * A step is a partial backup, which each run of restic but the last leaves. A parent's `base` is the volume snapshot
 * that its pieces match.
 */
import { crc32 } from 'node:zlib';
import { MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import { ImageFile } from '../drivers/storage/copy/image-file.ts';
import type { ImageReader } from '../drivers/storage/pools/snapshot-images.ts';
import { manifestFile } from './archive.ts';
import { type BackupListing, loadList } from './download.ts';
import { type DueRange, DueWindows, dueSlices, findDue } from './due-windows.ts';
import { folderWith, newFile, type TreeFile, type TreeFolder } from './file-tree.ts';
import {
  FACTS_FILE,
  type Facts,
  FOLDER_PIECES,
  folderNames,
  LIST_FILE,
  LIST_FOLDER,
  PIECE_BYTES,
  PieceList,
  pieceName,
  startOf,
} from './piece-list.ts';
import { type Image, withoutZeroEnd } from './pieces.ts';
import type { Plan, Run, RunLimits, Source } from './plan.ts';
import { ResticError } from './restic.ts';

/** The modification time of a piece's file, to which its stamp is added in seconds. */
const PIECE_TIME_MS = 1e12;

/** A restic snapshot that a backup can build on. */
export type Parent = BackupListing & { readonly id: string };

type VmSource = Omit<Source, 'restic'>;

/** Builds the nested folders for volume, group and GiB. `filesOf` supplies the files of the innermost ones. */
function nestedFolders(folders: readonly number[], filesOf: (folder: number) => TreeFile[], depth = 0): TreeFolder[] {
  return Array.from(
    Map.groupBy(folders, (folder) => folderNames(folder)[depth] ?? ''),
    ([name, inside]) => ({
      name,
      entries: () => (depth === 2 ? inside.flatMap(filesOf) : nestedFolders(inside, filesOf, depth + 1)),
    }),
  );
}

/** What {@link WindowPlan} begins with. */
interface PlanInput {
  readonly parentId: string | undefined;
  readonly list: PieceList;
  readonly due: DueWindows;
  /** The content of `facts.json` for a step, and for the complete backup. */
  readonly facts: Readonly<Record<'step' | 'whole', Facts>>;
  readonly files: readonly ImageReader[];
  readonly images: readonly Image[];
}

class WindowPlan implements Plan {
  readonly parentId: string | undefined;
  readonly #source: VmSource;
  readonly #planned: PlanInput;
  /** The list of pieces after the latest run. */
  #list: PieceList;
  /** The first window that no run has taken. */
  #nextWindow = 0;
  readBytes = 0;
  leftBytes = 0;

  constructor(source: VmSource, planned: PlanInput) {
    this.parentId = planned.parentId;
    this.#source = source;
    this.#planned = planned;
    this.#list = planned.list;
    for (const [, { start, end, isCheck }] of this.#dueWindows()) {
      this.readBytes += end - start;
      if (!isCheck) this.leftBytes += end - start;
    }
  }

  /** Takes due windows until a limit is reached, and builds the tree of files for one run of restic. */
  async next({ newBytes, stagedBytes }: RunLimits): Promise<Run> {
    const { due, facts } = this.#planned;
    await this.#narrowViews();
    const from = this.#nextWindow;
    const listBefore = this.#list;
    const listAfter = listBefore.copy();
    const taken = { files: 0, replaced: 0, newBytes: 0, bytes: 0 };
    let to = Number.POSITIVE_INFINITY;
    for (const [window, { start, end, isCheck }] of this.#dueWindows()) {
      // A window that is only reread as a check has not changed, so it adds nothing to the repository.
      const addedBytes = isCheck ? 0 : end - start;
      const isFull = stagedBytes !== undefined && taken.bytes + end > stagedBytes;
      if (taken.files > 0 && (isFull || taken.newBytes + addedBytes > newBytes)) {
        to = window;
        break;
      }
      const entry = listBefore.get(window);
      // Create the window's record now, so that the list has its final size before restic reads the pieces.
      listAfter.set(window, entry);
      taken.files += 1;
      taken.replaced += Number(entry.length > 0);
      taken.newBytes += addedBytes;
      taken.bytes += end;
    }
    this.#nextWindow = to;
    this.#list = listAfter;
    this.leftBytes -= taken.newBytes;

    // Windows of later runs keep their old pieces, so that the newest step has all that was ever sent.
    const fileOf = (window: number): TreeFile | [] => {
      const part = window >= from && window < to ? due.get(window) : undefined;
      const { length, stamp } =
        part === undefined ? listBefore.get(window) : { length: part.end, stamp: facts.step.stamp };
      if (length === 0) return [];
      const file = { name: pieceName(window), bytes: length, timeMs: PIECE_TIME_MS + 1000 * stamp };
      return part === undefined ? file : { ...file, read: (buffer) => this.#read(window, part, buffer, listAfter) };
    };
    const filesOf = (folder: number) => Array.from({ length: FOLDER_PIECES }, (_, at) => fileOf(folder + at)).flat();
    const isWhole = to === Number.POSITIVE_INFINITY;
    // On a host without FUSE, the files are staged in a folder, with holes in place of the known pieces. Such a step
    // omits `source` and `base`, so that no later attempt trusts its pieces: n3xd may die before it has checked that
    // restic read none of the holes.
    const stepFacts = stagedBytes === undefined ? facts.step : { volumes: facts.step.volumes, stamp: facts.step.stamp };
    const text = Buffer.from(JSON.stringify(isWhole ? facts.whole : stepFacts));
    const manifest = manifestFile(this.#source.manifest, 2);
    const lastFile = newFile(LIST_FILE, listAfter.bytes, async () => {
      // An image may be a view of a running VM's disk. `confirm` rejects unless all reads have returned data of one
      // moment.
      for (const { pooled } of this.#planned.images) await pooled.view?.confirm();
      return listAfter.encode();
    });
    const root = folderWith('', [
      // A step has no manifest, so that nobody who restores it with plain restic mistakes it for a backup.
      ...(isWhole ? [newFile(MANIFEST_FILE, manifest.length, () => manifest)] : []),
      folderWith('volumes', nestedFolders(listAfter.folders(), filesOf)),
      folderWith(LIST_FOLDER, [newFile(FACTS_FILE, text.length, () => text), lastFile]),
    ]);
    const knownFiles = listBefore.count() - taken.replaced;
    // Besides the pieces, the new files are the facts, the list and, in the last run, the manifest.
    return { isWhole, tree: { root, lastFile, newFiles: taken.files + (isWhole ? 3 : 2), knownFiles } };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const file of this.#planned.files) await file[Symbol.asyncDispose]();
  }

  /** Lets each view keep only what is still to be read. */
  async #narrowViews(): Promise<void> {
    const needed = Map.groupBy(this.#dueWindows(), ([window]) => startOf(window).position);
    for (const [position, { pooled }] of this.#planned.images.entries()) {
      const windows = needed.get(position) ?? [];
      await pooled.view?.keepOnly(windows.map(([window]) => ({ offset: startOf(window).offset, length: PIECE_BYTES })));
    }
  }

  /** Yields the due windows that no run has taken yet. */
  *#dueWindows(): Generator<readonly [number, DueRange]> {
    const { due } = this.#planned;
    for (const folder of due.folders()) {
      for (let window = Math.max(folder, this.#nextWindow); window < folder + FOLDER_PIECES; window++) {
        const part = due.get(window);
        if (part !== undefined) yield [window, part];
      }
    }
  }

  /** Reads the piece of a due window, and records it in `list`. */
  async #read(window: number, { start, end }: DueRange, buffer: Buffer, list: PieceList): Promise<Buffer> {
    const { position, offset } = startOf(window);
    const file = this.#planned.files[position];
    assert(file !== undefined, 'a due window has an image');
    await file.read([{ offset: offset + start, length: end - start }], buffer.fill(0, 0, start).subarray(start, end));
    this.#source.count(end - start);
    const piece = withoutZeroEnd(buffer.subarray(0, end));
    list.set(window, { length: piece.length, stamp: this.#planned.facts.step.stamp, crc: crc32(piece) });
    return piece;
  }
}

/** Loads a restic snapshot to build on. Returns undefined if the repository has no such snapshot in format 2. */
async function parentIn({ restic }: Source, id: string | undefined): Promise<Parent | undefined> {
  if (id === undefined) return undefined;
  try {
    return { id, ...(await loadList(restic, id, true)) };
  } catch (error) {
    if (error instanceof ResticError || (error instanceof N3xError && error.code === 'N3X_CORRUPT')) return undefined;
    throw error;
  }
}

/** Returns the parent's `base`, but only if it names the snapshot that the images' changes would refer to. */
function baseIn(parent: Parent | undefined, source: VmSource): Facts['base'] {
  const base = parent?.facts.base;
  return base?.cluster === source.manifest.cluster && base.snapshot === source.parent?.base ? base : undefined;
}

/** Plans a backup. It resumes after the step of an earlier attempt, if there is one. */
export async function planWindows(source: Source, stepId: Promise<string | undefined>): Promise<Plan> {
  const [step, whole] = await Promise.all([
    stepId.then((id) => parentIn(source, id)),
    parentIn(source, source.parent?.id),
  ]);
  return await planAfter(source, step, whole);
}

/**
 * Like {@link planWindows}, given the newest step and the earlier complete backup. Each is undefined if the repository
 * lacks it.
 */
export async function planAfter(
  source: VmSource,
  step: Parent | undefined,
  lastBackup: Parent | undefined,
): Promise<Plan> {
  const { cluster, atMs } = source.manifest;
  const { snapshot } = source;
  // Prefer a parent with a usable base. Without one, the earlier backup saves no reading, and restic reuses its folders
  // better if the stamps start again from 1.
  const withBase = [step, lastBackup].find((one) => baseIn(one, source) !== undefined);
  // After a volume has grown, the steps have no base. A step of this same snapshot still saves more than the earlier
  // backup.
  const isOwnStep = step?.facts.source?.cluster === cluster && step.facts.source.snapshot === snapshot;
  const parent = isOwnStep ? step : (withBase ?? step);
  const base = baseIn(parent, source);
  // The slices (thirtieths of the data) that are reread although they have not changed.
  const slices = base === undefined ? new Set<number>() : dueSlices(base.readAtMs, base.atMs, atMs);
  const surveyed = await source.images(base !== undefined);
  const volumes = surveyed.map(({ bytes }) => bytes);
  const hasSameSize = (position: number): boolean => volumes[position] === parent?.facts.volumes[position];
  // Images with known changes say where their data is only inside those changes. Survey them in full if a size has
  // changed, and once in each round of slices, to find data in windows that have never had any.
  const hasAllData = surveyed.some(
    ({ changes }, position) => changes !== undefined && (slices.has(0) || !hasSameSize(position)),
  );
  const exact = hasAllData ? await source.images(false) : surveyed;
  const images = exact.map((image, position) => ({
    ...image,
    changes: hasSameSize(position) ? surveyed[position]?.changes : undefined,
  }));

  const earlier = parent?.facts.source;
  const isResuming = earlier?.cluster === cluster && earlier.snapshot === snapshot;
  const allSameSize =
    volumes.length === parent?.facts.volumes.length && volumes.every((_, position) => hasSameSize(position));
  // An attempt that resumes a step of the same snapshot keeps its stamp, so that the windows read so far are not read
  // again.
  const stamp = (parent?.facts.stamp ?? 0) + (isResuming && allSameSize ? 0 : 1);
  const list = parent?.list.copy(hasSameSize) ?? new PieceList();
  const due = new DueWindows();
  const known = { stamp, baseStamp: base?.stamp ?? 0, slices, hasAllData };
  for (const [position, image] of images.entries()) await findDue(image, position, { list, due }, known);

  const thisSnapshot = snapshot === undefined ? undefined : { cluster, snapshot };
  // The time of the last full read: the base's if any image is read by its changes, and otherwise this backup's.
  const readAtMs = base !== undefined && images.some(({ changes }) => changes !== undefined) ? base.readAtMs : atMs;
  const facts = {
    step: { volumes, stamp, source: thisSnapshot, base: allSameSize ? base : undefined },
    whole: { volumes, stamp, base: thisSnapshot && { ...thisSnapshot, stamp, atMs, readAtMs } },
  };
  const files: ImageReader[] = [];
  const plan = new WindowPlan(source, { parentId: parent?.id, list, due, facts, files, images });
  try {
    for (const { pooled } of images) files.push(await ImageFile.open(pooled, 'r'));
    return plan;
  } catch (error) {
    await plan[Symbol.asyncDispose]();
    throw error;
  }
}
