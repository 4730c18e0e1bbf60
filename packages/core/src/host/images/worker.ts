/** The worker that runs the reconciler of a host's images, starts its actions, and proposes its reports. */
import type { ClusterState } from '../../machine/state/state.ts';
import type { ImageProgress } from '../../model/image/image.ts';
import type { DriverOutcome } from '../../ports/driver.ts';
import type { DriverInput } from '../../ports/driver-input.ts';
import type { ImageAction, ObservedImage } from '../../ports/images.ts';
import { type ActionFailure, Attempts } from '../attempts.ts';
import { isOwnMark, ownMarks } from '../marks.ts';
import { type Schedule, type Turn, Worker } from '../worker.ts';
import { imageFor, reconcileImages } from './reconcile.ts';

/** Shortest time in ms between two reports of progress. Each is an entry in the log. */
const REPORT_MS = 2_000;

/**
 * Runs one action at a time for each image, except that a `drop` (deleting the local copy) may abort another action.
 */
export class ImageWorker extends Worker<'images', ImageAction> {
  readonly #attempts = new Attempts<{ readonly failure: ActionFailure }>();
  /**
   * Actions that have just succeeded. They must not repeat at once if the next observation does not show their effect
   * yet.
   */
  readonly #successes = new Attempts<object>();
  /** By image id: the highest byte count of the running action, and the progress to report. */
  readonly #progress = new Map<string, { bytes: number; readonly reported: ImageProgress; readonly atMs: number }>();
  /** All images on the disks, whichever host or cluster left them; null before the first observation. */
  #found: readonly ObservedImage[] | null = null;
  protected override readonly schedule: Schedule = {
    needs: 'images',
    settles: true,
    revision: (state) => state.table('image').version + state.table('snapshot').version,
  };

  override handle(input: DriverInput, nowMs: number): void {
    if (input.type === 'imageDone') this.#done(input.token, input.outcome, nowMs);
    if (input.type === 'imageMoved') this.#recordProgress(input.token, input.progress, nowMs);
    if (input.type !== 'imagesObserved') return;
    this.#found = input.images;
    this.wake();
  }

  #recordProgress(token: number, progress: ImageProgress, nowMs: number): void {
    const id = this.running.get(token)?.id;
    if (id === undefined) return;
    const before = this.#progress.get(id);
    const bytes = Math.max(before?.bytes ?? 0, progress.bytes);
    if (before?.reported.step === progress.step && nowMs - before.atMs < REPORT_MS) before.bytes = bytes;
    else this.#progress.set(id, { bytes, reported: progress, atMs: nowMs });
  }

  #done(token: number, outcome: DriverOutcome, nowMs: number): void {
    const action = this.ended(token);
    if (action === undefined) return;
    const { id, type } = action;
    // An attempt counts as progress only if it gets further than all earlier ones, because some servers always restart
    // a download from the beginning.
    const copiedBytes = Math.max(this.#progress.get(id)?.bytes ?? 0, this.#attempts.of(id, type)?.copiedBytes ?? 0);
    this.#progress.delete(id);
    if (outcome.ok) {
      this.#attempts.delete(id);
      this.#successes.record(id, type, nowMs, {});
      return;
    }
    this.#attempts.record(id, type, nowMs, { failure: outcome, copiedBytes });
    const { reason, message } = outcome;
    this.host.ports.journal.log('warn', 'host.imageFailed', { image: id, action: type, reason, message });
  }

  protected override isReady(state: ClusterState): boolean {
    return this.#found !== null && ownMarks(state, this.host.id) !== undefined;
  }

  protected reconcile({ state, nowMs }: Turn): void {
    const { id: hostId, ports } = this.host;
    const marks = ownMarks(state, hostId);
    if (this.#found === null || marks === undefined) return;
    const observed = new Map<string, ObservedImage>();
    // Keep only the images with this host's ownership mark. Of several with one id, prefer one that has its content.
    for (const found of this.#found) {
      const isOwn = found.mark !== undefined && isOwnMark(marks, found.mark);
      if (isOwn && observed.get(found.id)?.content === undefined) observed.set(found.id, found);
    }
    const steps = reconcileImages({
      state,
      hostId,
      observed,
      running: this.lanes(({ id }) => id),
      progress: new Map([...this.#progress].map(([id, { reported }]) => [id, reported])),
      trouble: (id, action) => {
        const trouble = this.#attempts.of(id, action);
        if (trouble !== undefined && nowMs < trouble.notBeforeMs) this.runAgain();
        return trouble && { ...trouble, isDue: nowMs >= trouble.notBeforeMs };
      },
    });
    for (const { action, report } of steps) {
      if (report !== undefined) this.host.offer(`${report.type}/${report.id}`, report);
      if (action === undefined || this.#successes.isWaiting(action.id, action.type, nowMs)) continue;
      ports.journal.log('info', 'host.imageAction', { image: action.id, action: action.type });
      this.begin(ports.images, action);
    }
    this.#successes.forget((_, { notBeforeMs }) => nowMs >= notBeforeMs);
    if (this.#successes.size > 0) this.runAgain();
    this.#attempts.forget((id) => !observed.has(id) && imageFor(state, hostId, id) === undefined);
  }
}
