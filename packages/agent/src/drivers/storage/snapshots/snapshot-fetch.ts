/** Copies a snapshot from another host, one volume after the other. */

import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { PartRef, SnapshotAction } from '@n3x/core/ports/snapshots';
import { unlessMissing } from '../../../base/files.ts';
import type { KeyedQueue } from '../../../base/keyed-queue.ts';
import { identityOfImage } from '../changes/change-log.ts';
import { CopyLink, type LinkOptions } from '../copy/copy-link.ts';
import { readReceipt, TRUST_MS } from '../copy/copy-receipt.ts';
import { receivedSize } from '../copy/image-layer.ts';
import { logReceived, type Receiving, receiveRanges } from '../copy/range-receiver.ts';
import { receiveFolder } from '../folders/folder-stream.ts';
import { TREE } from '../folders/folder-tree.ts';
import type { Pool } from '../pools/pool.ts';
import type { PooledImage, SnapshotImages } from '../pools/snapshot-images.ts';
import type { VolumeStore } from '../volumes/volume-store.ts';
import { FolderPart } from './folder-part.ts';
import type { SpareTrees } from './spare-trees.ts';

/** A replica's volume that arrives within this many ms gets no final progress record. */
const QUICK_FETCH_MS = 5_000;

/** Everything that a fetch needs. */
export interface FetchOptions extends LinkOptions {
  readonly images: SnapshotImages;
  /** What the copy of a folder needs. */
  readonly folders?: { readonly spares: SpareTrees; readonly store: Pick<VolumeStore, 'pool' | 'requireRoomForFiles'> };
  readonly action: Pick<Extract<SnapshotAction, { type: 'fetch' }>, 'id' | 'volumes' | 'compareMs'>;
  /** Whether a VM is about to move with this data. */
  readonly isForMove: boolean;
  /** The pools. Snapshots leave their reserve to the guests. */
  readonly pools?: readonly Pool[];
  /** Lets one copy per pool check and claim free space at a time. Passed on to `Receiving`. */
  readonly admissions?: KeyedQueue;
  readonly journal: JournalPort;
}

/**
 * Finds the local image from which a copy can start, so that only the differences are sent. That is the volume `ref` of
 * a snapshot. If the snapshot was only a view (volume-view.ts), it is the volume itself, which may have changed since
 * (`isSimilar`). Undefined if this host has neither.
 */
export async function findBase(
  images: Pick<SnapshotImages, 'part' | 'viewedVolume'>,
  ref: PartRef | undefined,
): Promise<Receiving['base']> {
  if (ref === undefined) return undefined;
  const part = await images.part(ref);
  const { directory, driver, folder } = part ?? (await images.viewedVolume(ref)) ?? {};
  if (directory === undefined || driver === undefined) return undefined;
  if (part !== undefined) return { directory, driver, ref, ...(folder && { folder }) };
  return { directory, driver, ref, isSimilar: true, leftImage: await unlessMissing(identityOfImage(directory)) };
}

/**
 * Resolves once the snapshot is whole on this host. Rejects with a `DriverFailure` or with an error of the file system.
 * The next attempt keeps the volumes that are complete, and continues the next one.
 */
export async function fetchSnapshot(options: FetchOptions): Promise<void> {
  const { images, action, journal } = options;
  const { id, volumes, compareMs } = action;
  // Only the fetch of a replica has `compareMs`. The trust time says how long data that is reported as unchanged may go
  // without a comparison with the source.
  const usualTrustMs = compareMs === undefined ? TRUST_MS.snapshot : TRUST_MS.replica;
  const targets = await images.receive(id, volumes);
  if (targets === undefined) return;
  let completedBytes = 0;
  const onDurable = (bytes: number): Promise<void> => images.progress(id, completedBytes + bytes);
  for (const [index, volume] of volumes.entries()) {
    const { uid, pool, base, promisedMib = 0 } = volume;
    const image = targets[index];
    if (image === undefined) throw new Error(`snapshot ${id} has no place for volume ${uid}`);
    if (volume.fsType === 'folder') {
      completedBytes += await fetchFolder(options, volume, image.directory, onDurable);
      continue;
    }
    // The receipt is the record next to a received image. It has `compared` once the image is complete, and the volume
    // is then skipped.
    const receipt = await readReceipt(image.directory);
    if (receipt?.compared !== undefined && (await receivedSize(image)) !== undefined) {
      completedBytes += receipt.imageBytes;
      continue;
    }
    const began = performance.now();
    const received = await CopyLink.use(`volume ${uid} of snapshot ${id}`, options, async (link) =>
      receiveRanges({
        link,
        image,
        pool,
        onDurable,
        wanted: { snapshot: id, uid },
        base: await findBase(images, base),
        reserveBytes: ((options.pools?.find(({ name }) => name === pool)?.reserveMib ?? 0) + promisedMib) * 1_048_576,
        admissions: options.admissions,
        trustMs: options.isForMove ? TRUST_MS.beforeMove : usualTrustMs,
        compareMs,
      }),
    );
    logReceived(journal, { snapshot: id, volume: uid, from: options.source.name }, received, began);
    // A replica usually arrives too quickly for its progress to be worth recording.
    if (compareMs === undefined || performance.now() - began > QUICK_FETCH_MS) await onDurable(received.imageBytes);
    completedBytes += received.imageBytes;
  }
  await images.finish(id, compareMs === undefined ? undefined : await comparedPercent(targets));
}

/** Returns the bytes that have arrived. */
async function fetchFolder(
  options: FetchOptions,
  { uid, pool, base, promisedMib }: FetchOptions['action']['volumes'][number],
  directory: string,
  onProgress: (bytes: number) => Promise<void>,
): Promise<number> {
  const { images, folders, action, isForMove } = options;
  assert(folders !== undefined, 'a host can receive folders');
  const { store, spares } = folders;
  if ((await FolderPart.in(directory)) !== undefined) return 0;
  const began = performance.now();
  const older = await findBase(images, base);
  await spares.take(pool, directory);
  const received = await CopyLink.use(`volume ${uid} of snapshot ${action.id}`, options, (link) =>
    receiveFolder({
      link,
      onProgress,
      wanted: { snapshot: action.id, uid },
      pool: store.pool(pool),
      tree: join(directory, TREE),
      base: older?.folder?.tree,
      isLastCopy: isForMove,
      checkRoom: (bytes) => store.requireRoomForFiles(pool, link.what, bytes, promisedMib),
    }),
  );
  await FolderPart.write(directory, {
    form: 'tree',
    atMs: Date.now(),
    ...(action.compareMs !== undefined && { isReusable: true }),
  });
  logReceived(options.journal, { snapshot: action.id, volume: uid, from: options.source.name }, received, began);
  return received.sentBytes;
}

/** Replicas are compared with their source a slice per fetch. Returns how far that comparison has come, for images. */
async function comparedPercent(targets: readonly PooledImage[]): Promise<number | undefined> {
  let bytes = 0;
  let wholeBytes = 0;
  for (const { directory } of targets) {
    const receipt = await readReceipt(directory);
    bytes += receipt?.compared?.slices?.doneBytes ?? 0;
    wholeBytes += receipt?.imageBytes ?? 0;
  }
  return wholeBytes === 0 ? undefined : Math.min(100, Math.floor((100 * bytes) / wholeBytes));
}
