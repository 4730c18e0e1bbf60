/**
 * The messages of a copy by ranges. The target asks (left), and the source answers each question (right), in order:
 *
 *     open    JSON: which image, and its base     facts    JSON: its size, and what is known about its changes
 *     map     JSON: an offset                     ranges   JSON: data and changes in the next part of the image
 *     read    blocks, with the target's digests   blocks   the bytes that differ, a verdict per block, and a digest
 *     close                                       closed   the source still allows the copy, and nothing has changed
 *
 * A folder is answered with `folder`. Each `rsync` then begins a run of that program, whose data goes in `bytes`.
 *
 * The base is an older snapshot that the target has. The source may send a `refusal` in place of any answer.
 * Both sides send keep-alive frames while they work on their disks.
 */
import { createCipheriv } from 'node:crypto';
import { imageIdSchema } from '@n3x/core/model/image/image';
import { fileSystemSchema, snapshotIdSchema, volumeSizeSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import { FRAME_HEADER_BYTES } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { z } from 'zod';
import type { ByteRange } from '../pools/pool-driver.ts';
import { encodeFrame, parse } from './copy-frames.ts';
import { endOf } from './ranges.ts';

/** Maximum number of bytes in a block, the unit of comparisons. */
export const BLOCK_BYTES = 64 * 1024;
/** Maximum number of bytes in the blocks of one `read`. */
export const READ_BYTES = 1_048_576;
/** Maximum number of blocks in one `read`. */
export const READ_BLOCKS = 256;
/** Maximum number of ranges in each list of one answer. */
export const MAP_RANGES = 2_048;
/** Bytes of a digest, and of the key for digests. */
export const BLOCK_DIGEST_BYTES = 16;

/** Size of a block's entry in a `read`: offset, length, whether a digest follows, and the digest. */
const ENTRY_BYTES = 6 + 4 + 1 + BLOCK_DIGEST_BYTES;
/** Longest payload from the target. */
export const MAX_QUESTION_BYTES = 1 + READ_BLOCKS * ENTRY_BYTES;
/** Longest payload from the source. */
export const MAX_ANSWER_BYTES = 1 + READ_BYTES + READ_BLOCKS + BLOCK_DIGEST_BYTES;

/** Largest image in bytes: the size of the largest volume. */
const IMAGE_BYTES_MAX = 64 * 1_048_576 * 1_048_576;

/** The first byte of each payload. */
export const KIND = {
  refusal: 7,
  open: 16,
  facts: 17,
  map: 18,
  ranges: 19,
  read: 20,
  blocks: 21,
  close: 22,
  closed: 23,
  live: 24,
  folder: 25,
  rsync: 26,
  bytes: 27,
} as const;
/** What the source says about a block. Only the bytes of a `data` block are sent. */
export const VERDICT = { same: 0, zero: 1, data: 2 } as const;

const bytesSchema = z.int().min(0);
/** One volume in one snapshot. */
export const partRefSchema = z.object({ snapshot: snapshotIdSchema, uid: volumeUidSchema });
const rangesSchema = z.array(z.object({ offset: bytesSchema, length: bytesSchema.min(1) })).max(MAP_RANGES);

/** What a volume's `stamp.json` says about it. Absent unless the image is a volume. */
const stampSchema = z
  .object({ name: z.string().max(255), sizeMib: volumeSizeSchema, fsType: fileSystemSchema, epoch: z.int().min(0) })
  .optional();

const SCHEMAS = {
  open: z.object({
    /**
     * One volume of a snapshot; or a volume that moves, with the log index at which the move began; or an image of the
     * cluster.
     */
    image: z.union([
      partRefSchema,
      z.object({ uid: volumeUidSchema, move: z.int().min(1) }),
      z.object({ imageId: imageIdSchema }),
    ]),
    /** A snapshot that the target has. */
    base: partRefSchema.optional(),
    /** Set if the target will read only the changes since that snapshot, provided that the source knows them. */
    trustsBase: z.literal(true).optional(),
    /** Set if the target no longer has that snapshot, but the image that the volume has left behind: its identity. */
    leftImage: z.string().max(100).optional(),
    isFolder: z.literal(true).optional(),
    /** Key for the digests of this stream. */
    key: z.hex().length(2 * BLOCK_DIGEST_BYTES),
  }),
  facts: z.object({
    imageBytes: z.int().min(1).max(IMAGE_BYTES_MAX),
    /** Bytes that a full copy takes at most. */
    usedBytes: bytesSchema,
    stamp: stampSchema,
    /**
     * Present when the source knows the base too. `changedBytes` is absent when it cannot tell the changes. With
     * `isLeftImage`, they are those since `leftImage`.
     */
    base: z
      .object({ bytes: bytesSchema, changedBytes: bytesSchema.optional(), isLeftImage: z.literal(true).optional() })
      .optional(),
    /** For a volume that moves: its changes since its marks (../changes/marks.ts). */
    marks: z.record(z.string().max(200), z.array(bytesSchema)).optional(),
  }),
  folder: z.object({ stamp: stampSchema }),
  rsync: z.object({ what: z.enum(['index', 'files', 'compressed']) }),
  map: z.object({ offset: bytesSchema }),
  ranges: z.object({ end: bytesSchema, data: rangesSchema, changes: rangesSchema }),
  close: z.object({}),
  closed: z.object({}),
  /** Why the source sends nothing, or nothing more, and whether the same request may succeed later. */
  refusal: z.object({ message: z.string().max(900), retriable: z.boolean() }),
  /**
   * In place of `open`: the stream belongs to a live migration. `move` is the log index at which that began, and
   * `purpose` says which of its streams this is. The source repeats this message if it agrees.
   */
  live: z.object({ vm: z.string(), move: z.int(), purpose: z.string() }),
};
type Messages = { [Kind in keyof typeof SCHEMAS]: z.infer<(typeof SCHEMAS)[Kind]> };
const PARSERS: { [Kind in keyof Messages]: z.ZodType<Messages[Kind]> } = SCHEMAS;

/** The target's first message. */
export type Opening = Messages['open'];
/** One of the streams of a live migration. */
export type LiveLink = Messages['live'];
/** The source's first answer. */
export type ImageFacts = Messages['facts'];
/** The data and changes in one part of an image, from the requested offset up to `end`. */
export type ImageMap = Messages['ranges'];

/** A block that the target asks for. */
export interface Block extends ByteRange {
  /** Digest of what the target has there. */
  readonly digest?: Uint8Array;
}

/** Encodes a JSON message, including its length. */
export function encode<Kind extends keyof Messages>(kind: Kind, message: Messages[Kind]): Uint8Array {
  return encodeFrame(KIND[kind], Buffer.from(JSON.stringify(message)));
}

/** Decodes a JSON message of this kind. Throws {@link WireError} for anything else. */
export function decode<Kind extends keyof Messages>(kind: Kind, payload: Uint8Array): Messages[Kind] {
  assertKind(kind, payload);
  return parse(PARSERS[kind], payload.subarray(1));
}

function assertKind(kind: keyof typeof KIND, payload: Uint8Array): void {
  if (payload[0] === KIND[kind]) return;
  throw new WireError('unknownType', `a message of kind ${payload[0]} came in place of "${kind}"`);
}

/** Throws {@link WireError} unless the ranges are sorted, apart, and between `offset` and `end`. */
export function checkRanges(ranges: readonly ByteRange[], offset: number, end: number): void {
  let at = offset;
  for (const range of ranges) {
    if (range.offset < at || range.length < 1 || endOf(range) > end) {
      throw new WireError('malformed', `the range at ${range.offset} is out of order, or outside of the image`);
    }
    at = endOf(range);
  }
}

const NONCE = Buffer.alloc(12);

/**
 * The digest of some bytes: GMAC (NIST SP 800-38D) as a universal hash, at an eighth of the cost of SHA-256. The key is
 * random for each stream and chosen after the data, so no guest can write two blocks with the same digest. It does not
 * authenticate anything: the transport does.
 */
export function keyedDigest(key: Uint8Array, ...parts: readonly Uint8Array[]): Buffer {
  const cipher = createCipheriv('aes-128-gcm', key, NONCE);
  for (const part of parts) cipher.setAAD(part);
  cipher.final();
  return cipher.getAuthTag();
}

/** Encodes a `read`, including its length. */
export function encodeRead(blocks: readonly Block[]): Uint8Array {
  const body = Buffer.alloc(blocks.length * ENTRY_BYTES);
  for (const [index, { offset, length, digest }] of blocks.entries()) {
    const at = body.writeUInt32BE(length, body.writeUIntBE(offset, index * ENTRY_BYTES, 6));
    if (digest !== undefined) body.set(digest, body.writeUInt8(1, at));
  }
  return encodeFrame(KIND.read, body);
}

/** Decodes a `read`. Digests are views of the payload. Throws {@link WireError}. */
export function decodeRead(payload: Buffer, imageBytes: number): Block[] {
  assertKind('read', payload);
  if ((payload.length - 1) % ENTRY_BYTES !== 0) throw new WireError('malformed', 'a list of blocks is cut off');
  const blocks: Block[] = [];
  let bytes = 0;
  for (let at = 1; at < payload.length; at += ENTRY_BYTES) {
    const range = { offset: payload.readUIntBE(at, 6), length: payload.readUInt32BE(at + 6) };
    bytes += range.length;
    if (range.length > BLOCK_BYTES || bytes > READ_BYTES) throw new WireError('malformed', 'the request is too large');
    blocks.push(payload[at + 10] === 1 ? { ...range, digest: payload.subarray(at + 11, at + ENTRY_BYTES) } : range);
  }
  checkRanges(blocks, 0, imageBytes);
  return blocks;
}

/** A buffer that blocks are read into, and that becomes a `blocks` frame without a copy. */
export class BlocksBuffer {
  readonly #frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + MAX_ANSWER_BYTES);
  /** The part of the buffer that holds the bytes of the blocks. */
  readonly data = this.#frame.subarray(FRAME_HEADER_BYTES + 1);

  /**
   * Returns the answer to the payload `question`, with the first `bytes` of {@link data}. Its digest covers the
   * question too.
   */
  frame(key: Uint8Array, question: Uint8Array, bytes: number, verdicts: readonly number[]): Uint8Array {
    const end = bytes + verdicts.length;
    this.data.set(verdicts, bytes);
    this.data.set(keyedDigest(key, question, this.data.subarray(0, end)), end);
    this.#frame.writeUInt8(KIND.blocks, this.#frame.writeUInt32BE(1 + end + BLOCK_DIGEST_BYTES));
    return this.#frame.subarray(0, FRAME_HEADER_BYTES + 1 + end + BLOCK_DIGEST_BYTES);
  }
}

/** The source's verdicts on blocks. */
export interface BlocksAnswer {
  readonly zeros: readonly Block[];
  readonly sent: readonly Block[];
  /** The bytes of `sent`, as a view of the payload. */
  readonly bytes: Uint8Array;
}

/** Checks and decodes the answer to a `read` of `blocks`. Throws {@link WireError}. */
export function decodeBlocks(key: Uint8Array, blocks: readonly Block[], payload: Buffer): BlocksAnswer {
  assertKind('blocks', payload);
  const body = payload.subarray(1, -BLOCK_DIGEST_BYTES);
  const wrong = (what: string) => new WireError('malformed', `the data at ${blocks[0]?.offset} ${what}`);
  const digest = keyedDigest(key, encodeRead(blocks).subarray(FRAME_HEADER_BYTES), body);
  if (!digest.equals(payload.subarray(-BLOCK_DIGEST_BYTES))) throw wrong('does not match its digest');
  const verdicts = body.subarray(body.length - blocks.length);
  const blocksWithVerdict = (verdict: number) => blocks.filter((_, index) => verdicts[index] === verdict);
  const zeros = blocksWithVerdict(VERDICT.zero);
  const sent = blocksWithVerdict(VERDICT.data);
  // The source may say `same` only of a block whose digest it was given.
  const same = blocksWithVerdict(VERDICT.same).filter((block) => block.digest !== undefined);
  const length = sent.reduce((sum, block) => sum + block.length, 0);
  if (zeros.length + sent.length + same.length !== blocks.length || length + blocks.length !== body.length) {
    throw wrong('is not what was asked for');
  }
  return { zeros, sent, bytes: body.subarray(0, length) };
}
