/**
 * Keeps the flake sources of guests in this host's Nix store. Each source has a GC root in one directory, named like
 * its store path, so the garbage collector leaves it alone.
 */

import { basename, join } from 'node:path';
import { lstat, lutimes, mkdir, readdir, rm, symlink, writeFile } from '../base/disk.ts';
import { exists } from '../base/files.ts';
import { KeyedQueue } from '../base/keyed-queue.ts';

/** Directory of the roots, beside those of VMs. VM names never begin with a dot. */
const ROOTS_DIRECTORY = '.sources';
/** Ending of the file that marks a copy in progress. Nix unpacks in place, so a crash can leave half a source. */
const COPYING = '.copying';
/**
 * Time in ms for which a source stays rooted after its last use. This covers a running build, because the log names a
 * source only once the build that uses it has ended.
 */
const GRACE_MS = 3_600_000;

/** The sources that this host holds. */
export class SourceStore {
  readonly #roots: string;
  readonly #queue = new KeyedQueue();

  constructor(gcrootsDir: string) {
    this.#roots = join(gcrootsDir, ROOTS_DIRECTORY);
  }

  /**
   * Roots a store path, and returns whether the host has it. If the path is missing or half copied, it calls `copy`,
   * which returns whether it fetched the path. No process is started for a path that is present.
   */
  hold(path: string, copy?: () => Promise<boolean>): Promise<boolean> {
    const root = join(this.#roots, basename(path));
    return this.#queue.run(root, async () => {
      await mkdir(this.#roots, { recursive: true });
      if (!(await exists(root))) await symlink(path, root);
      await lutimes(root, new Date(), new Date());
      const copyingMark = `${root}${COPYING}`;
      if ((await exists(path)) && !(await exists(copyingMark))) return true;
      if (copy === undefined) return false;
      await writeFile(copyingMark, '');
      const isCopied = await copy();
      if (isCopied || !(await exists(path))) await rm(copyingMark, { force: true });
      return isCopied;
    });
  }

  /** Roots these paths, and releases the others unless they were in use lately. */
  async keepOnly(paths: ReadonlySet<string>): Promise<void> {
    for (const path of paths) await this.hold(path);
    const kept = new Set([...paths].map((path) => basename(path)));
    for (const name of (await exists(this.#roots)) ? await readdir(this.#roots) : []) {
      if (kept.has(name) || name.endsWith(COPYING)) continue;
      const root = join(this.#roots, name);
      await this.#queue.run(root, async () => {
        if (Date.now() - (await lstat(root)).mtimeMs > GRACE_MS) await rm(root);
      });
    }
  }
}
