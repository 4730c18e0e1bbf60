/**
 * Simulates the image driver. An action has several steps, and its partial result stays on the disk if the daemon ends
 * between two steps. Every download yields a different file, like a vendor's `latest` URL.
 */
import type { Random } from '@n3x/core/base/random';
import { imageFor } from '@n3x/core/host/images/reconcile';
import type { LoopInput } from '@n3x/core/loop/input';
import type { ImageContent } from '@n3x/core/model/image/image';
import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { ImageAction, ImagePort } from '@n3x/core/ports/images';
import type { Ports } from '@n3x/core/ports/ports';
import { refusal } from './driver-failures.ts';
import { NO_ROOM } from './pool-disk.ts';
import type { SimulatedHost } from './simulated-host.ts';
import type { Tampering } from './tampering.ts';
import type { World } from './world.ts';

/** Size of every image. */
export const IMAGE_MIB = 32;
/** Number of steps in which an image is downloaded or copied. */
const PIECES = 3;
/** Time in ms between two regular checks. */
const POLL_MS = 5_000;
/** Maximum time in ms for one step. */
const STEP_MS = 900;
const DONE: DriverOutcome = { ok: true };

/** An image on a disk, or a part of it. */
export interface StoredImage {
  readonly pool: string;
  pieces: number;
  content?: ImageContent;
}

type FillAction = Exclude<ImageAction, { type: 'drop' }>;

/**
 * The images of all machines. A URL that contains `html` is not an image, one with `down` never answers, and one with
 * `iso` yields an ISO.
 */
export class SimulatedImages {
  /** Whether transfers break off at random. */
  isFlaky = true;
  readonly #world: () => World;
  readonly #random: Random;
  readonly #disks = new WeakMap<SimulatedHost, Map<string, StoredImage>>();
  /** The port of each machine's latest daemon. */
  readonly #ports = new WeakMap<SimulatedHost, ImagePort>();
  #downloadCount = 0;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** The images on the disk of a machine by id, whether it is mounted or not. */
  of(host: SimulatedHost): Map<string, StoredImage> {
    const disk = this.#disks.get(host) ?? new Map<string, StoredImage>();
    this.#disks.set(host, disk);
    return disk;
  }

  /**
   * Gives each daemon its image port. `watch` then wraps the ports, and after it the hooks in `planted`, such as a
   * planted bug.
   */
  around(planted: Tampering, watch = (_host: SimulatedHost, ports: Ports) => ports): Tampering {
    return {
      ...planted,
      ports: (observed, ports, deliver) => {
        const host = this.#world().hosts.find((one) => one === observed);
        const withImages = host === undefined ? ports : watch(host, { ...ports, images: this.#attach(host, deliver) });
        return planted.ports?.(observed, withImages, deliver) ?? withImages;
      },
    };
  }

  #attach(host: SimulatedHost, deliver: (input: LoopInput) => void): ImagePort {
    const latestActions = new Map<string, ImageAction>();
    const later = (delayMs: number, run: () => void): void =>
      void this.#world().timeline.after(delayMs, () => host.isUp && this.#ports.get(host) === port && run());
    const report = (): void => {
      const { failure, tenant } = host.volumes;
      const found = failure === undefined ? [...this.of(host)] : [];
      deliver({
        type: 'imagesObserved',
        images: found.map(([id, { pieces: _, ...one }]) => ({ id, ...one, mark: tenant.mark })),
      });
    };
    const poll = (): void => {
      report();
      later(POLL_MS, poll);
    };
    const run = (token: number, action: ImageAction): void =>
      later(1 + this.#random.below(STEP_MS), () => {
        const outcome =
          latestActions.get(action.id) === action ? this.#step(host, action) : refusal('Cancelled', 'aborted');
        if (outcome === undefined) {
          const step = action.type === 'make' ? 'downloading' : 'copying';
          const bytes = this.of(host).get(action.id)?.pieces ?? 0;
          deliver({ type: 'imageMoved', token, progress: { step, bytes, totalBytes: PIECES } });
          run(token, action);
          return;
        }
        report();
        deliver({ type: 'imageDone', token, outcome });
      });
    const port: ImagePort = {
      perform: (token, action) => {
        latestActions.set(action.id, action);
        run(token, action);
      },
    };
    this.#ports.set(host, port);
    later(0, poll);
    return port;
  }

  /** Performs one step of an action. Returns its outcome, or undefined while more steps remain. */
  #step(host: SimulatedHost, action: ImageAction): DriverOutcome | undefined {
    const disk = this.of(host);
    const { failure } = host.volumes;
    if (action.type === 'drop') {
      // The real driver passes over a pool that it cannot read.
      if (failure === undefined) disk.delete(action.id);
      return DONE;
    }
    if (failure !== undefined) return failure;
    const stored = disk.get(action.id) ?? { pool: action.pool, pieces: 0 };
    disk.set(action.id, stored);
    if (stored.content !== undefined) return DONE;
    if (host.volumes.isFull()) return NO_ROOM;
    if (this.isFlaky && this.#random.below(10) === 0) return refusal('SourceUnreachable', 'the transfer broke off');
    const read = this.#read(host, action);
    if ('ok' in read) return read;
    if (++stored.pieces < PIECES) return undefined;
    stored.pieces = 0;
    if (action.type === 'fetch' && read.digest !== action.content.digest)
      return refusal('ChecksumMismatch', 'it differs');
    stored.content = read;
    return DONE;
  }

  /**
   * Returns the content that the action reads from its source (another host, a snapshot, an upload or a URL), or the
   * failure.
   */
  #read(reader: SimulatedHost, action: FillAction): ImageContent | DriverOutcome {
    if (action.type === 'fetch') {
      const source = this.#world().hostById(action.sourceId);
      const isReachable =
        source?.loop !== undefined && !source.isStalled && this.#world().network.isOpen(source.id, reader.id);
      const sends =
        isReachable && !source.volumes.failure && imageFor(source.loop.state, reader.id, action.id) !== undefined;
      return (sends && this.of(source).get(action.id)?.content) || refusal('CopyRefused', 'the source sends nothing');
    }
    if (action.type === 'restore') return refusal('DownloadFailed', 'simulated targets keep no templates');
    const { source } = action;
    if (source.type === 'snapshot' && !reader.volumes.visible.snapshots.get(source.snapshot)?.volumes.has(source.uid))
      return refusal('VolumeMissing', 'its snapshot is not here');
    const url = source.type === 'url' ? source.url : '';
    if (url.includes('html'))
      return { ok: false, reason: 'ImageRefused', message: 'it is a web page', retriable: false };
    if (url.includes('down')) return refusal('DownloadFailed', 'the server does not answer');
    const digest = String(++this.#downloadCount).padStart(64, '0');
    const size = { bytes: IMAGE_MIB * 1_048_576, usedMib: IMAGE_MIB / 2 };
    return { type: url.includes('iso') ? 'iso' : 'disk', format: 'raw', sha256: digest, digest, ...size };
  }
}
