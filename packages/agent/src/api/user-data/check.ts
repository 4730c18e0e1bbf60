/**
 * Checks cloud-init user-data in a worker thread, so that no input can block the event loop. Only that thread loads the
 * YAML parser.
 */
import { once } from 'node:events';
import { extname, join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { describeError } from '@n3x/core/base/errors';
import type { Note } from '@n3x/core/model/note';
import { Slots } from '../../base/slots.ts';
import { clientGone, withDeadline } from '../../base/waiting.ts';
import { invalid } from '../calls/problems.ts';
import type { Flaw } from './cloud-config.ts';

const PROGRAM = join(import.meta.dirname, `user-data-thread${extname(import.meta.filename)}`);
/** Time limit in ms for checking one user-data document. */
const LIMIT_MS = 30_000;
/** Time in ms for which an idle thread waits for the next document. A collection may have a thousand. */
const IDLE_MS = 5_000;
const HEAP_MIB = 256;

/** Checks documents one at a time in a worker thread, which starts on demand and ends when idle. */
export class UserDataCheck {
  readonly #program: string;
  readonly #limitMs: number;
  readonly #slots = new Slots(1);
  #worker: Worker | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  /** Only tests pass arguments. */
  constructor(program = PROGRAM, limitMs = LIMIT_MS) {
    this.#program = program;
    this.#limitMs = limitMs;
  }

  /** Rejects with `N3X_INVALID` if cloud-init would skip the text. Resolves with a note if that is not certain. */
  async check(text: string, signal?: AbortSignal): Promise<Note[]> {
    let flaw: Flaw | undefined;
    try {
      flaw = await this.#slots.run(() => this.#checkInWorker(text), signal);
    } catch (cause) {
      if (signal?.aborted) throw clientGone({ cause });
      return [{ code: 'UserDataDoubtful', message: `the user-data was not checked: ${describeError(cause)}` }];
    }
    if (flaw === undefined) return [];
    if (!flaw.isCertain)
      return [{ code: 'UserDataDoubtful', message: `cloud-init may skip some of the user-data: ${flaw.text}` }];
    throw invalid([{ path: '', steps: [], message: `cloud-init would ignore this user-data: ${flaw.text}` }]);
  }

  async #checkInWorker(text: string): Promise<Flaw | undefined> {
    clearTimeout(this.#idleTimer);
    const worker = this.#worker ?? this.#start();
    worker.postMessage(text);
    try {
      const [flaw] = await withDeadline(once(worker, 'message'), this.#limitMs, 'reading it', () => undefined);
      worker.unref();
      this.#idleTimer = setTimeout(() => this.#stopWorker(worker), IDLE_MS).unref();
      return flaw;
    } catch (error) {
      this.#stopWorker(worker);
      throw error;
    }
  }

  #start(): Worker {
    const worker = new Worker(this.#program, { execArgv: [], resourceLimits: { maxOldGenerationSizeMb: HEAP_MIB } });
    // An error between two texts must not end n3xd.
    worker.on('error', () => this.#stopWorker(worker));
    this.#worker = worker;
    return worker;
  }

  #stopWorker(worker: Worker): void {
    if (this.#worker === worker) this.#worker = undefined;
    void worker.terminate();
  }
}

/** The check that all requests share. */
export const USER_DATA = new UserDataCheck();
