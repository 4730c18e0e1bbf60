/**
 * Pauses a guest of cloud-hypervisor or firecracker before its disk is full, and resumes it when there is room (`headroomIn`).
 * The kernel reports no change of free space, so each guard measures it, and more often as it shrinks.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { headroomIn } from '@n3x/core/model/volume/headroom';
import { discard } from '../../../base/guarded-files.ts';
import { askApi, isPausedAt, setPaused, withApi } from '../../guests/http-apis.ts';
import { noteFile, PAUSES } from '../../guests/running-guests.ts';
import type { Layout } from '../../microvm/layout.ts';
import type { Gauge } from './guest-rooms.ts';

const ANSWER_TIMEOUT_MS = 10_000;
/** Time in ms between two searches for the guest's disks. It doubles, because a new process has not opened them yet. */
const SEARCH_MS = { first: 100, max: 30_000 };
/** Time in ms before the next attempt after a failure, and between two measurements for a paused guest. */
const REST_MS = 500;
/** The next n3xd resumes a guest that has this file. */
const NOTE = noteFile('pool-full');

export interface RoomGuardOptions {
  readonly name: string;
  readonly pid: number;
  readonly layout: Layout;
  readonly gauges: () => Promise<Gauge[]>;
  readonly onChange: () => void;
  /** Gets only the first of several failures in a row. */
  readonly onError: (error: unknown) => void;
}

/** The guard of one process. */
export class RoomGuard {
  readonly #options: RoomGuardOptions;
  readonly #abort = new AbortController();
  #wakeUp = new AbortController();
  #pools = '';
  /** Set while the guard has paused the guest. `late` if the space had run out by then. */
  pause: 'in-time' | 'late' | undefined;

  constructor(options: RoomGuardOptions) {
    this.#options = options;
    this.#run().catch((error: unknown) => this.#abort.signal.aborted || options.onError(error));
  }

  /** A paused guest stays so. */
  stop(): void {
    this.#abort.abort();
    this.#wakeUp.abort();
  }

  /** Searches for the guest's disks at once if its volumes are in other pools than before. */
  expectIn(pools: readonly string[]): void {
    if (pools.join() === this.#pools) return;
    this.#pools = pools.join();
    this.#wakeUp.abort();
  }

  async #run(): Promise<void> {
    const { name, layout, gauges: search, onError } = this.#options;
    const { signal } = this.#abort;
    if (await layout.has(name, NOTE)) this.pause = 'in-time';
    let gauges: Gauge[] = [];
    let searchMs = SEARCH_MS.first;
    let searchAtMs = 0;
    let hasFailed = false;
    while (!signal.aborted) {
      let waitMs = REST_MS;
      try {
        if (this.#wakeUp.signal.aborted) {
          this.#wakeUp = new AbortController();
          searchAtMs = 0;
          searchMs = SEARCH_MS.first;
        }
        if (performance.now() >= searchAtMs) {
          gauges = await search();
          searchAtMs = performance.now() + searchMs;
          searchMs = Math.min(SEARCH_MS.max, 2 * searchMs);
        }
        waitMs = Math.min(await this.#step(gauges), searchAtMs - performance.now());
        hasFailed = false;
      } catch (error) {
        if (!hasFailed && !signal.aborted) onError(error);
        hasFailed = true;
      }
      await sleep(Math.max(1, waitMs), undefined, { signal: this.#wakeUp.signal, ref: false }).catch(() => undefined);
    }
  }

  /** Returns the time in ms until the next step. */
  async #step(gauges: readonly Gauge[]): Promise<number> {
    const rooms = (await Promise.all(gauges.map((measure) => measure()))).flatMap((room) => room ?? []);
    const { mustPause, hasRunOut, nextMs } = headroomIn(rooms, this.pause !== undefined);
    if (!mustPause && this.pause === undefined) return nextMs;
    const { name, pid, layout } = this.#options;
    await PAUSES.run(String(pid), () => (mustPause ? this.#pauseGuest(hasRunOut) : this.#resumeGuest()));
    // The note may be on the full disk, so it must not hold up the pause, and may need several attempts.
    if (this.pause !== undefined && !(await layout.has(name, NOTE))) await layout.writeFile(name, NOTE, '');
    return this.pause === undefined ? nextMs : REST_MS;
  }

  /** A guest that somebody else has paused is theirs to resume. If they do, the next step pauses it. */
  async #pauseGuest(hasRunOut: boolean): Promise<void> {
    const { pid, onChange } = this.#options;
    await withApi(pid, this.#abort.signal, async (lines, api) => {
      if (await isPausedAt(lines, api, ANSWER_TIMEOUT_MS)) return;
      // The request may take effect although its answer is lost.
      this.pause = hasRunOut ? 'late' : 'in-time';
      await askApi(lines, api.pause, ANSWER_TIMEOUT_MS).finally(onChange);
    });
  }

  async #resumeGuest(): Promise<void> {
    const { name, pid, layout, onChange } = this.#options;
    await setPaused(pid, false, ANSWER_TIMEOUT_MS, this.#abort.signal);
    await discard(layout.path(name, NOTE));
    this.pause = undefined;
    onChange();
  }
}
