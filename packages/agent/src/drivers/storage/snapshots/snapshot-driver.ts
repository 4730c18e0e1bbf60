/** The snapshot driver of a host. It performs the loop's actions on snapshots and reports what it finds. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { ObservedSnapshot, SnapshotAction, SnapshotPort } from '@n3x/core/ports/snapshots';
import type { VolumeOutcome } from '@n3x/core/ports/volumes';
import { DriverFailure, failedOutcome } from '../../../base/failure.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import { type TakeContext, takeSnapshot } from './snapshot-take.ts';

/** Time in ms between two checks of the pools. */
const LOOK_MS = 10_000;
/** Time in ms that actions get when n3xd ends. */
const CLOSE_MS = 2_000;

/** Options of the driver. */
export interface SnapshotDriverOptions extends TakeContext {
  readonly journal: JournalPort;
  /** Copies a snapshot from another host into `snapshots`. It must end soon after the signal. */
  readonly fetch: (action: Extract<SnapshotAction, { type: 'fetch' }>, signal: AbortSignal) => Promise<void>;
  readonly onDone: (token: number, outcome: VolumeOutcome) => void;
  /** Called with all snapshots in the pools when they changed. */
  readonly onObserved: (snapshots: readonly ObservedSnapshot[]) => void;
}

/** The snapshot driver. */
export class SnapshotDriver implements SnapshotPort {
  readonly #options: SnapshotDriverOptions;
  readonly #queue = new KeyedQueue();
  /** Fetches that run or wait. */
  readonly #fetches = new Set<{ readonly id: string; readonly abort: AbortController }>();
  readonly #unreadable = new Set<string>();
  #timer: NodeJS.Timeout | null = null;
  #reported = '';
  #looking: Promise<void> = Promise.resolve();
  #nextLook: Promise<void> | null = null;
  #closed = false;

  constructor(options: SnapshotDriverOptions) {
    this.#options = options;
    options.snapshots.onProgress = () => void this.observe();
  }

  /** Starts to watch. The first report follows. */
  start(): void {
    const { snapshots, journal } = this.#options;
    snapshots.sweep().catch((error: unknown) => journal.log('error', 'snapshot.sweepFailed', { error: String(error) }));
    void this.observe();
    this.#timer = setInterval(() => void this.observe(), LOOK_MS);
  }

  /** Reports the snapshots even if nothing has changed, because there is a new receiver. */
  observeAgain(): void {
    this.#reported = '';
    void this.observe();
  }

  perform(token: number, action: SnapshotAction): void {
    // The next daemon will do it.
    if (this.#closed) return;
    const { id } = action;
    const running = { id, abort: new AbortController() };
    if (action.type === 'drop') for (const fetch of this.#fetches) if (fetch.id === id) fetch.abort.abort();
    if (action.type === 'fetch') this.#fetches.add(running);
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
      this.#fetches.delete(running);
      // Report the results first, so that whoever learns of the completion finds current facts.
      await this.observe();
      if (!this.#closed) this.#options.onDone(token, outcome);
    });
  }

  /** Checks the pools, and resolves once their current content is reported. */
  observe(): Promise<void> {
    // A running check may have missed the latest changes, so another one must follow.
    this.#nextLook ??= this.#looking.then(() => {
      this.#nextLook = null;
      this.#looking = this.#look();
      return this.#looking;
    });
    return this.#nextLook;
  }

  /** Aborts running fetches. Their durable parts stay. Resolves once no action is left. */
  async abortFetches(): Promise<void> {
    for (const { abort } of this.#fetches) abort.abort();
    await this.#queue.idle();
  }

  /**
   * Stops reporting and aborts running fetches. It does not wait long for a `take`, which may copy for minutes while the
   * host's lease runs out. The next daemon repeats that.
   */
  async close(): Promise<void> {
    this.#closed = true;
    if (this.#timer !== null) clearInterval(this.#timer);
    await Promise.race([this.abortFetches(), sleep(CLOSE_MS, undefined, { ref: false })]);
  }

  async #act(action: SnapshotAction, signal: AbortSignal): Promise<void> {
    switch (action.type) {
      case 'take':
        return await takeSnapshot(this.#options, action);
      case 'fetch':
        return await this.#options.fetch(action, signal);
      case 'drop':
        return await this.#options.snapshots.drop(action.id);
    }
  }

  async #look(): Promise<void> {
    try {
      const found = await this.#options.snapshots.list((id, error) => this.#isUnreadable(id, error));
      const text = JSON.stringify(found);
      if (this.#closed || text === this.#reported) return;
      this.#reported = text;
      this.#options.onObserved(found);
    } catch (error) {
      this.#options.journal.log('error', 'snapshot.lookFailed', { error: String(error) });
    }
  }

  /** Logs each unreadable snapshot only once, because the checks repeat. */
  #isUnreadable(id: string, error: unknown): void {
    if (this.#unreadable.has(id)) return;
    this.#unreadable.add(id);
    this.#options.journal.log('error', 'snapshot.unreadable', { snapshot: id, error: String(error) });
  }
}
