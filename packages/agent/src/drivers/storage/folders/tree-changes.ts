/** Works out from two indexes (folder-index.ts) what a copy of a folder must delete and fetch. */

import type { Entry } from './folder-index.ts';
import { isSameState, LineWriter, mergeIndexes, parseEntry, pathOf } from './folder-index.ts';

/** From this size on, a local copy of a file is patched or cloned instead of written again. */
const LARGE_BYTES = 1_048_576;
/** With more changed inodes that have several names, all files with several names count as changed. */
const LINKED_MAX = 65_536;

/** The lists of a plan, as files. */
export interface ChangeFiles {
  /** The paths to delete, with all that is below them. */
  readonly removed: string;
  /** The paths to fetch, and their lines of the new index. */
  readonly changed: string;
  readonly expected: string;
  /** The changed paths whose files stay, to be patched. */
  readonly large: string;
}

/** The size of a plan. */
export interface Changes {
  readonly removed: number;
  readonly changed: number;
  readonly large: number;
  /** The folder itself is in no list, because rsync would take `.` for all its entries too. */
  readonly isRootChanged: boolean;
  /** The space that the changed files take, without what the large ones have already. */
  readonly newBytes: number;
  /** The size of the holes in the changed files. */
  readonly holeBytes: number;
}

/** Tells whether the copy's file at a path may be changed in place. `exists` says that the copy has a file there. */
export type MayPatch = (path: string, exists: boolean) => Promise<boolean>;

/** One pass over both indexes. */
class Planner {
  readonly #lists: Readonly<Record<keyof ChangeFiles, LineWriter>>;
  readonly #mayPatch: MayPatch | undefined;
  /** The changed inodes with several names, as an earlier pass has found them. */
  readonly #linkedBefore: ReadonlySet<string>;
  readonly linked = new Set<string>();
  /** The deleted directories that may still have entries to come. Each is a prefix of the next. */
  readonly #removedAbove: string[] = [];
  newBytes = 0;
  holeBytes = 0;
  isRootChanged = false;

  constructor(
    lists: Record<keyof ChangeFiles, LineWriter>,
    mayPatch: MayPatch | undefined,
    linked: ReadonlySet<string>,
  ) {
    this.#lists = lists;
    this.#mayPatch = mayPatch;
    this.#linkedBefore = linked;
  }

  visit(before: string | undefined, after: string | undefined): Promise<void> | undefined {
    const isGone = this.#removedAbove.length > 0 && this.#isBelowRemoved(pathOf(after ?? before ?? ''));
    if (!isGone && before?.[0] === '=' && after !== undefined && isSameState(before, after) && !this.#isLinked(after))
      return;
    const old = before === undefined || isGone ? undefined : parseEntry(before);
    if (after === undefined) return void this.#remove(old);
    const next = parseEntry(after);
    if (next.path === '.') {
      this.isRootChanged = true;
      return;
    }
    this.#lists.changed.add(next.path);
    this.#lists.expected.add(after);
    if (next.bytes >= LARGE_BYTES) this.holeBytes += Math.max(0, next.bytes - next.usedBytes) / next.links;
    if (next.type !== 'd' && next.links > 1 && this.linked.size < LINKED_MAX) this.linked.add(next.inode);
    const isLarge = next.type === 'f' && next.links === 1 && next.bytes >= LARGE_BYTES && (old?.type ?? 'f') === 'f';
    if (isLarge && this.#mayPatch !== undefined) return this.#patchOrReplace(this.#mayPatch, old, next);
    return void this.#replace(old, next);
  }

  #isLinked(line: string): boolean {
    if (this.#linkedBefore.size === 0) return false;
    const { type, links, inode } = parseEntry(line);
    return type !== 'd' && links > 1 && (this.#linkedBefore.size >= LINKED_MAX || this.#linkedBefore.has(inode));
  }

  #isBelowRemoved(path: string): boolean {
    while (!path.startsWith(this.#removedAbove.at(-1) ?? '')) this.#removedAbove.pop();
    return this.#removedAbove.some((directory) => path[directory.length] === '/');
  }

  #remove(old: Entry | undefined): void {
    if (old === undefined || old.path === '.') return;
    this.#lists.removed.add(old.path);
    // An entry of another type may stand where a directory was expected.
    if (old.type === 'd' || !old.isSure) this.#removedAbove.push(old.path);
  }

  /** Other trees may share the old file, so it is deleted and never changed. */
  #replace(old: Entry | undefined, next: Entry): void {
    if (old?.type !== 'd' || next.type !== 'd') this.#remove(old);
    // A file system that compresses counts fewer blocks than the copy may take.
    const usedBytes = Math.max(next.usedBytes, next.bytes < LARGE_BYTES ? next.bytes : 0);
    this.newBytes += next.type === 'd' ? 0 : usedBytes / next.links;
  }

  async #patchOrReplace(mayPatch: MayPatch, old: Entry | undefined, next: Entry): Promise<void> {
    if (!(await mayPatch(next.path, old !== undefined))) return this.#replace(old, next);
    this.#lists.large.add(next.path);
    this.newBytes += old === undefined ? 0 : Math.max(0, next.usedBytes - old.usedBytes);
  }
}

/** Writes the lists that lead from the index `before` to the index `after`. */
export async function planChanges(
  indexes: readonly [before: string, after: string],
  files: ChangeFiles,
  mayPatch?: MayPatch,
  linked: ReadonlySet<string> = new Set(),
): Promise<Changes> {
  await using writers = new AsyncDisposableStack();
  const create = async (file: string) => writers.use(await LineWriter.create(file));
  const lists = {
    removed: await create(files.removed),
    changed: await create(files.changed),
    expected: await create(files.expected),
    large: await create(files.large),
  };
  const planner = new Planner(lists, mayPatch, linked);
  await mergeIndexes(indexes, Object.values(lists), (before, after) => planner.visit(before, after));
  await writers.disposeAsync();
  // rsync links only the names that it gets together. After the rename of a directory, the others look unchanged.
  if (linked.size === 0 && planner.linked.size > 0) return await planChanges(indexes, files, mayPatch, planner.linked);
  return {
    removed: lists.removed.count,
    changed: lists.changed.count,
    large: lists.large.count,
    isRootChanged: planner.isRootChanged,
    newBytes: planner.newBytes,
    holeBytes: planner.holeBytes,
  };
}
