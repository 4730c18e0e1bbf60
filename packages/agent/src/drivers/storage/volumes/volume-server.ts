/**
 * Sends the data of volumes, snapshots and images to the hosts that copy them, called readers, and decides who may read
 * what.
 */

import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import type { ServedVolume, VolumeRequest } from '@n3x/core/host/volumes/serving';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { NodeId } from '@n3x/core/raft/types';
import type { Pace } from '../../../base/pace.ts';
import { identityOfImage, syncImage } from '../changes/change-log.ts';
import { packForMessage, withDeparture } from '../changes/marks.ts';
import { baseOf } from '../changes/sent-base.ts';
import { TrackedDisk } from '../changes/tracked-disk.ts';
import { CopyChannel, IDLE_TIMEOUT_MS } from '../copy/copy-channel.ts';
import { decode, encode, KIND, type LiveLink, MAX_QUESTION_BYTES, type Opening } from '../copy/range-frames.ts';
import { type Sending, sendRanges } from '../copy/range-sender.ts';
import { indexTo } from '../folders/folder-index.ts';
import { sendFolder } from '../folders/folder-stream.ts';
import { INDEX } from '../folders/folder-tree.ts';
import { syncFileSystem } from '../folders/tools.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import type { ReadableFolder } from '../pools/readable-folder.ts';
import type { PooledImage, SnapshotImages } from '../pools/snapshot-images.ts';
import { whyFixed } from './fixed-folders.ts';
import { siteFingerprint } from './site.ts';
import type { FoundVolume } from './volume-data.ts';
import type { VolumeStore } from './volume-store.ts';

/**
 * Maximum number of volumes, snapshots and images that this host sends at a time. The limits are separate, so that
 * replicas never crowd out a move.
 */
const MAX_READERS = { volumes: 4, snapshots: 16, images: 4 } as const;
/** Time in ms between two checks whether the reader may continue. */
const REAUTHORIZE_MS = 2_000;

/** Everything that serving needs. */
export interface VolumeServerOptions {
  readonly store: Pick<VolumeStore, 'findAs' | 'isUsedByOthers' | 'cluster'>;
  /** Whether a host may read a volume now. */
  readonly mayServe: (readerId: NodeId, request: VolumeRequest) => ServedVolume;
  readonly snapshots: Pick<SnapshotImages, 'partOrView'>;
  /** Why a host may not read a snapshot now. Undefined when it may. */
  readonly maySendSnapshot: (readerId: NodeId, id: string) => string | undefined;
  /** An image of this host; undefined when the reader is not to get it. */
  readonly imageFor?: (readerId: NodeId, id: string) => Promise<PooledImage> | undefined;
  /** Returns the handler for a stream of a live migration; undefined when nothing waits for that stream. */
  readonly liveLink?: (readerId: NodeId, link: LiveLink) => ((duplex: Duplex) => void) | undefined;
  /** Speed limit for data that leaves this host. */
  readonly pace: Pace;
  readonly journal: JournalPort;
  /** Idle time limit in ms for a reader. */
  readonly idleMs?: number;
  /** Time in ms between two checks whether a reader may continue. */
  readonly allowedMs?: number;
}

/** An error that ends the stream. Its message is sent to the reader. */
class Refusal extends Error {
  readonly retriable: boolean;

  constructor(message: string, retriable: boolean) {
    super(message);
    this.retriable = retriable;
  }
}

/** The data of a volume that no guest has. */
async function readable({ directory, driver, fsType, files: path }: FoundVolume): Promise<PooledImage> {
  if (fsType !== 'folder') return { directory, driver };
  if (path === undefined) throw new Refusal('its folder is being moved', true);
  const problem = await whyFixed(path);
  if (problem !== undefined) throw new Refusal(problem, false);
  const fingerprint = await siteFingerprint(directory);
  const folder: ReadableFolder = {
    source: async () => ({ path }),
    async index(files, signal) {
      // The target keeps the files whose lines are unchanged, also after a power cut here.
      await syncFileSystem(path);
      return await indexTo(join(directory, INDEX), files, { signal });
    },
    async confirm() {
      if (fingerprint !== (await siteFingerprint(directory)))
        throw new Refusal('its folder has moved since the copy began', true);
    },
  };
  return { directory, driver, folder };
}

/** The history of a volume that no guest has, and the marks that move with it. */
async function pastOf({ directory, driver, fsType, bytes }: FoundVolume, cluster: string) {
  if (fsType === 'folder' || !(driver instanceof DirectoryPool)) return undefined;
  const disk = TrackedDisk.atRest(directory);
  const marks = await disk.marks().catch(() => new Map());
  await syncImage(directory);
  const departed = withDeparture(marks, cluster, await identityOfImage(directory), bytes);
  return { history: disk.history(cluster), marks: packForMessage(departed) };
}

/** Serves the volumes and snapshots of this host. */
export class VolumeServer {
  readonly #options: VolumeServerOptions;
  /** All open channels, even if they are being refused. */
  readonly #channels = new Set<CopyChannel>();
  readonly #readers = { volumes: 0, snapshots: 0, images: 0 };
  #closed = false;

  constructor(options: VolumeServerOptions) {
    this.#options = options;
  }

  /** Number of open streams. */
  get readers(): number {
    return this.#channels.size;
  }

  /** Serves one stream of a member until it ends. Never rejects. */
  async serve(duplex: Duplex, readerId: NodeId): Promise<void> {
    const channel = new CopyChannel(duplex, MAX_QUESTION_BYTES, this.#options.idleMs ?? IDLE_TIMEOUT_MS);
    if (this.#closed) {
      channel.destroy();
      return;
    }
    this.#channels.add(channel);
    try {
      const firstFrame = await channel.next();
      if (firstFrame === undefined) throw new Refusal('the request names no volume', false);
      if (firstFrame[0] === KIND.live) return this.#passOn(channel, readerId, decode('live', firstFrame));
      const opening = decode('open', firstFrame);
      const wanted = opening.image;
      await this.#withinLimit('snapshot' in wanted ? 'snapshots' : 'imageId' in wanted ? 'images' : 'volumes', () =>
        this.#serveRanges(channel, readerId, opening),
      );
      await channel.close();
    } catch (error) {
      await this.#refuse(channel, readerId, error);
    } finally {
      this.#channels.delete(channel);
    }
  }

  /** Ends all copies and accepts no more. */
  close(): void {
    this.#closed = true;
    for (const channel of this.#channels) channel.destroy(new Error('this host no longer serves volumes'));
  }

  /**
   * Hands the stream of a live migration to its handler, or closes it if there is none. The reader may be a moment
   * ahead of this host, and then asks again.
   */
  #passOn(channel: CopyChannel, readerId: NodeId, link: LiveLink): void {
    const handler = this.#options.liveLink?.(readerId, link);
    if (handler === undefined) {
      channel.destroy();
      return;
    }
    const duplex = channel.release();
    duplex.write(encode('live', link));
    handler(duplex);
  }

  /** Runs `send`, or refuses if the maximum number of readers of this kind is reached. */
  async #withinLimit(what: 'volumes' | 'snapshots' | 'images', send: () => Promise<void>): Promise<void> {
    const maximum = MAX_READERS[what];
    if (this.#readers[what] >= maximum) throw new Refusal(`it is already sending ${maximum} other ${what}`, true);
    this.#readers[what] += 1;
    try {
      await send();
    } finally {
      this.#readers[what] -= 1;
    }
  }

  /**
   * Sends those ranges of a volume, snapshot or image that the reader lacks. `base` names a snapshot that the reader's
   * copy starts from.
   */
  async #serveRanges(channel: CopyChannel, readerId: NodeId, opening: Opening): Promise<void> {
    const { image, base, key, trustsBase, isFolder } = opening;
    let sending: Sending;
    if ('snapshot' in image || 'imageId' in image) {
      const find = () =>
        'imageId' in image ? this.#allowedImage(readerId, image.imageId) : this.#allowedPart(readerId, image);
      const part = await find();
      sending = this.#sending(channel, part, async () => {
        // A volume has got the files of the snapshot, and its guest may write to them.
        if ((await find()).view !== undefined && part.view === undefined)
          throw new Refusal('the snapshot has ended', true);
      });
    } else {
      const found = await this.#allowedVolume(readerId, image);
      if (await this.#options.store.isUsedByOthers(found))
        throw new Refusal(
          `another microVM there uses ${found.site?.path} too: mark that with \`n3xctl volume adopt VM PATH --shared\``,
          false,
        );
      const { name, epoch } = found.stamp;
      const { sizeMib, fsType } = found.fsType === 'folder' ? { ...found, fsType: found.fsType } : found.stamp;
      // A VM that starts here meanwhile may write between two reads, which makes the sent data inconsistent. So the
      // epoch must stay the same.
      const authorize = () => this.#allowedVolume(readerId, image, epoch);
      const { history, marks } = (await channel.during(pastOf(found, this.#options.store.cluster))) ?? {};
      sending = {
        ...this.#sending(channel, { ...(await readable(found)), history }, authorize),
        marks,
        stamp: { name, sizeMib, fsType, epoch },
      };
    }
    const { folder } = sending.image;
    if ((folder !== undefined) !== (isFolder === true))
      throw new Refusal(`it is ${folder ? 'a' : 'no'} folder there`, true);
    if (folder !== undefined) return await sendFolder({ ...sending, folder });
    const baseImage = base && (await this.#options.snapshots.partOrView(base));
    await sendRanges(sending, Buffer.from(key, 'hex'), await baseOf(opening, sending.image, baseImage), trustsBase);
  }

  /**
   * Builds the context for sending an image. It calls `authorize` regularly, which rejects when the reader may not
   * continue.
   */
  #sending(channel: CopyChannel, image: PooledImage, authorize: () => Promise<unknown>): Sending {
    const { pace, allowedMs = REAUTHORIZE_MS } = this.#options;
    let authorizedAt = performance.now();
    const check = async (isLast: boolean): Promise<void> => {
      if (!isLast && performance.now() - authorizedAt < allowedMs) return;
      await authorize();
      authorizedAt = performance.now();
    };
    return { channel, image, pace, check };
  }

  async #allowedImage(readerId: NodeId, id: string): Promise<PooledImage> {
    const image = await this.#options.imageFor?.(readerId, id);
    if (image === undefined) throw new Refusal(`host ${readerId} is not allowed to fetch image ${id}`, true);
    return image;
  }

  /** One volume of a snapshot, if it may be read now. */
  async #allowedPart(readerId: NodeId, ref: PartRef): Promise<PooledImage> {
    const why = this.#options.maySendSnapshot(readerId, ref.snapshot);
    if (why !== undefined) throw new Refusal(why, true);
    const part = await this.#options.snapshots.partOrView(ref);
    if (part === undefined) throw new Refusal(`snapshot ${ref.snapshot} is not on its disk`, true);
    return part;
  }

  /** Returns the volume, if it may be read now. With `epoch`, the volume must still have that epoch. */
  async #allowedVolume(readerId: NodeId, request: VolumeRequest, epoch?: number): Promise<FoundVolume> {
    const { uid, move } = request;
    const before = this.#options.mayServe(readerId, { uid, move });
    if (!before.ok) throw new Refusal(before.message, true);
    const found = await this.#options.store.findAs(before.volume);
    if (found === undefined) throw new Refusal(`volume ${uid} is not on its disk`, true);
    if (epoch !== undefined && found.epoch !== epoch)
      throw new Refusal(`volume ${uid} has changed since the copy began`, true);
    // Reading the disk took time, so the earlier permission may be outdated.
    const now = this.#options.mayServe(readerId, { uid, move });
    if (!now.ok) throw new Refusal(now.message, true);
    return found;
  }

  async #refuse(channel: CopyChannel, readerId: NodeId, error: unknown): Promise<void> {
    const isRefusal = error instanceof Refusal;
    const text = error instanceof Error ? error.message : String(error);
    this.#options.journal.log('warn', 'volume.servingEnded', { reader: readerId, message: text });
    const message = (isRefusal ? text : `it failed there: ${text}`).replace(/\s*\n\s*/g, ' | ').slice(0, 900);
    try {
      await channel.send(encode('refusal', { message, retriable: !isRefusal || error.retriable }));
      await channel.close();
    } catch {
      // The reader has left, so there is nobody to tell.
      channel.destroy();
    }
  }
}
