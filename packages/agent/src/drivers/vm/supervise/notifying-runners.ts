/** Which runners forward the notifications of their guest's systemd (sd_notify(3)). */

import { join } from 'node:path';
import { readFile } from '../../../base/disk.ts';

const CACHE_SIZE_MAX = 256;

/** Remembers the answer for each runner, because runners never change. */
export class NotifyingRunners {
  readonly #known = new Map<string, boolean>();

  /** Whether the runner with this store path forwards notifications. */
  async has(runner: string): Promise<boolean> {
    const known = this.#known.get(runner);
    if (known !== undefined) return known;
    // In microvm.nix's lib/runners, only runners that forward notifications mention this variable.
    const notifies = (await readFile(join(runner, 'bin/microvm-run'), 'latin1')).includes('NOTIFY_SOCKET');
    if (this.#known.size >= CACHE_SIZE_MAX) this.#known.clear();
    this.#known.set(runner, notifies);
    return notifies;
  }
}
