/** Holds one side of one live migration, for as long as this daemon runs. That side is called a transfer. */

import { describeError } from '@n3x/core/base/errors';
import type { Transfer } from '@n3x/core/ports/live';
import type { Pace } from '../../../base/pace.ts';
import type { Marks } from '../../storage/changes/marks.ts';
import type { VolumeSource } from '../../storage/copy/copy-link.ts';

/** What a live migration needs of the cluster. */
export interface LiveCluster {
  /** Returns the name of another host, and the means to open links to it. */
  source(hostId: number): VolumeSource;
  hasQuorum(): boolean;
  /** Resolves once new taps are on their networks. */
  connectTaps(): Promise<void>;
  /** The host's speed limit for copies. */
  readonly pace: Pace;
}

/** The process of a VM. */
export interface Guest {
  readonly name: string;
  readonly pid: number;
}

/**
 * The state of one transfer on this host. It owns all sockets and timers of the transfer, and closes them when it ends.
 */
export class Session {
  /** What this host reports. Its `move` is the index in the log that identifies the migration. */
  transfer: Transfer;
  /** Resolves when its work has ended. Never rejects. */
  done: Promise<void> = Promise.resolve();
  /** When the guest stopped on its source, on the clock of `performance.now()`. */
  pausedAtMs: number | undefined;
  /** For the receiver: gives the marks that each volume has brought along, by its uid. */
  readonly marks = new Map<string, () => Marks>();
  readonly #ending = new AbortController();
  readonly signal = this.#ending.signal;
  readonly #owned: (() => unknown)[] = [];
  readonly #onChange: () => void;

  constructor(move: number, side: Transfer['side'], onChange: () => void) {
    this.transfer = { move, side, phase: 'copying' };
    this.#onChange = onChange;
  }

  /** The name of the state in which the volumes arrive, in their logs of changes. */
  get arrivalState(): string {
    return `move-${this.transfer.move}`;
  }

  /** Why it has ended. */
  get problem(): string {
    return describeError(this.signal.reason);
  }

  /** Updates the transfer, and reports that to the loop. */
  tell(changes: Partial<Transfer>): void {
    this.transfer = { ...this.transfer, ...changes };
    this.#onChange();
  }

  /** Calls `close` when the session ends. */
  own(close: () => unknown): void {
    if (this.signal.aborted) close();
    else this.#owned.push(close);
  }

  /** Ends the session, and closes all that it owns. Only the first cause is kept. */
  end(cause: unknown): void {
    this.#ending.abort(typeof cause === 'string' ? new Error(cause) : cause);
    for (const close of this.#owned.splice(0)) close();
  }

  /** Settles like `work`, but rejects when the session ends first. */
  within<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.own(() => reject(this.signal.reason));
      work.then(resolve, reject);
    });
  }

  /** Ends the session after `ms`, unless the returned function is called first. */
  limit(ms: number, problem: string): () => void {
    const timer = setTimeout(() => this.end(problem), ms);
    const cancel = (): void => clearTimeout(timer);
    this.own(cancel);
    return cancel;
  }
}
