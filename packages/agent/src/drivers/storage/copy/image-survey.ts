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
  /** Present if the base is known, and is not larger than the image. `changes` is undefined when they are unknown. */
  readonly base?: { readonly bytes: number; readonly changes: readonly ByteRange[] | undefined };
}

/** Another state of a volume. */
export interface Base {
  /** Its name in the volume's history. */
  readonly moment?: string | undefined;
  /** The place that the volume must have had in that snapshot, if it matters. */
  readonly position?: number;
  /** Its image, if this host has one. */
  readonly image?: PooledImage | undefined;
}

async function sizeOf({ view, driver, directory }: PooledImage) {
  return view ?? (await driver.size(directory));
}

/**
 * Returns the size of the base, and the ranges in which the image differs from it. Their pool may know those, or the
 * image's history. The base may be dropped at any moment. Everything is compared then, which is only slower.
 */
async function differenceTo(image: PooledImage, { moment, position, image: base }: Base, signal?: AbortSignal) {
  const bytes = base && (await sizeOf(base))?.bytes;
  if (bytes !== undefined && base?.driver === image.driver && base.view === undefined && image.view === undefined) {
    const changes = await image.driver.changes(base.directory, image.directory, signal).catch(() => undefined);
    if (changes !== undefined) return { bytes, changes, isRecorded: false };
  }
  const found = moment === undefined ? undefined : await image.history?.since(moment).catch(() => undefined);
  if (found !== undefined && found.position === (position ?? found.position)) return { ...found, isRecorded: true };
  return bytes === undefined ? undefined : { bytes, changes: undefined, isRecorded: false };
}

/**
 * Surveys an image. If the caller reads only changes (`readsOnlyChanges`), and few changes were recorded, the search
 * for holes is skipped: `data` then covers the whole image. Rejects if the image is missing.
 */
export async function surveyImage(
  image: PooledImage,
  base: Base | undefined,
  readsOnlyChanges: boolean,
  signal?: AbortSignal,
): Promise<Survey> {
  const { view, driver, directory } = image;
  const { bytes = 0, usedBytes = 0 } = (await sizeOf(image)) ?? {};
  if (bytes === 0) throw new Error('the image is missing or empty');
  const found = base && (await differenceTo(image, base, signal));
  const usable = found !== undefined && found.bytes <= bytes ? found : undefined;
  const changes = usable?.changes;
  // What an image has grown by is mostly a hole.
  const isFew = usable?.isRecorded === true && usable.bytes === bytes && bytesIn(changes ?? []) < FEW_CHANGES_BYTES;
  const skipsHoleSearch = readsOnlyChanges && isFew;
  // Ask for the data after the changes: ZFS then knows it without reading the image again.
  const data = skipsHoleSearch ? span(0, bytes) : await (view?.data() ?? driver.data(directory, signal));
  return { bytes, usedBytes, data, ...(usable && { base: { bytes: usable.bytes, changes } }) };
}
