/**
 * Encodes and decodes the values of the store. A run packs several log entries or results into one value. A result is
 * the stored outcome of an applied request. To seal a value is to add its checksum. All numbers are big-endian.
 *
 * - every value: a CRC-32 (4 bytes) over the UTF-8 key and the rest of the value, then that rest. So a value under the
 *   wrong key fails like one with a flipped bit;
 * - a log entry: format (1 byte, 1), type (1 byte, 0 normal, 1 conf change), term (8 bytes), then the data of a normal
 *   entry unchanged, or a conf change in MessagePack;
 * - a run of several entries: format (1 byte, 2), then each entry with its length (4 bytes) before it;
 * - a run of results: format (1 byte, 2), then for each result its length (4 bytes), which covers its index (8 bytes)
 *   and its record;
 * - a record of the applied state: its value unchanged (the state machine has its own format);
 * - the store's own record: MessagePack, see {@link StoreMeta}.
 *
 * Decoders never throw on bad input. They return undefined, and the caller decides what that means.
 */
import { crc32 } from 'node:zlib';
import { InvariantError } from '@n3x/core/base/assert';
import { compiled } from '@n3x/core/base/compiled';
import type { ConfChange, Entry, LogIndex } from '@n3x/core/raft/types';
import { Packr } from 'msgpackr';
import { z } from 'zod';

const CRC_BYTES = 4;
const ENTRY_HEADER_BYTES = 10;
const ENTRY_FORMAT = 1;
const RUN_FORMAT = 2;
const META_FORMAT = 1;
const LENGTH_BYTES = 4;
const NUMBER_BYTES = 8;

/** The size in bytes at which a run is full. */
export const RUN_BYTES = 64 * 1024;

// Plain maps rather than msgpackr's record extension: each value must be readable on its own.
const packr = new Packr({ useRecords: false });

/** A value that is ready to be stored, and its checksum, which the store also adds to a running sum (`tally.ts`). */
export interface Sealed {
  readonly bytes: Uint8Array;
  readonly crc: number;
}

/** A value read back, without its checksum. `payload` shares memory with the bytes that were read. */
export interface Opened {
  readonly payload: Uint8Array;
  readonly crc: number;
}

/** Fills in the checksum of a value whose payload starts at {@link CRC_BYTES}. */
function sealInPlace(key: string, value: Buffer): Sealed {
  const crc = crc32(value.subarray(CRC_BYTES), crc32(key));
  value.writeUInt32BE(crc, 0);
  return { bytes: value, crc };
}

/** Puts the checksum in front of `payload`, for storage under `key`. */
export function seal(key: string, payload: Uint8Array): Sealed {
  const value = Buffer.allocUnsafe(CRC_BYTES + payload.length);
  value.set(payload, CRC_BYTES);
  return sealInPlace(key, value);
}

/** Checks the value found under `key`. Undefined when the checksum does not match. */
export function unseal(key: string, value: Uint8Array): Opened | undefined {
  if (value.length < CRC_BYTES) return undefined;
  const payload = value.subarray(CRC_BYTES);
  const crc = new DataView(value.buffer, value.byteOffset, CRC_BYTES).getUint32(0);
  return crc32(payload, crc32(key)) === crc ? { payload, crc } : undefined;
}

const indexSchema = z.int().min(0);
const nodeSchema = z.int().min(1);

const confChangeSchema = z.strictObject({
  transition: z.enum(['auto', 'implicit', 'explicit']),
  changes: z.array(z.strictObject({ type: z.enum(['addVoter', 'addLearner', 'remove', 'update']), node: nodeSchema })),
  context: z.instanceof(Uint8Array),
});

function writeNumber(value: Buffer, at: number, number: number): void {
  value.writeUInt32BE(Math.floor(number / 0x1_0000_0000), at);
  value.writeUInt32BE(number >>> 0, at + 4);
}

/** Reads a 64-bit number. Undefined if it is not a safe integer. */
function readNumber(bytes: Uint8Array, at: number): number | undefined {
  const number = Number(new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(at));
  return Number.isSafeInteger(number) ? number : undefined;
}

/** An empty value for a run. Each piece has a header and a body. */
function newRun(bodies: readonly Uint8Array[], headerBytes: number): Buffer {
  let bytes = CRC_BYTES + 1;
  for (const body of bodies) bytes += LENGTH_BYTES + headerBytes + body.length;
  const value = Buffer.allocUnsafe(bytes);
  value[CRC_BYTES] = RUN_FORMAT;
  return value;
}

/** The pieces of a run, each decoded. Undefined if the run or one of them is invalid. */
function decodeRun<T>(
  payload: Uint8Array,
  decode: (piece: Uint8Array, position: number) => T | undefined,
): T[] | undefined {
  if (payload[0] !== RUN_FORMAT) return undefined;
  const view = new DataView(payload.buffer, payload.byteOffset);
  const pieces: T[] = [];
  let at = 1;
  do {
    const start = at + LENGTH_BYTES;
    if (start > payload.length) return undefined;
    at = start + view.getUint32(at);
    const piece = at > payload.length ? undefined : decode(payload.subarray(start, at), pieces.length);
    if (piece === undefined) return undefined;
    pieces.push(piece);
  } while (at < payload.length);
  return pieces;
}

/** Encodes and seals one or more entries in a row. The first index is in the key only. */
export function sealEntries(key: string, entries: readonly Entry[]): Sealed {
  const bodies = entries.map((entry) => (entry.type === 'normal' ? entry.data : packr.pack(entry.change)));
  const isRun = entries.length > 1;
  const value = isRun
    ? newRun(bodies, ENTRY_HEADER_BYTES)
    : Buffer.allocUnsafe(CRC_BYTES + ENTRY_HEADER_BYTES + (bodies[0]?.length ?? 0));
  let at = CRC_BYTES + (isRun ? 1 : 0);
  entries.forEach(({ type, term }, position) => {
    const body = bodies[position] ?? [];
    if (isRun) at = value.writeUInt32BE(ENTRY_HEADER_BYTES + body.length, at);
    value[at] = ENTRY_FORMAT;
    value[at + 1] = type === 'normal' ? 0 : 1;
    writeNumber(value, at + 2, term);
    value.set(body, at + ENTRY_HEADER_BYTES);
    at += ENTRY_HEADER_BYTES + body.length;
  });
  return sealInPlace(key, value);
}

/** Decodes the payload of one or more entries. Undefined when it is invalid. */
export function decodeEntries(first: LogIndex, payload: Uint8Array): Entry[] | undefined {
  if (payload[0] === RUN_FORMAT) return decodeRun(payload, (piece, position) => decodeEntry(first + position, piece));
  const entry = decodeEntry(first, payload);
  return entry && [entry];
}

function decodeEntry(index: LogIndex, payload: Uint8Array): Entry | undefined {
  if (payload.length < ENTRY_HEADER_BYTES || payload[0] !== ENTRY_FORMAT) return undefined;
  const term = readNumber(payload, 2);
  if (term === undefined) return undefined;
  const body = plainBytes(payload.subarray(ENTRY_HEADER_BYTES));
  if (payload[1] === 0) return { type: 'normal', index, term, data: body };
  if (payload[1] !== 1) return undefined;
  const change = confChangeSchema.safeParse(unpack(body));
  if (!change.success) return undefined;
  const plain: ConfChange = { ...change.data, context: plainBytes(change.data.context) };
  return { type: 'confChange', index, term, change: plain };
}

/** The record of the request that was applied at `index`. */
export interface Result {
  readonly index: LogIndex;
  readonly value: Uint8Array;
}

/** Encodes and seals a run of results. */
export function sealResults(key: string, results: readonly Result[]): Sealed {
  const run = newRun(
    results.map(({ value }) => value),
    NUMBER_BYTES,
  );
  let at = CRC_BYTES + 1;
  for (const { index, value } of results) {
    at = run.writeUInt32BE(NUMBER_BYTES + value.length, at);
    writeNumber(run, at, index);
    run.set(value, at + NUMBER_BYTES);
    at += NUMBER_BYTES + value.length;
  }
  return sealInPlace(key, run);
}

/** Decodes the payload of a run of results. Undefined when it is invalid. */
export function decodeResults(payload: Uint8Array): Result[] | undefined {
  return decodeRun(payload, (piece) => {
    const index = piece.length < NUMBER_BYTES ? undefined : readNumber(piece, 0);
    return index === undefined ? undefined : { index, value: plainBytes(piece.subarray(NUMBER_BYTES)) };
  });
}

const positionSchema = z.strictObject({ index: indexSchema, term: z.int().min(0) });
const tallySchema = z.strictObject({ count: z.int().min(0), sum: z.int().min(0).max(0xffff_ffff) });
const nodesSchema = z.array(nodeSchema);
const storeMetaSchema = z.strictObject({
  format: z.literal(META_FORMAT),
  hardState: z.strictObject({ term: z.int().min(0), vote: z.int().min(0), commit: indexSchema }),
  compacted: positionSchema,
  applied: z.strictObject({
    index: indexSchema,
    term: z.int().min(0),
    confState: z.strictObject({
      voters: nodesSchema,
      votersOutgoing: nodesSchema,
      learners: nodesSchema,
      learnersNext: nodesSchema,
      autoLeave: z.boolean(),
    }),
  }),
  log: tallySchema,
  records: tallySchema,
  /** Results before this index are dropped, although their run still has them. */
  firstResult: indexSchema.optional(),
});

/** The record under `m!store`. Its tallies reveal missing and surplus records; see `tally.ts`. */
export type StoreMeta = z.infer<typeof storeMetaSchema>;

/** The content of {@link StoreMeta} apart from the format. */
export type StoreMetaContent = Omit<StoreMeta, 'format'>;

/** Encodes and seals the store's own record. */
export function sealMeta(key: string, meta: StoreMetaContent): Sealed {
  const full = { format: META_FORMAT, ...meta };
  if (!compiled(storeMetaSchema).safeParse(full).success)
    throw new InvariantError(`store meta ${JSON.stringify(full)}`);
  return seal(key, packr.pack(full));
}

/** Decodes the payload of the store's own record. Undefined when it is invalid. */
export function decodeMeta(payload: Uint8Array): StoreMetaContent | undefined {
  const parsed = storeMetaSchema.safeParse(unpack(payload));
  if (!parsed.success) return undefined;
  const { format: _, ...content } = parsed.data;
  return content;
}

/** The same bytes as a plain Uint8Array. A Buffer compares and prints differently. */
export function plainBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function unpack(bytes: Uint8Array): unknown {
  try {
    return packr.unpack(bytes);
  } catch {
    // Bytes that are not MessagePack fail the schema check like any other wrong value.
    return undefined;
  }
}
