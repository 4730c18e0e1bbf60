/** Answers and notifications for the clients of one host. */
import type { CommandResult } from '../machine/command-result.ts';
import type { ObjectChange } from '../model/object.ts';

/** Why a client got no result. */
export type ClientFailure = {
  readonly code: 'noQuorum' | 'timeout' | 'overloaded' | 'stopped';
  /**
   * `none`: it has not taken effect and never will. `unknown`: it may still take effect; a retry with its request id is
   * safe.
   */
  readonly outcome: 'none' | 'unknown';
};

/** The outcome of a client's command. */
export type CommandOutcome =
  | { readonly type: 'result'; readonly result: CommandResult }
  | { readonly type: 'failure'; readonly failure: ClientFailure };

/** The outcome of a client's read. `ready`: the state now includes everything up to `index`. */
export type ReadOutcome =
  { readonly type: 'ready'; readonly index: number } | { readonly type: 'failure'; readonly failure: ClientFailure };

/** What the shell (the daemon or simulator around the loop) must implement to serve clients. */
export interface ClientPort {
  /** Called once for each `command` input. */
  commandDone(id: number, outcome: CommandOutcome): void;
  /** Called once for each `read` input. */
  readDone(id: number, outcome: ReadOutcome): void;
  /** Called after each applied batch, in index order. */
  changed(changes: readonly ObjectChange[]): void;
  /** A snapshot has replaced the whole state. Watchers must list again. */
  reset(index: number): void;
}
