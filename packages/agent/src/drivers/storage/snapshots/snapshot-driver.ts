/**
 * The snapshot driver of a host. It takes, fetches and deletes snapshots for the daemon's loop, and reports what it
 * finds. A view is a snapshot that reads from the volume itself (volume-view.ts).
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Mark } from '@n3x/core/ports/mark';
import type { ObservedSnapshot, SnapshotAction, SnapshotPort } from '@n3x/core/ports/snapshots';
import type { VolumeOutcome } from '@n3x/core/ports/volumes';
import { DriverFailure, failedOutcome } from '../../../base/failure.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { Watcher } from '../../../base/watcher.ts';
import type { RunningGuest } from '../../guests/running-guests.ts';
import { LiveCopies } from './live-copies.ts';
import { type TakeContext, takeSnapshot } from './snapshot-take.ts';

/** Time in ms between two listings of the pools. They read only the snapshots that have changed. */
const POLL_MS = 10_000;
/**
 * Minimum time in ms between two checks while a view is open, because a view fills its pool as fast as its guest
 * writes. The pause grows to 20 times the duration of a slow check.
 */
const VIEW_POLL_MS = 1_000;
/** Time in ms that running actions get to finish when n3xd ends. */
const CLOSE_MS = 2_000;

export interface SnapshotDriverOptions extends TakeContext {
  readonly journal: JournalPort;
  /** Copies a snapshot from another host into `snapshots`. It must end soon after the signal. */
  readonly fetch: (action: Extract<SnapshotAction, { type: 'fetch' }>, signal: AbortSignal) => Promise<void>;
  /** Must be shared with all other code that starts QEMU jobs in guests. Default: a new instance. */
  readonly copies?: LiveCopies;
  /** Finds the guests in which an earlier n3xd has begun to copy volumes. */
  readonly copying?: () => Promise<readonly RunningGuest[]>;
  /** Called when an action has ended, with the token that `perform` got for it. */
  readonly onDone: (token: number, outcome: VolumeOutcome) => void;
  /** Called with all snapshots in the pools when they changed. */
  readonly onObserved: (snapshots: readonly ObservedSnapshot[]) => void;
}

export class SnapshotDriver implements SnapshotPort {
  readonly #options: SnapshotDriverOptions;
  readonly #queue = new KeyedQueue();
  readonly #copies: LiveCopies;
  /** The actions other than `drop` that run or wait. */
  readonly #running = new Set<{ readonly id: string; readonly abort: AbortController }>();
  /** The uids of the volumes that are known to be fragmented. */
  readonly #fragmented = new Set<string>();
  /** The ids of the unreadable snapshots that have been logged. */
  readonly #unreadable = new Set<string>();
  /** Why the last drop of a snapshot has failed, by id. */
  readonly #dropErrors = new Map<string, string>();
  #hasViews = false;
  readonly #watcher = new Watcher({
    inspect: () => this.#options.snapshots.survey((id, error) => this.#logUnreadable(id, error)),
    report: (found) => {
      this.#hasViews = found.some(({ isView, isWhole }) => isView === true && isWhole);
      this.#options.onObserved(found);
    },
    onError: (error) => this.#options.journal.log('error', 'snapshot.lookFailed', { error: String(error) }),
    pollMs: (tookMs) => (this.#hasViews ? Math.min(POLL_MS, Math.max(VIEW_POLL_MS, 20 * tookMs)) : POLL_MS),
  });

  constructor(options: SnapshotDriverOptions) {
    this.#options = options;
    this.#copies = options.copies ?? new LiveCopies(options.journal);
    options.snapshots.onProgress = () => void this.#watcher.observe();
  }

  /** Starts to watch. The first report follows. */
  start(): void {
    const { snapshots, journal } = this.#options;
    snapshots.sweep().catch((error: unknown) => journal.log('error', 'snapshot.sweepFailed', { error: String(error) }));
    this.#recover().catch((error: unknown) => journal.log('error', 'snapshot.sweepFailed', { error: String(error) }));
    void this.#watcher.start();
  }

  /** Reports the snapshots even if nothing has changed, for a new listener. */
  observeAgain(): void {
    this.#options.snapshots.wake();
    void this.#watcher.observeAndReport();
  }

  perform(token: number, action: SnapshotAction): void {
    // n3xd is ending. The next daemon performs the action.
    if (this.#watcher.isStopped) return;
    const { id } = action;
    const running = { id, abort: new AbortController() };
    if (action.type === 'drop') for (const other of this.#running) if (other.id === id) other.abort.abort();
    if (action.type !== 'drop') this.#running.add(running);
    void this.#queue.run(id, async () => {
      let outcome: VolumeOutcome = { ok: true };
      try {
        await this.#act(action, running.abort.signal);
      } catch (error) {
        outcome = failedOutcome(error);
        if (!(error instanceof DriverFailure) && !running.abort.signal.aborted) {
          const fields = { snapshot: id, action: action.type, error: String(error) };
          this.#options.journal.log('error', 'snapshot.actionFailed', fields);
        }
      }
      this.#running.delete(running);
      if (action.type === 'drop' && !outcome.ok) this.#dropErrors.set(id, outcome.message);
      else this.#dropErrors.delete(id);
      // Report the action's effect first, so that whoever learns of the completion finds current facts.
      this.#options.snapshots.wake(id);
      await this.#watcher.observe();
      if (!this.#watcher.isStopped) this.#options.onDone(token, outcome);
    });
  }

  /** Reads all snapshots, and resolves once they are reported. */
  observe(): Promise<void> {
    this.#options.snapshots.wake();
    return this.#watcher.observe();
  }

  /**
   * Tells whether anything of a snapshot remains in the pools. Returns undefined if not, the reason if it cannot be
   * dropped or read, and otherwise an empty string. `isOwn` gets the mark that names a snapshot's creator.
   */
  async remains(id: string, isOwn: (mark: Mark) => boolean): Promise<string | undefined> {
    const wasBusy = this.#queue.keys().has(id);
    let problem = this.#dropErrors.get(id);
    this.#options.snapshots.wake(id);
    const found = await this.#options.snapshots.survey((unreadable, error) => {
      if (unreadable === id) problem ??= describeError(error);
    });
    const isHere = found.some((one) => one.id === id && one.mark !== undefined && isOwn(one.mark));
    return problem ?? (isHere || wasBusy || this.#queue.keys().has(id) ? '' : undefined);
  }

  /** Aborts running fetches, whose durable parts stay, and copies of running guests. Resolves once no action is left. */
  async abortFetches(): Promise<void> {
    for (const { abort } of this.#running) abort.abort();
    await this.#queue.idle();
  }

  /**
   * Stops reporting and aborts what it can. It does not wait long for a `take` of a stopped VM, which may copy for
   * minutes while the host's lease runs out. The next daemon repeats every take.
   */
  async close(): Promise<void> {
    void this.#watcher.stop();
    this.#copies.close();
    await Promise.race([this.abortFetches(), sleep(CLOSE_MS, undefined, { ref: false })]);
  }

  /** Removes the QEMU jobs that an earlier n3xd has left in guests. */
  async #recover(): Promise<void> {
    await Promise.all(((await this.#options.copying?.()) ?? []).map((guest) => this.#copies.recover(guest)));
  }

  async #act(action: SnapshotAction, signal: AbortSignal): Promise<void> {
    switch (action.type) {
      case 'take':
        return await takeSnapshot(this.#options, action, {
          copies: this.#copies,
          fragmented: this.#fragmented,
          signal,
        });
      case 'fetch':
        return await this.#options.fetch(action, signal);
      case 'release':
        return await this.#options.snapshots.release(action.id);
      case 'drop':
        return await this.#options.snapshots.drop(action.id);
    }
  }

  /** Logs each unreadable snapshot only once, because the checks repeat. */
  #logUnreadable(id: string, error: unknown): void {
    if (this.#unreadable.has(id)) return;
    this.#unreadable.add(id);
    this.#options.journal.log('error', 'snapshot.unreadable', { snapshot: id, error: String(error) });
  }
}
