/**
 * Finds the ranges of an image that a copy or a backup must read: its data, and its changes since a base (an older
 * snapshot).
 */
import type { ByteRange } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import { bytesIn, span } from './ranges.ts';

/** Up to this many changed bytes, reading them is faster than listing the holes of a fragmented image. */
const FEW_CHANGES_BYTES = 256 * 1_048_576;

/** An image, and its difference to a base. */
export interface Survey {
  readonly bytes: number;
  readonly usedBytes: number;
  /** The ranges that may hold data. */
  readonly data: readonly ByteRange[];
  /** Present if the base exists, and is not larger than the image. `changes` is undefined when they are unknown. */
  readonly base?: { readonly bytes: number; readonly changes: readonly ByteRange[] | undefined };
}

async function sizeOf({ view, driver, directory }: PooledImage) {
  return view ?? (await driver.size(directory));
}

/**
 * Returns the ranges in which the image differs from the base. Undefined if neither their pool nor the image's view
 * (the picture of a running guest's disk) can tell.
 */
async function changesOf(
  image: PooledImage,
  base: PooledImage,
  signal?: AbortSignal,
): Promise<readonly ByteRange[] | undefined> {
  if (base.driver !== image.driver) return undefined;
  if (image.view !== undefined) return await image.view.changes(base);
  return base.view === undefined ? await image.driver.changes(base.directory, image.directory, signal) : undefined;
}

/**
 * Surveys an image. If it comes from a running guest, the caller reads only changes (`readsOnlyChanges`), and few
 * changes are known, the search for holes is skipped: `data` then covers the whole image. Rejects if the image is
 * missing.
 */
export async function surveyImage(
  image: PooledImage,
  base: PooledImage | undefined,
  readsOnlyChanges: boolean,
  signal?: AbortSignal,
): Promise<Survey> {
  const { view, driver, directory } = image;
  const { bytes = 0, usedBytes = 0 } = (await sizeOf(image)) ?? {};
  if (bytes === 0) throw new Error('the image is missing or empty');
  const baseBytes = base && (await sizeOf(base))?.bytes;
  const hasUsableBase = base !== undefined && baseBytes !== undefined && baseBytes <= bytes;
  // The base may be dropped at any moment. Everything is compared then, which is only slower.
  const changes = hasUsableBase ? await changesOf(image, base, signal).catch(() => undefined) : undefined;
  const skipsHoleSearch =
    readsOnlyChanges && view !== undefined && changes !== undefined && bytesIn(changes) < FEW_CHANGES_BYTES;
  // Ask for the data after the changes: ZFS then knows it without reading the image again.
  const data = skipsHoleSearch ? span(0, bytes) : await (view?.data() ?? driver.data(directory, signal));
  return { bytes, usedBytes, data, ...(hasUsableBase && { base: { bytes: baseBytes, changes } }) };
}
