/**
 * Keeps the last hand-over of the host's configuration in n3xd's runtime directory. So it outlives n3xd, and waits for a
 * cluster or a quorum. It ends with the boot, because the next one may be of another configuration.
 */
import { join } from 'node:path';
import { type HandOver, handOverSchema } from '@n3x/core/api/deploy-routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { rm } from '../base/disk.ts';
import { readIfThere } from '../base/files.ts';
import { KeyedQueue } from '../base/keyed-queue.ts';

export class HandOvers {
  readonly #path: string;
  readonly #onChange: (handOver: HandOver | undefined) => void;
  readonly #queue = new KeyedQueue();

  constructor(runDir: string, onChange: (handOver: HandOver | undefined) => void) {
    this.#path = join(runDir, 'deploy.json');
    this.#onChange = onChange;
  }

  /** Passes the stored hand-over on again, for a new member. One that another version of n3xd has written may not count. */
  repeat(): Promise<void> {
    return this.#queue.run('', async () => {
      const stored = handOverSchema.safeParse(parseJson((await readIfThere(this.#path)) ?? '')).data;
      if (stored !== undefined) this.#onChange(stored);
    });
  }

  /** Replaces or removes the hand-over. Rejects with `N3X_STORAGE`. */
  set(handOver: HandOver | undefined): Promise<void> {
    return this.#queue.run('', async () => {
      try {
        if (handOver === undefined) await rm(this.#path, { force: true });
        else await writeFileAtomically(this.#path, JSON.stringify(handOver), 0o600);
      } catch (cause) {
        throw new N3xError('N3X_STORAGE', `cannot write ${this.#path}: ${describeError(cause)}`, { cause });
      }
      this.#onChange(handOver);
    });
  }
}
