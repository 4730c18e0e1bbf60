/** Which runners forward the notifications of their guest's systemd (sd_notify(3)). */

import { join } from 'node:path';
import { readFile } from '../../../base/disk.ts';

const REMEMBERED = 256;

/** Remembers the answer for each runner, because runners never change. */
export class NotifyingRunners {
  readonly #known = new Map<string, boolean>();

  /** Whether the runner with this store path forwards notifications. */
  async has(runner: string): Promise<boolean> {
    const known = this.#known.get(runner);
    if (known !== undefined) return known;
    // microvm.nix lib/runners: only such runners ask for the socket.
    const notifies = (await readFile(join(runner, 'bin/microvm-run'), 'latin1')).includes('NOTIFY_SOCKET');
    if (this.#known.size >= REMEMBERED) this.#known.clear();
    this.#known.set(runner, notifies);
    return notifies;
  }
}
