/** What a copy or a backup must read of an image. */
import type { ByteRange } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import { bytesIn, span } from './ranges.ts';

/** Up to so many changed bytes are read sooner than the holes of a fragmented image are listed. */
const FEW_CHANGES_BYTES = 256 * 1_048_576;

/** An image, and its difference to a base. */
export interface Survey {
  readonly bytes: number;
  readonly usedBytes: number;
  /** The ranges that may hold data. */
  readonly data: readonly ByteRange[];
  /** Present if the base exists, and is no larger. `changes` is absent when nobody knows them. */
  readonly base?: { readonly bytes: number; readonly changes: readonly ByteRange[] | undefined };
}

async function sizeOf({ view, driver, directory }: PooledImage) {
  return view ?? (await driver.size(directory));
}

async function changesOf(
  image: PooledImage,
  base: PooledImage,
  signal?: AbortSignal,
): Promise<readonly ByteRange[] | undefined> {
  if (base.driver !== image.driver) return undefined;
  if (image.view !== undefined) return await image.view.changes(base);
  return base.view === undefined ? await image.driver.changes(base.directory, image.directory, signal) : undefined;
}

/** With `readsOnlyChanges`, `data` may name all holes if the changes are known. Rejects if the image is missing. */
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
  const isBased = base !== undefined && baseBytes !== undefined && baseBytes <= bytes;
  // The base may be dropped at any moment. Everything is compared then, which is only slower.
  const changes = isBased ? await changesOf(image, base, signal).catch(() => undefined) : undefined;
  const isFew = readsOnlyChanges && view !== undefined && changes !== undefined && bytesIn(changes) < FEW_CHANGES_BYTES;
  // After the changes, ZFS knows the data without reading it again.
  const data = isFew ? span(0, bytes) : await (view?.data() ?? driver.data(directory, signal));
  return { bytes, usedBytes, data, ...(isBased && { base: { bytes: baseBytes, changes } }) };
}
