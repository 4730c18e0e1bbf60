/**
 * A tree is n3x's copy of a folder, in a directory that only root can enter:
 *
 *     files/      the copy
 *     index       the index (folder-index.ts) of the folder that it is a copy of
 *     unsettled   exists while the files may differ from that index, or are not durable
 *
 * An update costs what has changed since that index. Trees share unchanged files by hard links, so an update replaces a
 * file, and changes it only while no other tree has it.
 */

import { dirname, join } from 'node:path';
import { syncDirectory, writeFileAtomically } from '../../../base/atomic-file.ts';
import { link, lstat, lutimes, mkdir, rename, rm, stat, writeFile } from '../../../base/disk.ts';
import { exists, readIfThere, unlessMissing } from '../../../base/files.ts';
import { readBootId } from '../../../base/process-identity.ts';
import type { Entry } from './folder-index.ts';
import { LineWriter, linesOf, mergeIndexes, parseEntry, unsure, writeIndex } from './folder-index.ts';
import { patchFile } from './patch-file.ts';
import { KEEP_ALL, removeTree, rsyncCommand, runCopy, runTool, syncFileSystem } from './tools.ts';
import type { ChangeFiles, Changes, MayPatch } from './tree-changes.ts';
import { planChanges } from './tree-changes.ts';

/** The name of a tree in the directory of a volume or of its snapshot. */
export const TREE = 'tree';
/** The copy in a tree. */
export const FILES = 'files';
/** The index in a tree. */
export const INDEX = 'index';
const UNSETTLED = 'unsettled';
const STALL_SECONDS = 300;
/** Matches the line of a file with 100 names or more. ext4 allows 65,000, which those of all trees together could exceed. */
const MANY_NAMES = '^.[0-9]+ [^d] [0-9]+ [0-9]{3}';

/** What all work on a tree needs. */
export interface TreeWork {
  readonly signal: AbortSignal;
  /** Rejects unless the pool can take so many more bytes. */
  checkRoom(bytes: number): Promise<void>;
}

/** Runs rsync into the directory `files`. The flags say what it copies. */
export type Transfer = (flags: readonly string[], files: string, changes: Changes) => Promise<void>;

/** A folder on this host, to bring a tree up to date with. */
export interface LocalFolder {
  readonly path: string;
  /** Whether its guest runs. The index then flags what the copy has missed. */
  readonly isLive: boolean;
  /** Whether the tree can share blocks with it. */
  readonly clones: boolean;
  /** For a snapshot: its moment. */
  readonly atMs?: number;
}

/** Whether a directory has a tree whose files are as its index says. */
export async function isSettled(directory: string): Promise<boolean> {
  return (await exists(join(directory, INDEX))) && !(await exists(join(directory, UNSETTLED)));
}

/** Deletes a tree. What an interruption leaves has no index, so nobody takes it for whole. */
export async function deleteTree(directory: string): Promise<void> {
  await rm(join(directory, INDEX), { force: true });
  await unlessMissing(syncDirectory(directory));
  await removeTree(directory);
}

/** Whether the update of a tree was interrupted. */
export function isUnsettled(directory: string): Promise<boolean> {
  return exists(join(directory, UNSETTLED));
}

/** The flags with which rsync copies the paths in a file. */
function listedIn(list: string): string[] {
  return [...KEEP_ALL, '--from0', `--files-from=${list}`];
}

function isAlike(a: Entry, b: Entry): boolean {
  return a.type === b.type && a.mtime === b.mtime && (a.type !== 'f' || a.bytes === b.bytes);
}

/** A tree that is being updated. All its paths must be confined (confine.ts). Methods reject with a `DriverFailure`. */
export class FolderTree {
  readonly #directory: string;
  readonly #work: TreeWork;
  readonly #lists: ChangeFiles;
  readonly files: string;
  readonly index: string;
  /** A free name for the index of the next update. */
  readonly nextIndex: string;

  private constructor(directory: string, work: TreeWork) {
    this.#directory = directory;
    this.#work = work;
    this.files = join(directory, FILES);
    this.index = join(directory, INDEX);
    this.nextIndex = join(directory, 'next');
    const list = (name: string) => join(directory, name);
    this.#lists = {
      removed: list('removed'),
      changed: list('changed'),
      expected: list('expected'),
      large: list('large'),
    };
  }

  /** Opens a tree, or creates an empty one. It goes on after an update that was interrupted. */
  static async open(directory: string, work: TreeWork): Promise<FolderTree> {
    const tree = new FolderTree(directory, work);
    await mkdir(tree.files, { recursive: true, mode: 0o700 });
    const marker = join(directory, UNSETTLED);
    const boot = await readIfThere(marker);
    const isSameBoot = boot === (await readBootId());
    // After a power cut, whatever was written since the marker may be lost. So it keeps its time until that is durable.
    if (boot !== undefined) await tree.check(isSameBoot ? undefined : (await stat(marker)).mtimeMs);
    // A removal begins with the index, and may have been interrupted.
    else if (!(await exists(tree.index))) await tree.check();
    if (isSameBoot) return tree;
    if (boot !== undefined) await syncFileSystem(directory);
    await writeFileAtomically(marker, await readBootId(), 0o600);
    return tree;
  }

  /** Compares all files with the index, and flags those that differ or have changed since `lostSinceMs`. */
  async check(lostSinceMs?: number): Promise<void> {
    const found = this.#lists.expected;
    await writeIndex(this.files, found, { signal: this.#work.signal, atMs: lostSinceMs ?? 2 ** 42 });
    await this.#rewriteIndex(found, (known, line) => {
      if (line === undefined) return undefined;
      const entry = parseEntry(line);
      // A directory gets its attributes last, and a file its other names.
      const isPlain = entry.isSure && entry.type === 'f' && /^=\d+ f \d+ 1 /.test(known ?? '');
      return isPlain && known !== undefined && isAlike(parseEntry(known), entry) ? known : unsure(line);
    });
  }

  /** Makes the files those of the index {@link nextIndex}, which it takes over. */
  async update(transfer: Transfer, mayPatch?: MayPatch): Promise<Changes> {
    const { signal, checkRoom } = this.#work;
    const changes = await planChanges([this.index, this.nextIndex], this.#lists, mayPatch);
    if (changes.removed > 0)
      await runTool(['xargs', '-0', '-a', this.#lists.removed, 'rm', '-rf', '--'], { signal, within: this.files });
    if (changes.newBytes > 0) await checkRoom(changes.newBytes);
    // Until it is patched, a file must not look like its new line.
    for await (const path of linesOf(this.#lists.large)) await unlessMissing(lutimes(below(this.files, path), 0, 0));
    await rename(this.nextIndex, this.index);
    // With each path, rsync also copies the attributes of the directories above it.
    if (changes.changed > 0) await transfer(listedIn(this.#lists.changed), this.files, changes);
    else if (changes.isRootChanged) {
      await writeFile(this.#lists.changed, '.\0');
      await transfer([...listedIn(this.#lists.changed), '--exclude=*'], this.files, changes);
    }
    return changes;
  }

  /** Makes the files those of another tree, by hard links. A file with many names is copied. */
  async linkTo(other: string): Promise<void> {
    const { signal } = this.#work;
    const files = join(other, FILES);
    const index = join(other, INDEX);
    const copyWith =
      (...more: string[]): Transfer =>
      async (flags) =>
        void (await runCopy([...(await rsyncCommand()), ...flags, ...more, `${files}/`, `${this.files}/`], { signal }));
    const linking = new FolderTree(this.#directory, { signal, checkRoom: async () => undefined });
    const byLinks = copyWith(`--link-dest=${files}`);
    await rm(this.nextIndex, { force: true });
    const script = 'if grep -zqE "$0" "$1"; then grep -zvE "$0" "$1" >"$2"; fi';
    await runTool(['/bin/sh', '-c', script, MANY_NAMES, index, this.nextIndex], { signal });
    const hasManyNames = await exists(this.nextIndex);
    if (hasManyNames) await linking.update(byLinks);
    await link(index, this.nextIndex);
    await (hasManyNames ? this.update(copyWith()) : linking.update(byLinks));
    // A rename between two names of one file leaves both.
    await rm(this.nextIndex, { force: true });
  }

  /** Makes the files those of a folder on this host. */
  async follow({ path, isLive, clones, atMs = Date.now() }: LocalFolder): Promise<Changes> {
    const { signal } = this.#work;
    await writeIndex(path, this.nextIndex, { signal, isLive, atMs });
    const mayPatch: MayPatch = async (file, isThere) =>
      isThere ? (await unlessMissing(lstat(below(this.files, file))))?.nlink === 1 : clones;
    const changes = await this.update(async (flags) => {
      for await (const file of linesOf(this.#lists.large)) {
        if (clones) await mkdir(below(this.files, dirname(file)), { recursive: true, mode: 0o700 });
        await patchFile(below(path, file), below(this.files, file), clones, signal);
      }
      // Only the patched files are there, and they need only their attributes.
      // rsync would wait for ever at a file that the guest has just replaced by a FIFO.
      const limit = isLive ? [`--timeout=${STALL_SECONDS}`] : [];
      await runCopy([...(await rsyncCommand()), ...flags, ...limit, '--size-only', `${path}/`, `${this.files}/`], {
        signal,
        isLive,
      });
    }, mayPatch);
    if (isLive && changes.changed > 0) await this.#flagMissed();
    return changes;
  }

  /** Makes the tree durable, and ends its updates. */
  async settle(): Promise<void> {
    for (const list of [this.nextIndex, ...Object.values(this.#lists)]) await rm(list, { force: true });
    await syncFileSystem(this.#directory);
    await rm(join(this.#directory, UNSETTLED));
    await syncDirectory(this.#directory);
  }

  /**
   * Flags the entries that the last update has not copied as they were listed. The next index would miss a file whose
   * directory the guest has renamed, and then renamed back.
   */
  async #flagMissed(): Promise<void> {
    const { changed, expected, removed: missed } = this.#lists;
    await writeIndex(this.files, this.nextIndex, { signal: this.#work.signal, isLive: true, only: changed });
    {
      await using lines = await LineWriter.create(missed);
      await mergeIndexes([expected, this.nextIndex], [lines], (wanted, found) => {
        if (wanted !== undefined && (found === undefined || !isAlike(parseEntry(wanted), parseEntry(found))))
          lines.add(unsure(found ?? wanted));
      });
      if (lines.count === 0) return;
    }
    await this.#rewriteIndex(missed, (known, line) => line ?? known);
  }

  async #rewriteIndex(
    other: string,
    choose: (known: string | undefined, line: string | undefined) => string | undefined,
  ) {
    {
      await using lines = await LineWriter.create(this.nextIndex);
      await mergeIndexes([this.index, other], [lines], (known, line) => {
        const chosen = choose(known, line);
        if (chosen !== undefined) lines.add(chosen);
      });
    }
    await rename(this.nextIndex, this.index);
  }
}

/** The path of an entry, as the bytes that an index has. */
function below(directory: string, path: string): Buffer {
  return Buffer.concat([Buffer.from(`${directory}/`), Buffer.from(path, 'latin1')]);
}

/** Whether a file in a folder has a name outside of it too. A guest must then not write to it. */
export async function sharesFiles(folder: string): Promise<boolean> {
  // It prints the first inode whose number of names here is not its number of links.
  const script = `find . ! -type d -links +1 -printf '%i %n\\n' | sort -S 64M -T .. | uniq -c | sed -En '/^ *([0-9]+) [0-9]+ \\1$/!{p;q}'`;
  return (await runTool(['/bin/sh', '-c', script], { within: folder })) !== '';
}
