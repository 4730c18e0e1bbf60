/**
 * The state machine. It applies committed entries one after the other, with the same result on every host.
 *
 * - `applyProposal(state, position, proposal)`: a command, once per request id.
 * - `applyConfState(state, index, confState)`: a configuration change.
 * - `applyEmpty(state, index)`: an entry without effect, such as the first one of a new leader.
 *
 * Call exactly one of them for every entry, in order. They read nothing but their arguments, and never throw on a
 * proposal that matches its schema.
 */

import { ERROR_CODES } from '../base/errors.ts';
import type { LogIndex, Term } from '../raft/types.ts';
import { settleClaims } from './claim/settle.ts';
import { COMMAND_FORMATS, type Command, type Proposal } from './command.ts';
import { digestOf, isDigestOf, usedTwice } from './command-digest.ts';
import type { CommandResult } from './command-result.ts';
import { guarded } from './deletion/guard.ts';
import { settleDevices } from './device/claims.ts';
import { applyFollowed } from './follow/requests.ts';
import { type FormatRange, readsEntry } from './format-range.ts';
import { addCatalogueImages } from './image/image.ts';
import type { Entry, Rule } from './kind.ts';
import { KINDS } from './kinds.ts';
import { settleStreams } from './move/stream.ts';
import { settlePending } from './pending/settle.ts';
import { outdatedPermitResult, stillHolds } from './permit.ts';
import { settleReservations } from './placement/reservations.ts';
import { settleCarried } from './secret/carrying.ts';
import type { ClusterState } from './state/state.ts';
import { type Changes, Rehearsal, Transaction } from './state/transaction.ts';
import { no, type Verdict } from './verdict.ts';

export { applyConfState } from './host/membership.ts';

type Commands = { [C in Command as C['type']]: C };
type AllRules = { readonly [T in keyof Commands]: Rule<Commands[T]> };

// Each kind's rules are typed by its own commands. The type checker cannot see that together they cover all commands.
const RULES = Object.assign({}, ...KINDS.map(({ rules }) => rules)) as AllRules;

function applyRule<T extends keyof Commands>(tx: Transaction, type: T, command: Commands[T], entry: Entry): Verdict {
  return RULES[type].apply(tx, command, entry);
}

/** Position of an entry in the log. */
export interface EntryPosition {
  readonly index: LogIndex;
  readonly term: Term;
}

/** Result of applying a proposal. */
export type ApplyOutcome =
  | ({ readonly type: 'applied'; readonly result: CommandResult } & Changes)
  /** Nothing was applied and the index did not move. This build must stop, or its state would diverge. */
  | { readonly type: 'unsupportedFormat'; readonly format: number };

/** Applies a command's rule and the follow-up steps that every command shares, and returns the verdict. */
function verdictOn(tx: Transaction, term: Term, command: Command): Verdict {
  const { cluster } = tx.state;
  if (cluster === undefined) return no(ERROR_CODES.notInitialised, 'there is no cluster yet');
  // `needs` says who may propose the command.
  const { needs } = RULES[command.type];
  const proposer = needs === 'host' || needs === 'server' ? 'n3x' : 'user';
  const work = (): Verdict => {
    const byRule = (): Verdict => applyRule(tx, command.type, command, { cluster, term });
    // A request of a follow (which tracks a Git branch) also advances that follow.
    const verdict = tx.by?.follow === undefined ? byRule() : applyFollowed(tx, tx.by.follow, command, byRule);
    addCatalogueImages(tx);
    settleStreams(tx);
    settlePending(tx);
    settleCarried(tx);
    settleDevices(tx, command.type === 'vmRemoved');
    if (verdict.ok && verdict.changed) settleClaims(tx);
    if (verdict.ok && verdict.changed) settleReservations(tx);
    return verdict;
  };
  // `guarded` refuses a command that would lose a protected VM or its data. Only `vmProtect` may lift a protection.
  return command.type === 'vmProtect' ? work() : guarded(tx, proposer, work);
}

/**
 * Applies a command. A repeated request id has no effect and returns the first result, with the index at which the
 * command took effect. If a user sends a different command under a known id, it is refused. `formats` are the formats
 * that this build reads.
 */
export function applyProposal(
  state: ClusterState,
  position: EntryPosition,
  proposal: Proposal,
  formats: FormatRange = COMMAND_FORMATS,
): ApplyOutcome {
  const { format, requestId, atMs, by, command } = proposal;
  if (!readsEntry(formats, format)) return { type: 'unsupportedFormat', format };
  const { index } = position;
  state.advance(index);
  const seen = state.request(requestId);
  // Only commands of users are compared: a script may reuse a request id by mistake, hosts and the leader never do.
  const digest = by && digestOf(command);
  if (seen !== undefined) {
    const isOtherCommand = digest !== undefined && seen.digest !== undefined && !isDigestOf(seen.digest, command);
    return {
      type: 'applied',
      result: isOtherCommand ? usedTwice(requestId, index) : seen.result,
      changes: [],
      objectChanges: [],
    };
  }
  // Refuse the request if the API's decision to allow it is outdated. This result is not stored, so that the request
  // can be checked again and proposed under the same id.
  if (by !== undefined && !stillHolds(state, by, atMs, command)) {
    return { type: 'applied', result: outdatedPermitResult(index), changes: [], objectChanges: [] };
  }
  const tx = new Transaction(state, index, atMs, by);
  const verdict = verdictOn(tx, position.term, command);
  const result = resultOf(verdict, index);
  // Without a cluster there is no state to store the result in.
  if (state.cluster !== undefined) {
    const kind = 'request';
    tx.request(digest === undefined ? { kind, requestId, result } : { digest, kind, requestId, result });
  }
  const { changes, objectChanges } = tx.finish();
  return { type: 'applied', result, changes, objectChanges };
}

/**
 * Makes a dry run ({@link Rehearsal}) of a host's command, by the same rules. `state` must be a copy. The result is not
 * stored under a request id.
 */
export function rehearse(
  state: ClusterState,
  { index, term }: EntryPosition,
  atMs: number,
  command: Command,
): { readonly ok: boolean; readonly changes: Changes['changes'] } {
  state.advance(index);
  const tx = new Rehearsal(state, index, atMs);
  return { ok: verdictOn(tx, term, command).ok, changes: tx.finish().changes };
}

/** The result, with its keys in the order in which they are encoded. */
function resultOf(verdict: Verdict, index: LogIndex): CommandResult {
  if (!verdict.ok) return { error: verdict.error, index, ok: false };
  const { changed, values } = verdict;
  return values === undefined ? { changed, index, ok: true } : { changed, index, ok: true, values };
}

/** Advances past an entry without effect. */
export function applyEmpty(state: ClusterState, index: LogIndex): void {
  state.advance(index);
}
