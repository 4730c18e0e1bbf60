/**
 * The state machine of 0.5.0, which has the rules of the command formats 2 to 8. `rules.mjs` is generated, and large: import
 * it only on demand. Only bytes and plain values cross this interface, so that today's types may change.
 */

/** A record of the state, with its key. */
type StoredRecord = readonly [key: string, value: Uint8Array];

/** Raft's configuration, by the ids of hosts. */
interface Configuration {
  readonly voters: readonly number[];
  readonly votersOutgoing: readonly number[];
  readonly learners: readonly number[];
  readonly learnersNext: readonly number[];
  readonly autoLeave: boolean;
}

/** A replicated state. Pass it every entry of the log, in order. */
export interface FrozenState {
  /** The command format in force. Undefined without a cluster. */
  commandFormat(): number | undefined;
  /** Applies a change of the configuration, given as its result. */
  applyConfState(index: number, confState: Configuration): void;
  /** Applies any other entry. False if it has a later command format, and then nothing has changed. */
  applyEntry(index: number, term: number, data: Uint8Array): boolean;
  /** The whole state, in the order of its keys. */
  records(): StoredRecord[];
  /** The hash with which hosts compare their states. */
  hash(): string;
}

/** Reads the state at `index`. Throws if a record is invalid. */
export function openState(index: number, records: Iterable<StoredRecord>): FrozenState;
