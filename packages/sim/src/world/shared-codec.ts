/**
 * Decodes entries and records once for all hosts of a world and for the checkers, since hosts pass on the same bytes by
 * reference. Decoded values are frozen, so that no host can change them for another. Records are encoded and hashed
 * once for all hosts whose objects have equal values.
 */

import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { type FormatRange, readsEntry } from '@n3x/core/machine/format-range';
import type { DecodedProposal } from '@n3x/core/machine/proposal-codec';
import { same } from '@n3x/core/machine/state/difference';
import { isObjectOrList } from '@n3x/core/machine/state/in-order';
import type { RecordObject } from '@n3x/core/machine/state/record-codec';
import { hashWithoutWording } from '@n3x/core/machine/state/record-hash';
import { STATE_CODEC, type StateCodec } from '@n3x/core/machine/state-codec';

/** Number of records that are remembered. Up-to-date hosts write a record within seconds of each other. */
const VALUES_KEPT = 4_096;

/** A record with what was computed for it. */
interface CachedRecord<Kind = object> {
  readonly key: string;
  readonly object: Kind;
  bytes: Uint8Array | undefined;
  hash: number | undefined;
}

/** The codec of one world. */
export class SharedCodec implements StateCodec {
  readonly hash?: typeof hashWithoutWording;
  readonly #proposals = new WeakMap<Uint8Array, DecodedProposal>();
  readonly #values = new Map<string, CachedRecord>();
  readonly #records = new WeakMap<Uint8Array, CachedRecord<RecordObject>>();
  /** The record that was decoded last. A starting host hashes each record right after it has read it. */
  #lastRead: CachedRecord<RecordObject> | undefined;

  /** With `hashing`, the codec offers `hash`, so that each state maintains its hash from the start. */
  constructor(mode?: 'hashing') {
    if (mode === 'hashing') this.hash = (key, object) => this.#hash(key, object);
  }

  proposal(bytes: Uint8Array, formats: FormatRange = COMMAND_FORMATS): DecodedProposal {
    const format = bytes[0] ?? 0;
    // Do not cache formats that this build cannot read, because that result depends on the build.
    if (!readsEntry(formats, format)) return STATE_CODEC.proposal(bytes, formats);
    let decoded = this.#proposals.get(bytes);
    if (decoded === undefined) {
      decoded = deepFreeze(STATE_CODEC.proposal(bytes, formats));
      this.#proposals.set(bytes, decoded);
    }
    return decoded;
  }

  record(key: string, bytes: Uint8Array): RecordObject {
    this.#lastRead = this.#records.get(bytes);
    if (this.#lastRead?.key !== key) {
      this.#lastRead = { key, object: deepFreeze(STATE_CODEC.record(key, bytes)), bytes: undefined, hash: undefined };
      this.#records.set(bytes, this.#lastRead);
    }
    return this.#lastRead.object;
  }

  encode(key: string, object: RecordObject): Uint8Array {
    const value = this.#cacheEntry(key, object);
    value.bytes ??= STATE_CODEC.encode(key, object);
    return value.bytes;
  }

  #hash(key: string, object: object): number {
    const value = this.#lastRead?.object === object ? this.#lastRead : this.#cacheEntry(key, object);
    value.hash ??= hashWithoutWording(key, object);
    return value.hash;
  }

  /** Returns the cache entry for this record, or a new entry if the cached object has another value. */
  #cacheEntry(key: string, object: object): CachedRecord {
    const known = this.#values.get(key);
    if (known !== undefined && same(known.object, object)) return known;
    if (this.#values.size >= VALUES_KEPT) this.#values.clear();
    const value = { key, object, bytes: undefined, hash: undefined };
    this.#values.set(key, value);
    return value;
  }
}

function deepFreeze<T extends object>(value: T): T {
  if (Object.isFrozen(value)) return value;
  Object.freeze(value);
  if (Array.isArray(value)) {
    for (const part of value) if (isObjectOrList(part)) deepFreeze(part);
    return value;
  }
  for (const key in value) {
    const part = value[key];
    if (isObjectOrList(part)) deepFreeze(part);
  }
  return value;
}
