/** Tells when a file or folder of secrets changes, or when a link on the way to it does. It uses inotify. */
import { type FSWatcher, watch } from 'node:fs';
import { join } from 'node:path';
import { lstat, readlink } from '../base/disk.ts';
import { errorCode, isMissing, unlessMissing } from '../base/files.ts';

/** Time in ms from a change to its report. It doubles while changes keep coming, because each may cost an entry in the log. */
const DELAY_MS = { first: 100, last: 30_000 } as const;
/** After this time in ms without a change, the delay is short again. */
const QUIET_MS = 2_000;
/** Time in ms until sources are read again whose change may give no event. */
const RETRY_MS = 45_000;
/** The kernel's limit of links in one path. */
const LINKS_MAX = 40;

/** Watches the sources of one VM. It reports one change, and must then be set up again, as the sources are read. */
export class SourceWatch {
  readonly #onChange: () => void;
  #watchers: FSWatcher[] = [];
  #timer: NodeJS.Timeout | undefined;
  #retry: NodeJS.Timeout | undefined;
  #delayMs: number = DELAY_MS.first;
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Watches each step of a path, up to the first one that is missing. */
  async addPath(path: string): Promise<void> {
    const steps = path.split('/');
    let folder = '/';
    let links = 0;
    for (let name = steps.shift(); name !== undefined && links < LINKS_MAX; name = steps.shift()) {
      if (name === '') continue;
      this.addFolder(folder, name);
      const next = join(folder, name);
      const found = await unlessMissing(lstat(next));
      if (found === undefined) return;
      if (!found.isSymbolicLink()) {
        folder = next;
        continue;
      }
      links++;
      const target = await readlink(next);
      steps.unshift(...target.split('/'));
      if (target.startsWith('/')) folder = '/';
    }
  }

  /** Watches the entries of a folder, or only one of them. */
  addFolder(folder: string, only?: string): void {
    try {
      const watcher = watch(folder, { persistent: false }, (_event, name) => {
        if (only === undefined || name === only) this.#changed();
      });
      this.#watchers.push(watcher.on('error', () => this.#changed()));
    } catch (error) {
      // These mean that inotify has no watches or no instances left.
      if (errorCode(error) === 'ENOSPC' || errorCode(error) === 'EMFILE') this.retry();
      // The watch of its parent has seen a missing folder go.
      else if (!isMissing(error)) throw error;
    }
  }

  /** Reports a change after a while even without an event. A mount gives none. */
  retry(): void {
    this.#retry ??= setTimeout(() => this.#changed(), RETRY_MS).unref();
  }

  #changed(): void {
    if (this.#timer !== undefined) return;
    const isQuiet = performance.now() - this.#reportedAtMs > QUIET_MS;
    this.#delayMs = isQuiet ? DELAY_MS.first : Math.min(2 * this.#delayMs, DELAY_MS.last);
    this.#timer = setTimeout(() => {
      this.clear();
      this.#reportedAtMs = performance.now();
      this.#onChange();
    }, this.#delayMs).unref();
  }

  /** Watches nothing any more. */
  clear(): void {
    clearTimeout(this.#timer);
    clearTimeout(this.#retry);
    this.#timer = undefined;
    this.#retry = undefined;
    for (const watcher of this.#watchers) watcher.close();
    this.#watchers = [];
  }
}
