/**
 * Tracks the unanswered requests of this host's clients: commands on their way through the log, and reads that wait for
 * a quorum. Their number is limited, and each one is answered exactly once, unless its client cancels it.
 */
import type { Command } from '../machine/command.ts';
import { digestOf, usedTwice } from '../machine/command-digest.ts';
import type { CommandResult } from '../machine/command-result.ts';
import type { Permit } from '../model/user/actor.ts';
import type { ClientFailure, ClientPort, ReadOutcome } from '../ports/client.ts';

/** A command that waits for its result. */
export interface PendingCommand {
  /** Identifies the client's call. Several calls may share one `requestId`. */
  readonly id: number;
  readonly requestId: string;
  readonly command: Command;
  /** The sender of the request, and how the request was allowed (`permit`). */
  readonly principal?: string | undefined;
  readonly permit?: Permit | undefined;
  readonly deadlineMs: number;
  readonly receivedAtMs: number;
  /** When it was last passed to Raft; null before the first time. */
  proposedAtMs: number | null;
  /** Whether it waits to be passed to Raft. */
  queued: boolean;
}

/**
 * A linearizable read. It waits until the leader has named a log index, and this host has applied the log up to there.
 */
export interface PendingRead {
  /** The id by which a client may cancel the read. The loop's own reads have none. */
  readonly id?: number;
  readonly deadlineMs: number;
  readonly receivedAtMs: number;
  /** Called once, unless the read is cancelled. */
  readonly done: (outcome: ReadOutcome) => void;
}

/** When and why waiting requests fail. */
export interface ExpiryView {
  readonly nowMs: number;
  readonly wallMs: number;
  /** Monotonic time in ms since when no leader with a quorum is known; null while there is one. */
  readonly noQuorumSinceMs: number | null;
  readonly noQuorumGraceMs: number;
}

/** Commands by request id. Several clients may wait for the same one, and all of them get its result. */
export class PendingCommands {
  readonly #client: ClientPort;
  readonly #limit: number;
  readonly #byRequest = new Map<string, PendingCommand[]>();
  readonly #byId = new Map<number, PendingCommand>();
  #unproposed: PendingCommand[] = [];

  constructor(client: ClientPort, limit: number) {
    this.#client = client;
    this.#limit = limit;
  }

  get size(): number {
    return this.#byId.size;
  }

  /** Adds a command under the id that it has in the log, or answers `overloaded` immediately. */
  add(
    request: Pick<PendingCommand, 'id' | 'command' | 'principal' | 'permit' | 'deadlineMs'>,
    requestId: string,
    receivedAtMs: number,
  ): void {
    if (this.#byId.size >= this.#limit) {
      this.#client.commandDone(request.id, { type: 'failure', failure: { code: 'overloaded', outcome: 'none' } });
      return;
    }
    const { id, command, principal, permit, deadlineMs } = request;
    const pending: PendingCommand = {
      id,
      requestId,
      command,
      principal,
      permit,
      deadlineMs,
      receivedAtMs,
      proposedAtMs: null,
      queued: false,
    };
    this.#byId.set(pending.id, pending);
    const waiting = this.#byRequest.get(pending.requestId);
    if (waiting !== undefined) {
      const [first] = waiting;
      // A request id may be repeated only with the same command.
      if (first !== undefined && digestOf(first.command) !== digestOf(pending.command)) {
        this.#byId.delete(pending.id);
        const result = usedTwice(pending.requestId, 0);
        this.#client.commandDone(pending.id, { type: 'result', result });
        return;
      }
      pending.proposedAtMs = waiting[0]?.proposedAtMs ?? null;
      waiting.push(pending);
      return;
    }
    this.#byRequest.set(pending.requestId, [pending]);
    this.#queue(pending);
  }

  /**
   * Returns the commands to propose now. If the caller cannot propose some of them, it returns them with {@link
   * putBack}.
   */
  takeUnproposed(): PendingCommand[] {
    const taken = this.#unproposed.filter((pending) => this.#byId.has(pending.id));
    this.#unproposed = [];
    for (const pending of taken) pending.queued = false;
    return taken;
  }

  /** Takes back commands that could not be proposed. */
  putBack(pending: readonly PendingCommand[]): void {
    for (const one of pending) one.queued = true;
    this.#unproposed = [...pending, ...this.#unproposed];
  }

  get hasUnproposed(): boolean {
    return this.#unproposed.length > 0;
  }

  /**
   * Queues commands again that were proposed before `beforeMs`, with their request ids. After the loss of a leader,
   * that means all of them.
   */
  proposeAgain(beforeMs: number): void {
    for (const waiting of this.#byRequest.values()) {
      const first = waiting[0];
      if (first === undefined || first.proposedAtMs === null || first.proposedAtMs > beforeMs) continue;
      this.#queue(first);
    }
  }

  /** Records that a command was applied, and gives the result to all clients that wait for it. */
  applied(requestId: string, result: CommandResult): void {
    const waiting = this.#byRequest.get(requestId);
    if (waiting === undefined) return;
    this.#byRequest.delete(requestId);
    for (const pending of waiting) {
      this.#byId.delete(pending.id);
      this.#client.commandDone(pending.id, { type: 'result', result });
    }
  }

  /** Fails requests that are past their deadline or have waited too long for a quorum. */
  expire(view: ExpiryView): void {
    for (const pending of this.#byId.values()) {
      const code = expiryCode(pending, view);
      if (code === null) continue;
      // Another client that waits for the same request may have proposed it.
      const waiting = this.#byRequest.get(pending.requestId) ?? [pending];
      const proposed = waiting.some((other) => other.proposedAtMs !== null);
      this.#fail(pending, { code, outcome: proposed ? 'unknown' : 'none' });
    }
  }

  /** The client is gone. Its command may still take effect. */
  cancel(id: number): void {
    const pending = this.#byId.get(id);
    if (pending !== undefined) this.#forget(pending);
  }

  #fail(pending: PendingCommand, failure: ClientFailure): void {
    this.#forget(pending);
    this.#client.commandDone(pending.id, { type: 'failure', failure });
  }

  #forget(pending: PendingCommand): void {
    this.#byId.delete(pending.id);
    const waiting = this.#byRequest.get(pending.requestId);
    if (waiting === undefined) return;
    const rest = waiting.filter((other) => other.id !== pending.id);
    if (rest.length === 0) this.#byRequest.delete(pending.requestId);
    else this.#byRequest.set(pending.requestId, rest);
    const next = rest[0];
    // Another client that waits for the same request takes over its place in the queue, or the state of its proposal.
    for (const other of rest) other.proposedAtMs ??= pending.proposedAtMs;
    if (next !== undefined && pending.proposedAtMs === null) this.#queue(next);
  }

  #queue(pending: PendingCommand): void {
    if (pending.queued) return;
    pending.queued = true;
    this.#unproposed.push(pending);
  }
}

/** Returns why a waiting request must fail now; null if it may keep waiting. */
function expiryCode(
  pending: { deadlineMs: number; receivedAtMs: number },
  view: ExpiryView,
): ClientFailure['code'] | null {
  const { noQuorumSinceMs: since, nowMs } = view;
  if (nowMs >= pending.deadlineMs) return since === null ? 'timeout' : 'noQuorum';
  if (since === null) return null;
  return nowMs - Math.max(since, pending.receivedAtMs) >= view.noQuorumGraceMs ? 'noQuorum' : null;
}

/**
 * Maximum number of attempts at a batch whose answers still count. Each attempt has its own `context`, an id that the
 * answer repeats.
 */
const CONTEXTS_MAX = 16;

/**
 * Reads in batches. All reads that arrive while one batch is in progress form the next one, so any number of readers
 * costs one round of heartbeats (Ongaro's Raft thesis, section 6.4).
 */
export class PendingReads {
  readonly #limit: number;
  #waiting: PendingRead[] = [];
  /** The batch in progress. `again` means that it must be sent again. */
  #sentBatch: { contexts: string[]; reads: PendingRead[]; askedAtMs: number; again: boolean } | null = null;
  /** Reads that the leader has confirmed at `index`, and that wait until this host has applied it. */
  #confirmed: { index: number; reads: PendingRead[] }[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    let size = this.#waiting.length + (this.#sentBatch?.reads.length ?? 0);
    for (const group of this.#confirmed) size += group.reads.length;
    return size;
  }

  /** Adds a read, or answers `overloaded` immediately. */
  add(read: PendingRead): void {
    if (this.size >= this.#limit) {
      read.done({ type: 'failure', failure: { code: 'overloaded', outcome: 'none' } });
      return;
    }
    this.#waiting.push(read);
  }

  /** Whether a batch can be sent now. */
  get ready(): boolean {
    return this.#sentBatch === null ? this.#waiting.length > 0 : this.#sentBatch.again;
  }

  /** Records that the next batch, or the last one again, was sent with `context`. */
  ask(context: string, nowMs: number): void {
    const asked = this.#sentBatch;
    if (asked === null) {
      this.#sentBatch = { contexts: [context], reads: this.#waiting, askedAtMs: nowMs, again: false };
      this.#waiting = [];
      return;
    }
    asked.contexts = [...asked.contexts.slice(1 - CONTEXTS_MAX), context];
    asked.askedAtMs = nowMs;
    asked.again = false;
  }

  /**
   * Marks a batch that was not answered by `beforeMs`, or whose leader is gone, to be sent again. An answer to an
   * earlier attempt still counts, because all reads of the batch had arrived by then. Otherwise, if answers took longer
   * than the retry interval, no read would ever be answered.
   */
  askAgain(beforeMs: number): void {
    if (this.#sentBatch !== null && this.#sentBatch.askedAtMs <= beforeMs) this.#sentBatch.again = true;
  }

  /** Handles the leader's answer. Answers to batches that were already answered are ignored. */
  confirmed(context: string, index: number): void {
    if (this.#sentBatch === null || !this.#sentBatch.contexts.includes(context)) return;
    this.#confirmed.push({ index, reads: this.#sentBatch.reads });
    this.#sentBatch = null;
  }

  /** Records that the state includes everything up to `index`. */
  applied(index: number): void {
    if (this.#confirmed.length === 0) return;
    const rest: { index: number; reads: PendingRead[] }[] = [];
    for (const group of this.#confirmed) {
      if (group.index > index) rest.push(group);
      else for (const read of group.reads) read.done({ type: 'ready', index });
    }
    this.#confirmed = rest;
  }

  /** Fails requests that are past their deadline or have waited too long for a quorum. */
  expire(view: ExpiryView): void {
    if (this.#waiting.length === 0 && this.#sentBatch === null && this.#confirmed.length === 0) return;
    const keep = (read: PendingRead): boolean => {
      const code = expiryCode(read, view);
      if (code === null) return true;
      read.done({ type: 'failure', failure: { code, outcome: 'none' } });
      return false;
    };
    this.#waiting = this.#waiting.filter(keep);
    this.#filterSentBatch(keep);
    for (const group of this.#confirmed) group.reads = group.reads.filter(keep);
    this.#confirmed = this.#confirmed.filter((group) => group.reads.length > 0);
  }

  /** The client is gone. */
  cancel(id: number): void {
    const keep = (read: PendingRead): boolean => read.id !== id;
    this.#waiting = this.#waiting.filter(keep);
    this.#filterSentBatch(keep);
    for (const group of this.#confirmed) group.reads = group.reads.filter(keep);
  }

  #filterSentBatch(keep: (read: PendingRead) => boolean): void {
    if (this.#sentBatch === null) return;
    this.#sentBatch.reads = this.#sentBatch.reads.filter(keep);
    if (this.#sentBatch.reads.length === 0) this.#sentBatch = null;
  }
}
