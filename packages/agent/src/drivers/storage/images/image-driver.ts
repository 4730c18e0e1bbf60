/** The image driver of a host. It performs the image reconciler's actions and reports what it finds. */
import { setTimeout as sleep } from 'node:timers/promises';
import { imageFor } from '@n3x/core/host/images/reconcile';
import type { ImageProgress } from '@n3x/core/model/image/image';
import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { ImageAction, ImageInput, ImagePort } from '@n3x/core/ports/images';
import type { JournalPort } from '@n3x/core/ports/journal';
import { Clients } from '../../../base/clients.ts';
import { failedOutcome } from '../../../base/failure.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import type { MemberView } from '../../../base/mark.ts';
import { Slots } from '../../../base/slots.ts';
import { Watcher } from '../../../base/watcher.ts';
import type { VolumeSource } from '../copy/copy-link.ts';
import type { Pool } from '../pools/pool.ts';
import type { SnapshotImages } from '../pools/snapshot-images.ts';
import type { ImageSink, ImageStore } from './image-store.ts';

/**
 * In ms: the interval between two listings of the pools, the interval between two reports of progress, and the wait for
 * actions when n3xd ends.
 */
const POLL_MS = 10_000;
const PROGRESS_INTERVAL_MS = 500;
const CLOSE_TIMEOUT_MS = 2_000;

export interface ImageDriverOptions {
  readonly store: ImageStore;
  readonly snapshots: Pick<SnapshotImages, 'part'>;
  readonly pools: readonly Pool[];
  readonly member: MemberView;
  /** The host to copy an image from. */
  readonly source: (hostId: number) => VolumeSource;
  /** Reads the backup of an image, and writes its data to `sink`. Absent on a host that has no backups. */
  readonly readBackup?: (
    action: Extract<ImageAction, { type: 'restore' }>,
    sink: ImageSink,
  ) => Promise<void> | undefined;
  readonly journal: JournalPort;
  /** Passes a result or a report to the host's loop. */
  readonly deliver: (input: ImageInput) => void;
}

export class ImageDriver implements ImagePort {
  /** The requests that carry uploads, by the id of their image. */
  readonly uploads = new Clients((id) => this.#isPending(id), 'the upload of image');
  readonly #options: ImageDriverOptions;
  readonly #queue = new KeyedQueue();
  /** Slow servers and clients must not hold up each other, or the copies that VMs wait for. */
  readonly #slots = { download: new Slots(4), upload: new Slots(4), snapshot: new Slots(1), fetch: new Slots(2) };
  readonly #running = new Set<{ readonly id: string; readonly abort: AbortController }>();
  readonly #watcher = new Watcher({
    inspect: () => {
      this.uploads.sweep();
      return this.#options.store.survey();
    },
    report: (images) => this.#options.deliver({ type: 'imagesObserved', images }),
    onError: (error) => this.#options.journal.log('error', 'image.lookFailed', { error: String(error) }),
    pollMs: POLL_MS,
  });

  constructor(options: ImageDriverOptions) {
    this.#options = options;
  }

  /** Starts to watch. If it already does, it reports all images again, as a new member needs. */
  observeAgain(): void {
    this.#options.store.wake();
    if (!this.#watcher.isStopped) void this.#watcher.start();
  }

  perform(token: number, action: ImageAction): void {
    // n3xd is stopping. The next one will perform the action.
    if (this.#watcher.isStopped) return;
    const { id } = action;
    const running = { id, abort: new AbortController() };
    if (action.type === 'drop') for (const other of this.#running) if (other.id === id) other.abort.abort();
    this.#running.add(running);
    void this.#queue.run(id, async () => {
      const outcome = await this.#act(token, action, running.abort.signal).then(
        (): DriverOutcome => ({ ok: true }),
        failedOutcome,
      );
      this.#running.delete(running);
      // An abort or a missing program says nothing about the source, so another attempt or host may succeed.
      const isLocalFailure = !outcome.ok && (running.abort.signal.aborted || outcome.reason === 'Unsupported');
      const reported = isLocalFailure ? { ...outcome, retriable: true } : outcome;
      // Report the action's effect first, so that whoever learns of the completion finds current facts.
      this.#options.store.wake(id);
      await this.#watcher.observe();
      if (!this.#watcher.isStopped) this.#options.deliver({ type: 'imageDone', token, outcome: reported });
    });
  }

  /** Aborts running work, whose durable parts stay. Resolves once no action is left. */
  async abortWork(): Promise<void> {
    for (const { abort } of this.#running) abort.abort();
    await this.#queue.idle();
  }

  /** Stops reporting and aborts running work. It does not wait long for a disk that hangs. */
  async close(): Promise<void> {
    void this.#watcher.stop();
    await Promise.race([this.abortWork(), sleep(CLOSE_TIMEOUT_MS, undefined, { ref: false })]);
  }

  /** Whether the cluster knows the image, and still waits for its content. */
  #isPending(id: string): boolean {
    const member = this.#options.member();
    const image = member && imageFor(member.state, member.hostId, id);
    return image !== undefined && image.content === undefined;
  }

  #act(token: number, action: ImageAction, signal: AbortSignal): Promise<void> {
    if (action.type === 'drop') return this.#options.store.drop(action.id);
    const from = action.type === 'make' ? action.source.type : action.type;
    const slotKind = from === 'url' || from === 'catalogue' || from === 'restore' ? 'download' : from;
    return this.#slots[slotKind].run(() => this.#fill(token, action, signal), signal);
  }

  async #fill(token: number, action: Exclude<ImageAction, { type: 'drop' }>, signal: AbortSignal): Promise<void> {
    const { store, snapshots, pools, source, journal, deliver } = this.#options;
    const { id, pool } = action;
    const place = await store.begin(id, pool);
    if (place.content !== undefined) return;
    let latest: ImageProgress | undefined;
    const reportProgress = (): void => latest && deliver({ type: 'imageMoved', token, progress: latest });
    const timer = setInterval(reportProgress, PROGRESS_INTERVAL_MS);
    const onProgress = (progress: ImageProgress): void => {
      latest = progress;
    };
    const reserveBytes = (pools.find(({ name }) => name === pool)?.reserveMib ?? 0) * 1_048_576;
    const work = { place, signal, reserveBytes, onProgress };
    try {
      const { fetchImage, makeImage, restoreImage } = await import('./image-work.ts');
      if (action.type === 'restore') {
        await restoreImage(work, action.content, async (sink) => await this.#options.readBackup?.(action, sink));
        return await store.finish(place, action.content);
      }
      const content = await (action.type === 'make'
        ? makeImage(work, action, snapshots, (ended) => this.uploads.wait(id, ended))
        : fetchImage(work, action.content, source(action.sourceId), journal));
      await store.finish(place, content);
    } catch (error) {
      // Report the last progress, because the reconciler keeps retrying as long as attempts get further.
      if (!signal.aborted) reportProgress();
      throw error;
    } finally {
      clearInterval(timer);
    }
  }
}
