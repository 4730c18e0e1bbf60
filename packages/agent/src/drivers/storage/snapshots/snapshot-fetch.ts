/** Copies a snapshot from another host, one volume after the other. */
import type { JournalPort } from '@n3x/core/ports/journal';
import type { PartRef, SnapshotAction } from '@n3x/core/ports/snapshots';
import type { KeyedQueue } from '../../../base/keyed-queue.ts';
import { CopyLink, type LinkOptions } from '../copy/copy-link.ts';
import { readReceipt, TRUST_MS } from '../copy/copy-receipt.ts';
import { receivedSize } from '../copy/image-layer.ts';
import { logReceived, type Receiving, receiveRanges } from '../copy/range-receiver.ts';
import type { Pool } from '../pools/pool.ts';
import type { PooledImage, SnapshotImages } from '../pools/snapshot-images.ts';

/** A replica's volume that arrives within this many ms gets no final progress record. */
const SHORT_MS = 5_000;

/** Everything that a fetch needs. */
export interface FetchOptions extends LinkOptions {
  readonly images: SnapshotImages;
  readonly action: Pick<Extract<SnapshotAction, { type: 'fetch' }>, 'id' | 'volumes' | 'compareMs'>;
  /** Whether a VM is about to move with this data. */
  readonly isForMove: boolean;
  /** The pools. Snapshots leave their reserve to the guests. */
  readonly pools?: readonly Pool[];
  /** Passed on as `admissions` of `Receiving`, which describes it. */
  readonly admissions?: KeyedQueue;
  readonly journal: JournalPort;
}

/**
 * Finds the local image from which a copy can start: the snapshot `ref`, or else the volume behind its view. Undefined
 * if this host has neither.
 */
export async function baseIn(
  images: Pick<SnapshotImages, 'part' | 'viewedVolume'>,
  ref: PartRef | undefined,
): Promise<Receiving['base']> {
  if (ref === undefined) return undefined;
  const part = await images.part(ref);
  const { directory, driver } = part ?? (await images.viewedVolume(ref)) ?? {};
  if (directory === undefined || driver === undefined) return undefined;
  return { directory, driver, ref, ...(part === undefined && { isSimilar: true }) };
}

/**
 * Resolves once the snapshot is whole on this host. Rejects with a `DriverFailure` or with an error of the file system.
 * The next attempt keeps the volumes that are complete, and continues the next one.
 */
export async function fetchSnapshot(options: FetchOptions): Promise<void> {
  const { images, action, journal } = options;
  const { id, volumes, compareMs } = action;
  const usualMs = compareMs === undefined ? TRUST_MS.snapshot : TRUST_MS.replica;
  const targets = await images.receive(id, volumes);
  if (targets === undefined) return;
  let wholeBytes = 0;
  const onDurable = (bytes: number): Promise<void> => images.progress(id, wholeBytes + bytes);
  for (const [index, { uid, pool, base, promisedMib = 0 }] of volumes.entries()) {
    const image = targets[index];
    if (image === undefined) throw new Error(`snapshot ${id} has no place for volume ${uid}`);
    const receipt = await readReceipt(image.directory);
    if (receipt?.compared !== undefined && (await receivedSize(image)) !== undefined) {
      wholeBytes += receipt.imageBytes;
      continue;
    }
    const began = performance.now();
    const received = await CopyLink.use(`volume ${uid} of snapshot ${id}`, options, async (link) => {
      if (!link.hasRanges) throw link.refused('its n3xd is too old for snapshots: upgrade it', true);
      return await receiveRanges({
        link,
        image,
        pool,
        onDurable,
        wanted: { snapshot: id, uid },
        base: await baseIn(images, base),
        reserveBytes: ((options.pools?.find(({ name }) => name === pool)?.reserveMib ?? 0) + promisedMib) * 1_048_576,
        admissions: options.admissions,
        trustMs: options.isForMove ? TRUST_MS.beforeMove : usualMs,
        compareMs,
      });
    });
    logReceived(journal, { snapshot: id, volume: uid, from: options.source.name }, received, began);
    // A replica usually arrives too quickly for its progress to be worth recording.
    if (compareMs === undefined || performance.now() - began > SHORT_MS) await onDurable(received.imageBytes);
    wholeBytes += received.imageBytes;
  }
  await images.finish(id, compareMs === undefined ? undefined : await comparedPercent(targets, wholeBytes));
}

async function comparedPercent(targets: readonly PooledImage[], wholeBytes: number): Promise<number> {
  let bytes = 0;
  for (const { directory } of targets) bytes += (await readReceipt(directory))?.compared?.slices?.doneBytes ?? 0;
  return Math.min(100, Math.floor((100 * bytes) / wholeBytes));
}
