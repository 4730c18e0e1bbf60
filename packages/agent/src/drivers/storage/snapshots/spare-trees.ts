/**
 * Hands the tree of a folder on from one snapshot of a volume to the next, so that each costs only the changes. In between,
 * it is the `spare` in the directory of any other snapshot of that volume. It goes with the last of them.
 */

import { basename, dirname, join } from 'node:path';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { rename } from '../../../base/disk.ts';
import { exists } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { deleteTree, TREE } from '../folders/folder-tree.ts';
import { FolderPart } from './folder-part.ts';

const SPARE = 'spare';

/** Lists the directories that a pool's snapshots have for a volume, the newest first. */
export type PartsOf = (pool: string, uid: string) => Promise<string[]>;

/** The spare trees of a host. `part` is always the directory of one volume in a snapshot. */
export class SpareTrees {
  readonly #partsOf: PartsOf;
  /** By the uid of the volume. */
  readonly #queue = new KeyedQueue();

  constructor(partsOf: PartsOf) {
    this.#partsOf = partsOf;
  }

  /** Gives a part the spare as its tree, unless it has a tree. If there is no spare, `link` gets a tree to share files with. */
  take(pool: string, part: string, link?: (tree: string) => Promise<void>): Promise<void> {
    return this.#queue.run(basename(part), async () => {
      if (await exists(join(part, TREE))) return;
      const all = await this.#partsOf(pool, basename(part));
      for (const other of all)
        if (await exists(join(other, SPARE))) return await this.#move(join(other, SPARE), join(part, TREE));
      for (const other of link === undefined ? [] : all) {
        const found = await FolderPart.in(other);
        if (found?.tree !== undefined && found.record.isLeftOut !== true) return await link?.(found.tree);
      }
    });
  }

  /** Turns the tree of a part that has ended into the spare. */
  async keep(pool: string, part: string): Promise<void> {
    await this.#handOn(pool, part, [TREE]);
    await deleteTree(join(part, TREE));
  }

  /** Deletes the trees of a part whose snapshot is going. With `isReusable`, one may stay as the spare. */
  async remove(pool: string, part: string, isReusable: boolean): Promise<void> {
    // A full pool cannot rename.
    await this.#handOn(pool, part, isReusable ? [TREE, SPARE] : [SPARE]).catch(() => undefined);
    await this.clear(part);
  }

  /** Deletes the trees of a part. */
  async clear(part: string): Promise<void> {
    for (const name of [TREE, SPARE]) await deleteTree(join(part, name));
  }

  #handOn(pool: string, part: string, names: readonly string[]): Promise<void> {
    return this.#queue.run(basename(part), async () => {
      const all = await this.#partsOf(pool, basename(part));
      for (const other of all) if (await exists(join(other, SPARE))) return;
      for (const name of names)
        if (all[0] !== undefined && (await exists(join(part, name))))
          return await this.#move(join(part, name), join(all[0], SPARE));
    });
  }

  /** The rename is durable before the tree changes. Otherwise a power cut could bring it back as part of a snapshot. */
  async #move(from: string, to: string): Promise<void> {
    await rename(from, to);
    for (const path of [to, from]) await syncDirectory(dirname(path));
  }
}
