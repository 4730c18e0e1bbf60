/**
 * Encodes values of the replicated state as MessagePack. The keys of every map are sorted by code unit, so equal values
 * have equal bytes on every host and in every release.
 */

import { Packr } from 'msgpackr/pack';
import { z } from 'zod';
import { ERROR_CODES, N3xError } from '../../base/errors.ts';
import { type ReleasedAddress, releasedAddressSchema } from '../../model/network/network.ts';
import { type ClusterObject, nameOf, OBJECT_SCHEMAS } from '../../model/object.ts';
import type { CommandResult } from '../command-result.ts';
import { inOrder, isObjectOrList } from './in-order.ts';
import { addressKey, CLUSTER_KEY, eventKey, hostKey, requestKey } from './record.ts';

// `msgpackr/pack` is the build without the native string reader. `useRecords: false` makes it write plain maps.
const packr = new Packr({ useRecords: false });

/** Reads records, like {@link readRecord}. */
export interface RecordReader {
  record(key: string, bytes: Uint8Array): RecordObject;
  /** A faster `hashWithoutWording`, for a program that asks for the hash of every state. */
  readonly hash?: (key: string, object: object) => number;
}

/** The stored result of a request. */
export interface RequestRecord {
  readonly kind: 'request';
  readonly requestId: string;
  readonly result: CommandResult;
  /** A hash of the user's command, to detect another command under the same id. */
  readonly digest?: number;
}

/** Everything that a record may contain. */
export type RecordObject = ClusterObject | ReleasedAddress | RequestRecord;

/** Encodes a plain value: objects, arrays, strings, numbers, booleans and null. Equal values have equal bytes. */
export function encodeValue(value: unknown): Uint8Array {
  return encodeOwned(isObjectOrList(value) ? inOrder(value) : value);
}

/**
 * Encodes a value in canonical form without a copy. The bytes never change, but they share a buffer with other values,
 * and keep all of it in memory.
 */
export function encodeShared(value: unknown): Uint8Array {
  return packr.pack(value);
}

/** Like {@link encodeShared}, but the bytes have a buffer of their own. */
function encodeOwned(value: unknown): Uint8Array {
  return new Uint8Array(encodeShared(value));
}

/** Decodes a value without validation. Throws if `bytes` are not MessagePack. */
export function decodeValue(bytes: Uint8Array): unknown {
  return packr.unpack(bytes);
}

/** A changed record with its object; null when it was deleted. */
export type ObjectRecordChange = readonly [key: string, object: RecordObject | null];

/** Encodes a record. Expects an object of the state, which is already in canonical form. */
export function encodeRecord(object: RecordObject): Uint8Array {
  return encodeOwned(object);
}

const errorBodySchema = z.strictObject({
  code: z.enum(ERROR_CODES),
  message: z.string(),
  details: z.record(z.string(), z.unknown()).optional(),
});

const requestSchema = z.strictObject({
  kind: z.literal('request'),
  requestId: z.string(),
  digest: z.int().optional(),
  result: z.discriminatedUnion('ok', [
    z.strictObject({
      ok: z.literal(true),
      index: z.int(),
      changed: z.boolean(),
      values: z.record(z.string(), z.union([z.string(), z.number()])).optional(),
    }),
    z.strictObject({ ok: z.literal(false), index: z.int(), error: errorBodySchema }),
  ]),
});

const recordSchema = z.discriminatedUnion('kind', [releasedAddressSchema, requestSchema, ...OBJECT_SCHEMAS]);

/** The parsed value with a narrower type: an absent field is really absent, not undefined. */
function asRecordObject(parsed: z.infer<typeof recordSchema>): RecordObject {
  return parsed as RecordObject;
}

/**
 * Decodes a record. Throws {@link N3xError} `N3X_CORRUPT` with the key when the bytes are no valid record, or when the
 * record's kind does not match the key.
 */
export function decodeRecord(key: string, bytes: Uint8Array): RecordObject {
  let value: unknown;
  try {
    value = decodeValue(bytes);
  } catch (cause) {
    throw new N3xError(ERROR_CODES.corrupt, `record ${key} cannot be decoded`, { cause });
  }
  const parsed = recordSchema.safeParse(value);
  if (!parsed.success) {
    throw new N3xError(ERROR_CODES.corrupt, `record ${key} does not match the schema of its kind`, {
      cause: parsed.error,
    });
  }
  const kind = key.split('/', 1)[0];
  if (parsed.data.kind !== kind) {
    throw new N3xError(ERROR_CODES.corrupt, `record ${key} contains an object of kind ${parsed.data.kind}`);
  }
  return asRecordObject(parsed.data);
}

/** The key of an object's record: its kind and its name, or numbers where records must sort in another order. */
export function recordKey(object: RecordObject): string {
  switch (object.kind) {
    case 'address':
      return addressKey(object.network, object.sequence);
    case 'cluster':
      return CLUSTER_KEY;
    case 'event':
      return eventKey(object.index, object.ordinal);
    case 'host':
      return hostKey(object.id);
    case 'request':
      return requestKey(object.result.index);
    default:
      return `${object.kind}/${nameOf(object.kind, object)}`;
  }
}

/**
 * Like {@link decodeRecord}, but also throws `N3X_CORRUPT` if the record belongs under another key. The result is in
 * canonical form like all objects of a running state, so that texts made from it are the same.
 */
export function readRecord(key: string, bytes: Uint8Array): RecordObject {
  const object = inOrder(decodeRecord(key, bytes));
  if (recordKey(object) !== key) {
    throw new N3xError(ERROR_CODES.corrupt, `record ${key} is stored under the wrong key`);
  }
  return object;
}
