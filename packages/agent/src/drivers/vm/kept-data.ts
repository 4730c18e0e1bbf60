/**
 * Manages set-aside data: files that n3x moved away instead of deleting them when it removed a VM or volume. They lie
 * in the state directory and in pools. Only a user deletes them, by name.
 */
import { basename, dirname } from 'node:path';
import type { SetAsideView } from '@n3x/core/api/adoption-routes';
import { describeError } from '@n3x/core/base/errors';
import { type HostFacts, SET_ASIDE_MAX } from '@n3x/core/model/host/host';
import type { JournalPort } from '@n3x/core/ports/journal';
import { openTree, rm } from '../../base/disk.ts';
import { DriverFailure } from '../../base/failure.ts';
import { assertNoMounts, mountPointsIn } from '../../base/mounts.ts';
import { type SetAside, setAsideIn } from '../../base/set-aside.ts';
import type { TreeEntry } from '../../base/tree.ts';
import { Watcher } from '../../base/watcher.ts';
import type { Layout } from '../microvm/layout.ts';
import type { VolumeStore } from '../storage/volumes/volume-store.ts';
import type { Orphan } from './orphans.ts';

/** Time in ms between two searches, by which n3x notices that a user has moved data away or deleted it. */
const POLL_MS = 30_000;
/** Maximum number of items in a list. */
const LISTED_MAX = 1000;
/** Time limit in ms for measuring all items. */
const MEASURE_MS = 3000;
const BLOCK_BYTES = 512;

/** Where to search. */
export interface KeptDataOptions {
  readonly layout: Layout;
  readonly stateDir: string;
  readonly store: Pick<VolumeStore, 'pools' | 'reads'>;
  readonly journal: Pick<JournalPort, 'log'>;
}

type Size = Pick<SetAsideView, 'usedBytes' | 'mayBeLarger'>;

/**
 * Adds the disk usage of a tree to `size`. If the tree cannot be read in full, or not before `untilMs`, it sets
 * `mayBeLarger`.
 */
async function addSize(entry: TreeEntry, size: Size, untilMs: number): Promise<void> {
  size.usedBytes += (entry.stats?.blocks ?? 0) * BLOCK_BYTES;
  if (entry.refusal() !== undefined) size.mayBeLarger = true;
  for await (const child of entry.children()) {
    if (performance.now() > untilMs) {
      size.mayBeLarger = true;
      return;
    }
    await addSize(child, size, untilMs);
  }
}

/** Finds, measures and deletes set-aside data. */
export class KeptData {
  readonly #options: KeptDataOptions;
  readonly #watcher = new Watcher({
    inspect: async () => (await this.#find()).slice(0, SET_ASIDE_MAX).map(({ name }) => name),
    report: (setAside) => {
      this.facts = { setAside };
      this.#onChange();
    },
    onError: (error) => this.#options.journal.log('warn', 'microvm.setAsideUnread', { error: describeError(error) }),
    pollMs: POLL_MS,
  });
  #onChange = (): void => undefined;
  /** The names of the set-aside data, which the host reports to the cluster. Empty before the first search. */
  facts: Pick<HostFacts, 'setAside'> = {};

  constructor(options: KeptDataOptions) {
    this.#options = options;
  }

  /** Keeps {@link facts} current until the signal aborts. */
  watch(signal: AbortSignal, onChange: () => void): void {
    if (signal.aborted) return;
    this.#onChange = onChange;
    signal.addEventListener('abort', () => void this.#watcher.stop(), { once: true });
    void this.#watcher.start();
  }

  /** Searches again soon. */
  refresh(): void {
    void this.#watcher.observe();
  }

  /**
   * Lists all set-aside data with sizes, the newest first. Then lists the file systems that are mounted in directories
   * without a VM.
   */
  async list(): Promise<SetAsideView[]> {
    const { layout } = this.#options;
    const found = (await this.#find()).slice(0, LISTED_MAX);
    const views: SetAsideView[] = [];
    for (const { name, owner, path } of found) {
      const size: Size = { usedBytes: 0 };
      await using parent = await openTree(dirname(path));
      await using entry = await parent.child(basename(path));
      if (entry === undefined) continue;
      await addSize(entry, size, performance.now() + MEASURE_MS / found.length);
      views.push({ what: name, owner, path, ...size });
    }
    for (const owner of await layout.names()) {
      if ((await layout.claim(owner)).kind !== 'free') continue;
      for (const path of await mountPointsIn(layout.directory(owner)))
        views.push({ what: path, owner, path, usedBytes: 0, mayBeLarger: true, isMounted: true });
    }
    this.refresh();
    return views.slice(0, LISTED_MAX);
  }

  /** Deletes the data with this name or path. Undefined when there is none. Rejects with a `DriverFailure` or a system error. */
  async delete(what: string): Promise<Orphan | undefined> {
    // `list` also shows mounted file systems. Refuse to delete one.
    if ((await mountPointsIn(this.#options.stateDir)).includes(what)) await assertNoMounts(what);
    const [found, other] = (await this.#find()).filter(({ name, path }) => what === name || what === path);
    if (found === undefined) return undefined;
    if (other !== undefined) {
      throw new DriverFailure('Ambiguous', `name it by its path: ${found.path} or ${other.path}`, false);
    }
    await assertNoMounts(found.path);
    await rm(found.path, { recursive: true, force: true });
    if (found.link !== undefined) await rm(found.link, { force: true });
    this.refresh();
    return { kind: 'directory', what, why: `was set aside when ${found.owner} was removed`, ours: false };
  }

  async #find(): Promise<SetAside[]> {
    const { stateDir, store } = this.#options;
    // A pool that fails is skipped here. The volume driver reports it.
    const inPools = store.pools.map(({ name, path }) => store.reads.run(name, () => setAsideIn(path)).catch(() => []));
    const found = (await Promise.all([setAsideIn(stateDir), ...inPools])).flat();
    const distinct = new Map(found.map((one) => [one.path, one]));
    return [...distinct.values()].sort((a, b) => b.time.localeCompare(a.time));
  }
}
