/** Collects the node's outstanding work into a Ready. In async mode, storage work becomes messages. */
import { entriesSize } from './entry-size.ts';
import type { NodeState } from './node-state.ts';
import {
  type Entry,
  type HardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  type Message,
  type MsgStorageAppend,
  type MsgStorageAppendResp,
  type MsgStorageApplyResp,
  type Ready,
  type SnapshotMeta,
  type SoftState,
} from './types.ts';

/** A type under construction. Optional fields are set one by one, because that is faster than spreading. */
type Fillable<T> = { -readonly [K in keyof T]: T[K] };

const NO_READS: Ready['readStates'] = [];

/** The state that was handed out last, for detecting changes. */
export interface Handed {
  soft: SoftState;
  hard: HardState;
}

/** Whether there is any work to hand out. Changes nothing. */
export function hasReady(r: NodeState, handed: Handed): boolean {
  const allowUnstable = !r.config.asyncStorageWrites;
  return (
    r.messages.length > 0 ||
    r.messagesAfterAppend.length > 0 ||
    r.readStates.length > 0 ||
    r.reads.roundDue ||
    r.log.unstable.hasNextEntries() ||
    r.log.unstable.nextSnapshot() !== undefined ||
    r.log.hasNextCommitted(allowUnstable) ||
    !sameSoftState(r, handed.soft) ||
    !sameHardState(r, handed.hard)
  );
}

/** Hands out all work. In sync mode, it adds the messages that `advance` must step to `localSteps`. */
export function takeReady(r: NodeState, handed: Handed, localSteps: Message[]): Ready {
  const async = r.config.asyncStorageWrites;
  const soft = sameSoftState(r, handed.soft) ? handed.soft : r.softState();
  const hard = sameHardState(r, handed.hard) ? handed.hard : r.hardState();
  const entries = r.log.unstable.nextEntries();
  const snapshot = r.log.unstable.nextSnapshot();
  const committedEntries = r.log.nextCommitted(!async);
  const changedHard = hard === handed.hard ? undefined : hard;
  const mustSync = entries.length > 0 || hard.term !== handed.hard.term || hard.vote !== handed.hard.vote;

  const messages = r.messages;
  const applied: MsgStorageApplyResp | undefined =
    committedEntries.length === 0
      ? undefined
      : { type: 'MsgStorageApplyResp', from: LOCAL_APPLY, to: r.id, term: 0, entries: committedEntries };
  if (async) queueStorageMessages(r, entries, changedHard, snapshot, applied);
  else queueLocalSteps(r, snapshot, applied, localSteps);

  const readStates = r.readStates.length === 0 ? NO_READS : r.readStates;
  const ready: Fillable<Ready> = { readStates, entries, committedEntries, messages, mustSync };
  if (soft !== handed.soft) ready.softState = soft;
  if (changedHard !== undefined) ready.hardState = changedHard;
  if (snapshot !== undefined) ready.snapshot = snapshot;
  handed.soft = soft;
  handed.hard = hard;
  if (readStates.length > 0) r.readStates = [];
  r.messages = [];
  r.log.unstable.acceptInProgress();
  const last = committedEntries.at(-1);
  if (last !== undefined) r.log.acceptApplying(last.index, entriesSize(committedEntries), !async);
  return ready;
}

/** Async mode: turns the write and the committed entries into messages, which carry the responses that wait for them. */
function queueStorageMessages(
  r: NodeState,
  entries: readonly Entry[],
  changedHard: HardState | undefined,
  snapshot: SnapshotMeta | undefined,
  applied: MsgStorageApplyResp | undefined,
): void {
  const { messages, messagesAfterAppend: responses } = r;
  const appended = appendResponse(r, snapshot);
  if (entries.length > 0 || changedHard !== undefined || snapshot !== undefined || responses.length > 0) {
    r.messagesAfterAppend = [];
    // The node's own acknowledgements go first, because the entries are still in memory.
    if (appended !== undefined) responses.push(appended);
    const term = changedHard?.term ?? 0;
    const to = LOCAL_APPEND;
    const append: Fillable<MsgStorageAppend> = { type: 'MsgStorageAppend', from: r.id, to, term, entries, responses };
    if (changedHard !== undefined) append.hardState = changedHard;
    if (snapshot !== undefined) append.snapshot = snapshot;
    messages.push(append);
  }
  if (applied !== undefined) {
    messages.push({
      type: 'MsgStorageApply',
      from: r.id,
      to: LOCAL_APPLY,
      term: 0,
      entries: applied.entries,
      responses: [applied],
    });
  }
}

/** Sync mode: the driver writes before it sends, so responses go out with the other messages. The node's own wait for `advance`. */
function queueLocalSteps(
  r: NodeState,
  snapshot: SnapshotMeta | undefined,
  applied: MsgStorageApplyResp | undefined,
  localSteps: Message[],
): void {
  const { messages, messagesAfterAppend: responses } = r;
  const appended = appendResponse(r, snapshot);
  for (const message of responses) (message.to === r.id ? localSteps : messages).push(message);
  r.messagesAfterAppend = [];
  if (appended !== undefined) localSteps.push(appended);
  if (applied !== undefined) localSteps.push(applied);
}

/**
 * The message that tells the node that everything so far is durable. It names the end of the log even if this write has
 * no entries. An earlier answer for those entries may have been ignored because of its term (see the ABA guard in
 * `step`), and this one then replaces it.
 */
function appendResponse(r: NodeState, snapshot: SnapshotMeta | undefined): MsgStorageAppendResp | undefined {
  const pending = r.log.unstable.length > 0;
  if (!pending && snapshot === undefined) return undefined;
  const response: Fillable<MsgStorageAppendResp> = {
    type: 'MsgStorageAppendResp',
    from: LOCAL_APPEND,
    to: r.id,
    term: r.term,
    index: pending ? r.log.lastIndex() : 0,
    logTerm: pending ? r.log.lastTerm() : 0,
  };
  if (snapshot !== undefined) response.snapshot = snapshot;
  return response;
}

function sameSoftState(r: NodeState, soft: SoftState): boolean {
  return r.leader === soft.leader && r.role === soft.role;
}

function sameHardState(r: NodeState, hard: HardState): boolean {
  return r.term === hard.term && r.vote === hard.vote && r.log.committed === hard.commit;
}
