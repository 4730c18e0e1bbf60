/**
 * The port that traces commands on their path through a loop. The loop reports the steps, and the shell (the daemon or
 * simulator around it) adds the times.
 */
import type { Proposal } from '../machine/command.ts';
import type { CommandResult } from '../machine/command-result.ts';
import type { ObjectChange } from '../model/object.ts';

/** An entry that was just applied. The result of a repeated request has an earlier index. */
export interface TracedEntry {
  readonly index: number;
  readonly proposal: Proposal;
  readonly result: CommandResult;
  readonly changes: readonly ObjectChange[];
}

/** What a shell implements to record traces. No call has an effect on the loop. */
export interface TracePort {
  /** A client's command was passed to a leader. This repeats when the leader is lost. */
  proposed(requestId: string): void;
  /** The loop begins to apply a committed command. */
  applying(): void;
  applied(entry: TracedEntry): void;
}
