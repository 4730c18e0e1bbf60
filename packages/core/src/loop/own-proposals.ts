/**
 * Tracks the commands that the loop itself proposes: reports of its host and decisions of the leader's controllers.
 * Nothing waits for them, because they follow from the current situation. A lost one is simply decided again, and a
 * refused one may have to wait.
 */
import type { Command } from '../machine/command.ts';
import type { CommandResult } from '../machine/command-result.ts';
import { Refusals } from './refusals.ts';

/**
 * The refusals to remember, per command that may be in progress. A refused command frees its slot, so there can be more
 * refusals than slots.
 */
const REFUSALS_PER_SLOT = 8;

/** A command of the loop itself, ready to be proposed. */
export interface OwnProposal {
  readonly requestId: string;
  readonly command: Command;
}

/** The commands in progress. Each has a key that identifies its decision, and each key has at most one command. */
export class OwnProposals {
  readonly refusals: Refusals;
  readonly #prefix: string;
  readonly #limit: number;
  readonly #keyByRequestId = new Map<string, string>();
  readonly #inProgress = new Map<string, OwnProposal & { readonly sinceMs: number }>();
  #queue: OwnProposal[] = [];
  #nextSequence = 1;

  /** `prefix` makes the request ids unique across hosts and restarts. At most `limit` commands may be in progress. */
  constructor(prefix: string, limit: number) {
    this.#prefix = prefix;
    this.#limit = limit;
    this.refusals = new Refusals(REFUSALS_PER_SLOT * limit);
  }

  /** Queues `command` unless it {@link mustWait}. */
  offer(key: string, command: Command, nowMs: number): void {
    if (this.mustWait(key, command, nowMs) || this.#inProgress.size >= this.#limit) return;
    const requestId = `${this.#prefix}.${this.#nextSequence++}`;
    this.#inProgress.set(key, { requestId, command, sinceMs: nowMs });
    this.#keyByRequestId.set(requestId, key);
    this.#queue.push({ requestId, command });
  }

  /** Whether a command with this key is in progress, or was refused too often just now. */
  mustWait(key: string, command: Command, nowMs: number): boolean {
    return this.#inProgress.has(key) || this.refusals.delays(key, command, nowMs);
  }

  /** Keys of the commands in progress. */
  keys(): ReadonlySet<string> {
    return new Set(this.#inProgress.keys());
  }

  /** Whether no command is in progress. */
  get isIdle(): boolean {
    return this.#inProgress.size === 0;
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  /** Returns the commands to propose now. */
  take(): OwnProposal[] {
    const taken = this.#queue;
    this.#queue = [];
    return taken;
  }

  /** Records that a command was applied. True when it was one of these. */
  applied(requestId: string, result: CommandResult, nowMs: number): boolean {
    const key = this.#keyByRequestId.get(requestId);
    if (key === undefined) return false;
    const command = this.#inProgress.get(key)?.command;
    if (command !== undefined) this.refusals.record(key, command, result.ok ? undefined : result.error, nowMs);
    this.#keyByRequestId.delete(requestId);
    this.#inProgress.delete(key);
    return true;
  }

  /**
   * Forgets commands that were proposed before `beforeMs` and never seen applied, so that they can be decided again.
   */
  expire(beforeMs: number): void {
    if (this.#inProgress.size === 0) return;
    for (const [key, { requestId, sinceMs }] of this.#inProgress) {
      if (sinceMs > beforeMs) continue;
      this.#inProgress.delete(key);
      this.#keyByRequestId.delete(requestId);
      this.#queue = this.#queue.filter((proposal) => proposal.requestId !== requestId);
    }
  }

  /** Forgets all commands, because leadership or the facts behind them have changed. */
  clear(): void {
    this.#inProgress.clear();
    this.#keyByRequestId.clear();
    this.#queue = [];
  }
}
