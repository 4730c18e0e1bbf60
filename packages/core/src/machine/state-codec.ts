/**
 * Decodes a host's log entries, and decodes and encodes the records of its store or of a Raft snapshot. The same bytes
 * always give the same value, and values are never modified after reading.
 */
import type { FormatRange } from './format-range.ts';
import { type DecodedProposal, decodeProposal } from './proposal-codec.ts';
import { encodeShared, type RecordObject, type RecordReader, readRecord } from './state/record-codec.ts';

/** Decodes and encodes log entries and records. */
export interface StateCodec extends RecordReader {
  /** Like {@link decodeProposal}. */
  proposal(bytes: Uint8Array, formats: FormatRange): DecodedProposal;
  /** The bytes of the record under `key`. The caller must not change them. */
  encode(key: string, object: RecordObject): Uint8Array;
}

/** A codec without a cache, because a daemon reads most bytes only once. */
export const STATE_CODEC: StateCodec = {
  proposal: decodeProposal,
  record: readRecord,
  encode: (_key, object) => encodeShared(object),
};
