/** Finds what the source of a copy knows of the target's base. */
import type { Opening } from '../copy/range-frames.ts';
import type { SentBase } from '../copy/range-sender.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import { leftAs } from './marks.ts';

/** `own` is this host's image of the base. A history is that of one volume, and another may continue its line. */
export async function baseOf(
  { image: wanted, base, leftImage }: Opening,
  { history }: PooledImage,
  own?: PooledImage,
): Promise<SentBase | undefined> {
  if (base === undefined) return undefined;
  if (!('uid' in wanted) || wanted.uid !== base.uid) return { image: own };
  const moment = leftImage === undefined ? undefined : leftAs(leftImage);
  const isKnown = moment !== undefined && (await history?.since(moment).catch(() => undefined)) !== undefined;
  return isKnown ? { moment, isLeftImage: true } : { moment: base.snapshot, image: own };
}
