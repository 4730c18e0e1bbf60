/** Connects exports, imports and uploads with the requests that carry their files. Either side may come first. */
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { N3xError } from '@n3x/core/base/errors';

/** Time limit in ms for a job to wait for its client. */
const CLIENT_WAIT_MS = 60_000;
const POLL_MS = 50;

/** The clients of this host's jobs, by job name. */
export class Clients {
  readonly #pipes = new Map<string, PassThrough>();
  readonly #isActive: (job: string) => boolean;
  readonly #jobNoun: string;

  /** `isActive` says whether a job has not ended yet. `what` precedes its name in errors. */
  constructor(isActive: (job: string) => boolean, what = 'job') {
    this.#jobNoun = what;
    this.#isActive = isActive;
  }

  /** The pipe between a request and its job. Throws `N3X_CONFLICT` for a second request, or a late one. */
  attach(job: string): PassThrough {
    if (this.#pipes.has(job))
      throw new N3xError('N3X_CONFLICT', `${this.#jobNoun} ${job} already has a connected client`);
    if (!this.#isActive(job)) throw new N3xError('N3X_CONFLICT', `${this.#jobNoun} ${job} has ended`);
    const pipe = new PassThrough();
    // Both sides learn of a broken pipe when they use it.
    pipe.on('error', () => pipe.destroy());
    this.#pipes.set(job, pipe);
    return pipe;
  }

  /**
   * Waits for a request to attach to the job, and returns their pipe. Aborting `signal` destroys an unfinished pipe.
   */
  async wait(job: string, signal: AbortSignal): Promise<PassThrough> {
    for (const dueMs = performance.now() + CLIENT_WAIT_MS; performance.now() < dueMs;) {
      signal.throwIfAborted();
      const pipe = this.#pipes.get(job);
      if (pipe !== undefined) {
        signal.addEventListener('abort', () => pipe.writableFinished || pipe.destroy());
        return pipe;
      }
      await sleep(POLL_MS, undefined, { signal });
    }
    throw new N3xError('N3X_TIMEOUT', 'no client connected to transfer the file within a minute');
  }

  /** Forgets the pipes of ended jobs. A finished pipe may still have bytes for its reader. */
  sweep(): void {
    for (const [job, pipe] of this.#pipes) {
      if (this.#isActive(job)) continue;
      if (!pipe.writableFinished) pipe.destroy();
      this.#pipes.delete(job);
    }
  }
}
