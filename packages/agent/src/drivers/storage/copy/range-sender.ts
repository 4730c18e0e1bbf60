/** The source's side of a copy by ranges: it answers the target's questions about one image. */

import type { Pace } from '../../../base/pace.ts';
import type { ByteRange } from '../pools/pool-driver.ts';
import type { PooledImage } from '../pools/snapshot-images.ts';
import type { CopyChannel } from './copy-channel.ts';
import { ImageFile } from './image-file.ts';
import { type Base, surveyImage } from './image-survey.ts';
import {
  type Block,
  BlocksBuffer,
  decode,
  decodeRead,
  encode,
  type ImageFacts,
  type ImageMap,
  KIND,
  keyedDigest,
  MAP_RANGES,
  VERDICT,
} from './range-frames.ts';
import { bytesIn, firstAfter, intersect, span } from './ranges.ts';
import { isZero } from './zeros.ts';

/** An image that a host may read. */
export interface Sending {
  readonly channel: CopyChannel;
  readonly image: PooledImage;
  /** What the volume's `stamp.json` says about it. Absent unless the image is a volume. */
  readonly stamp?: ImageFacts['stamp'];
  readonly marks?: ImageFacts['marks'];
  /** Speed limit for the data that is sent. */
  readonly pace: Pace;
  /** Rejects when the reader may no longer continue. Unless `isLast`, it only checks at intervals. */
  check(isLast: boolean): Promise<void>;
}

/** What the target starts from. */
export interface SentBase extends Base {
  readonly isLeftImage?: true;
}

/** The information about the image that the target receives. */
interface ImageOffer {
  readonly facts: ImageFacts;
  readonly data: readonly ByteRange[];
  readonly changes: readonly ByteRange[];
}

/**
 * Answers the target's requests until it has everything. `key` is the key for this stream's digests. `base` is an older
 * snapshot that the target has too. Of that, it reveals only its size and where it differs from the image. With
 * `trustsBase`, the target will read only those changes.
 */
export async function sendRanges(
  sending: Sending,
  key: Uint8Array,
  base: SentBase | undefined,
  trustsBase = false,
): Promise<void> {
  const { channel, pace } = sending;
  await using file = await channel.during(ImageFile.open(sending.image, 'r'));
  const survey = await channel.during(prepareOffer(sending, base, trustsBase));
  await channel.send(encode('facts', survey.facts));
  // One buffer is filled from the disk while the other one is sent.
  let buffer = new BlocksBuffer();
  let other = new BlocksBuffer();
  let sent = Promise.resolve();
  for (;;) {
    const question = await channel.next();
    if (question === undefined) throw new Error('the reader has disconnected');
    await sending.check(question[0] === KIND.close);
    if (question[0] === KIND.close) {
      // If the data came from a view of a running guest's disk, confirm that the view has stayed valid.
      await channel.during(Promise.resolve(sending.image.view?.confirm()));
      return await channel.send(encode('closed', {}));
    }
    if (question[0] === KIND.map) {
      await channel.send(encode('ranges', mapOf(survey, decode('map', question).offset)));
      continue;
    }
    const blocks = decodeRead(question, survey.facts.imageBytes);
    await file.read(blocks, buffer.data);
    const { bytes, verdicts } = decideBlocks(key, blocks, buffer.data);
    const frame = buffer.frame(key, question, bytes, verdicts);
    if (bytes > 0) await channel.during(pace.take(bytes, channel.over));
    await sent;
    sent = channel.send(frame);
    // The next iteration handles a failure, or the stream's end does.
    sent.catch(() => undefined);
    [buffer, other] = [other, buffer];
  }
}

async function prepareOffer(
  { channel, image, stamp, marks }: Sending,
  base: SentBase | undefined,
  trustsBase: boolean,
): Promise<ImageOffer> {
  const { bytes, usedBytes, data, base: found } = await surveyImage(image, base, trustsBase, channel.over);
  const facts = { imageBytes: bytes, usedBytes: Math.min(usedBytes, bytesIn(data)), stamp, marks };
  if (found === undefined) return { facts, data, changes: [] };
  const changedBytes = found.changes?.reduce((sum, range) => sum + bytesIn(intersect([range], data)), 0);
  const known = { bytes: found.bytes, changedBytes, isLeftImage: base?.isLeftImage };
  return { facts: { ...facts, base: known }, data, changes: found.changes ?? [] };
}

/** As much of the image from `offset` on as fits into one answer. */
function mapOf({ facts, data, changes }: ImageOffer, offset: number): ImageMap {
  // For each list: where its first range begins that no longer fits.
  const limits = [data, changes].map((ranges) => ranges[firstAfter(ranges, offset) + MAP_RANGES]?.offset ?? Infinity);
  const end = Math.min(facts.imageBytes, ...limits);
  return { end, data: intersect(span(offset, end), data), changes: intersect(span(offset, end), changes) };
}

/** Decides which blocks are sent, and moves their bytes to the start of `data`. */
function decideBlocks(key: Uint8Array, blocks: readonly Block[], data: Buffer): { bytes: number; verdicts: number[] } {
  let at = 0;
  let bytes = 0;
  const verdicts = blocks.map(({ length, digest }) => {
    const start = at;
    at += length;
    const block = data.subarray(start, at);
    if (digest !== undefined && keyedDigest(key, block).equals(digest)) return VERDICT.same;
    if (isZero(block)) return VERDICT.zero;
    if (start > bytes) data.copyWithin(bytes, start, at);
    bytes += length;
    return VERDICT.data;
  });
  return { bytes, verdicts };
}
