/** The files in `COMMIT/log`. */
import type { ConfState } from '@n3x/core/raft/types';

/** What an earlier build recorded; bytes are in base64. */
export interface Recording {
  readonly index: number;
  readonly records: readonly (readonly [string, string])[];
  /** Term, and a proposal or a configuration. */
  readonly entries: readonly (readonly [number, string | ConfState])[];
  /** Hash of the state, without its wording, at some of the indexes, the last one among them. */
  readonly hashes: readonly (readonly [number, string])[];
}
