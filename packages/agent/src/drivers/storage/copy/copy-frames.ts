/**
 * The messages of a copy by chunks, which hosts use when one of them runs an n3xd without range-frames.ts. A frame holds
 * one message: its kind in one byte, then its content.
 *
 *     reader   request  JSON: the volume, the move, and the number of chunks that the reader has
 *     source   header   JSON: facts about the image
 *              same     digest                  of a chunk that the reader has, for comparison
 *              zero                             a chunk of zeros
 *              data     digest, then the chunk  any other chunk
 *              end      digest                  of the digests of all chunks, in order
 *              refusal  JSON, instead of any of these: why the source sends nothing more
 *
 * There is one message for each chunk, from the first to the last. Digests are SHA-256.
 */
import { createHash, type Hash } from 'node:crypto';
import { fileSystemSchema, volumeSizeSchema, volumeUidSchema } from '@n3x/core/model/volume/volume';
import { FRAME_HEADER_BYTES } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { z } from 'zod';

/** Bytes in a chunk. The last chunk of an image may be shorter. */
export const CHUNK_BYTES = 256 * 1024;
/** Number of consecutive holes after which other tasks get a turn, since holes involve no waiting. */
export const HOLES_PER_YIELD = 64;
export const DIGEST_BYTES = 32;
/** Longest payload of a frame from the source. */
export const MAX_COPY_FRAME_BYTES = 1 + DIGEST_BYTES + CHUNK_BYTES;

/** Largest image in bytes: the size of the largest volume. */
const IMAGE_BYTES_MAX = 64 * 1_048_576 * 1_048_576;
/** Maximum number of chunks in an image. */
const CHUNKS_MAX = IMAGE_BYTES_MAX / CHUNK_BYTES;
/** Bytes in a data frame before its chunk: frame length, kind and digest. */
const DATA_OFFSET = FRAME_HEADER_BYTES + 1 + DIGEST_BYTES;

const KIND = { request: 1, header: 2, same: 3, zero: 4, data: 5, end: 6, refusal: 7 } as const;

/** The reader's request. */
export const copyRequestSchema = z.strictObject({
  uid: volumeUidSchema,
  /** Raft index at which the move began. */
  move: z.int().min(1),
  /** Number of chunks that the reader has, counted from the first. */
  have: z.int().min(0).max(CHUNKS_MAX),
});
/** The reader's request. */
export type CopyRequest = z.infer<typeof copyRequestSchema>;

/** Facts about the image that follows. */
export const copyHeaderSchema = z.strictObject({
  name: z.string().max(255),
  sizeMib: volumeSizeSchema,
  fsType: fileSystemSchema,
  /** The epoch in the image's `stamp.json`, which records its last writer. */
  epoch: z.int().min(0),
  imageBytes: z.int().min(1).max(IMAGE_BYTES_MAX),
  /** Bytes that the image uses on the source's disk. */
  usedBytes: z.int().min(0),
  chunkBytes: z.literal(CHUNK_BYTES),
});
/** Facts about the image that follows. */
export type CopyHeader = z.infer<typeof copyHeaderSchema>;

/** Why the source sends nothing, or nothing more. */
export const copyRefusalSchema = z.strictObject({
  message: z.string().max(900),
  /** Whether the same request may succeed later. */
  retriable: z.boolean(),
});
/** Why the source sends nothing, or nothing more. */
export type CopyRefusal = z.infer<typeof copyRefusalSchema>;

/** A message of a copy. */
export type CopyFrame =
  | { readonly kind: 'request'; readonly request: CopyRequest }
  | { readonly kind: 'header'; readonly header: CopyHeader }
  | { readonly kind: 'refusal'; readonly refusal: CopyRefusal }
  | { readonly kind: 'same'; readonly digest: Uint8Array }
  | { readonly kind: 'zero' }
  | { readonly kind: 'data'; readonly digest: Uint8Array; readonly chunk: Uint8Array }
  | { readonly kind: 'end'; readonly digest: Uint8Array };

/** Whether a payload is a refusal. */
export function isRefusal(payload: Uint8Array): boolean {
  return payload[0] === KIND.refusal;
}

/** Number of chunks in an image. */
export function chunksOf(imageBytes: number): number {
  return Math.ceil(imageBytes / CHUNK_BYTES);
}

/** Length of a chunk in bytes. */
export function chunkLength(imageBytes: number, chunk: number): number {
  return Math.min(CHUNK_BYTES, imageBytes - chunk * CHUNK_BYTES);
}

/** SHA-256 of `bytes`. */
export function digestOf(bytes: Uint8Array): Buffer {
  return createHash('sha256').update(bytes).digest();
}

const ZEROS = Buffer.alloc(CHUNK_BYTES);
const zeroDigests = new Map<number, Buffer>();

/** Whether a chunk contains only zeros. */
export function isZero(chunk: Uint8Array): boolean {
  return ZEROS.compare(chunk, 0, chunk.length, 0, chunk.length) === 0;
}

/** SHA-256 of `length` zeros, at most one chunk. */
export function zeroDigest(length: number): Buffer {
  const known = zeroDigests.get(length);
  if (known !== undefined) return known;
  const digest = digestOf(ZEROS.subarray(0, length));
  // Limit the cache. One image needs at most two entries: for a whole chunk, and for its last one.
  if (zeroDigests.size < 64) zeroDigests.set(length, digest);
  return digest;
}

/** Creates the hash for the digest of all chunks' digests. */
export function overallHash(): Hash {
  return createHash('sha256');
}

/** A buffer for one chunk that becomes a data frame without a copy. */
export class ChunkBuffer {
  readonly #bytes: Buffer;

  /** `length` is the length of the chunk. */
  constructor(length: number) {
    this.#bytes = Buffer.allocUnsafe(DATA_OFFSET + length);
  }

  /** The part of the buffer to read the chunk into. */
  get chunk(): Buffer {
    return this.#bytes.subarray(DATA_OFFSET);
  }

  /** The whole frame, including its length. */
  frame(digest: Uint8Array): Uint8Array {
    this.#bytes.writeUInt32BE(this.#bytes.length - FRAME_HEADER_BYTES, 0);
    this.#bytes[FRAME_HEADER_BYTES] = KIND.data;
    this.#bytes.set(digest, FRAME_HEADER_BYTES + 1);
    return this.#bytes;
  }
}

/** Encodes a frame for the stream, including its length. */
export function encodeCopyFrame(frame: CopyFrame): Uint8Array {
  switch (frame.kind) {
    case 'request':
      return encodeFrame(KIND.request, json(frame.request));
    case 'header':
      return encodeFrame(KIND.header, json(frame.header));
    case 'refusal':
      return encodeFrame(KIND.refusal, json(frame.refusal));
    case 'zero':
      return encodeFrame(KIND.zero, new Uint8Array());
    case 'same':
      return encodeFrame(KIND.same, frame.digest);
    case 'end':
      return encodeFrame(KIND.end, frame.digest);
    case 'data': {
      const buffer = new ChunkBuffer(frame.chunk.length);
      buffer.chunk.set(frame.chunk);
      return buffer.frame(frame.digest);
    }
  }
}

/**
 * Decodes the payload of a frame. Digest and chunk are views of it. Throws {@link WireError} `malformed` or
 * `unknownType`.
 */
export function decodeCopyFrame(payload: Uint8Array): CopyFrame {
  const body = payload.subarray(1);
  switch (payload[0]) {
    case KIND.request:
      return { kind: 'request', request: parse(copyRequestSchema, body) };
    case KIND.header:
      return { kind: 'header', header: parse(copyHeaderSchema, body) };
    case KIND.refusal:
      return { kind: 'refusal', refusal: parse(copyRefusalSchema, body) };
    case KIND.zero:
      requireLength(body, 0, 0);
      return { kind: 'zero' };
    case KIND.same:
      requireLength(body, DIGEST_BYTES, DIGEST_BYTES);
      return { kind: 'same', digest: body };
    case KIND.end:
      requireLength(body, DIGEST_BYTES, DIGEST_BYTES);
      return { kind: 'end', digest: body };
    case KIND.data:
      requireLength(body, DIGEST_BYTES + 1, DIGEST_BYTES + CHUNK_BYTES);
      return { kind: 'data', digest: body.subarray(0, DIGEST_BYTES), chunk: body.subarray(DIGEST_BYTES) };
    default:
      throw new WireError('unknownType', `unknown kind of copy message: ${payload[0]}`);
  }
}

/** Builds a frame: its length, the byte for its kind, and the body. */
export function encodeFrame(kind: number, body: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + 1 + body.length);
  bytes.writeUInt32BE(1 + body.length, 0);
  bytes[FRAME_HEADER_BYTES] = kind;
  bytes.set(body, FRAME_HEADER_BYTES + 1);
  return bytes;
}

function json(value: CopyRequest | CopyHeader | CopyRefusal): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

function requireLength(body: Uint8Array, min: number, max: number): void {
  if (body.length >= min && body.length <= max) return;
  throw new WireError('malformed', `a copy message has ${body.length} bytes of content`);
}

/** Decodes JSON. Throws {@link WireError} `malformed`. */
export function parse<T>(schema: z.ZodType<T>, body: Uint8Array): T {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
  } catch {
    throw new WireError('malformed', 'a copy message is not valid JSON');
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const where = parsed.error.issues.map(({ path }) => path.join('.')).join(', ');
  throw new WireError('malformed', `a copy message has an invalid field: ${where}`);
}
