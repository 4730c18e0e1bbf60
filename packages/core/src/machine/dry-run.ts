/** Tries the commands of one request on a copy of the state, by the rules of the state machine. */
import { assert } from '../base/assert.ts';
import type { Steps } from '../base/steps.ts';
import type { ClusterEvent } from '../model/event.ts';
import { applyProposal } from './apply.ts';
import type { Command } from './command.ts';
import { newerFormatError } from './command-format.ts';
import type { CommandResult } from './command-result.ts';
import { writtenIn } from './fields-since.ts';
import { ClusterState } from './state/state.ts';

/** What a command would do. */
export interface DryRunResult {
  readonly result: CommandResult;
  /** The copy after the command. */
  readonly state: ClusterState;
  readonly events: readonly ClusterEvent[];
}

/**
 * Applies a command to a copy of `state`, and never changes `state` itself. It reads `state` only before its first
 * yield. The caller checks the permissions.
 */
export function* tryCommand(state: ClusterState, command: Command, term: number, atMs: number): Steps<DryRunResult> {
  const { index, cluster } = state;
  assert(cluster !== undefined, 'a dry run needs a cluster');
  const copy = new ClusterState(state.limits);
  for (const record of [...state.objects()]) {
    if (record.kind !== 'event' && record.kind !== 'request') copy.put(record);
    yield;
  }
  const format = cluster.commandFormat;
  const refusal = newerFormatError(copy, format, command);
  if (refusal !== undefined) return { result: refusal, state: copy, events: [] };
  const proposal = { format, requestId: 'dry-run', atMs, command: writtenIn(format, command) };
  const outcome = applyProposal(copy, { index: index + 1, term }, proposal);
  assert(outcome.type === 'applied', 'this build reads the format in force');
  return { result: outcome.result, state: copy, events: [...copy.events()] };
}
