/**
 * Commands that the loop itself proposes: reports of its host and decisions of the leader's controllers. They are
 * level-triggered, so nothing waits for them. A lost one is simply decided again, and a refused one may have to wait.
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

/**
 * Commands in progress, each with a key that identifies the decision. Limited by the number of different keys offered
 * at the same time.
 */
export class OwnProposals {
  readonly refusals: Refusals;
  readonly #prefix: string;
  readonly #limit: number;
  readonly #keyOf = new Map<string, string>();
  readonly #underWay = new Map<string, OwnProposal & { readonly sinceMs: number }>();
  #queue: OwnProposal[] = [];
  #next = 1;

  /** `prefix` makes the request ids unique across hosts and restarts. At most `limit` commands may be in progress. */
  constructor(prefix: string, limit: number) {
    this.#prefix = prefix;
    this.#limit = limit;
    this.refusals = new Refusals(REFUSALS_PER_SLOT * limit);
  }

  /** Queues `command` unless it {@link mustWait}. */
  offer(key: string, command: Command, nowMs: number): void {
    if (this.mustWait(key, command, nowMs) || this.#underWay.size >= this.#limit) return;
    const requestId = `${this.#prefix}.${this.#next++}`;
    this.#underWay.set(key, { requestId, command, sinceMs: nowMs });
    this.#keyOf.set(requestId, key);
    this.#queue.push({ requestId, command });
  }

  /** Whether a command with this key is in progress, or was refused too often just now. */
  mustWait(key: string, command: Command, nowMs: number): boolean {
    return this.#underWay.has(key) || this.refusals.delays(key, command, nowMs);
  }

  /** Keys of the commands in progress. */
  keys(): ReadonlySet<string> {
    return new Set(this.#underWay.keys());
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
    const key = this.#keyOf.get(requestId);
    if (key === undefined) return false;
    const command = this.#underWay.get(key)?.command;
    if (command !== undefined) this.refusals.record(key, command, result.ok ? undefined : result.error, nowMs);
    this.#keyOf.delete(requestId);
    this.#underWay.delete(key);
    return true;
  }

  /**
   * Forgets commands that were proposed before `beforeMs` and never seen applied, so that they can be decided again.
   */
  expire(beforeMs: number): void {
    if (this.#underWay.size === 0) return;
    for (const [key, { requestId, sinceMs }] of this.#underWay) {
      if (sinceMs > beforeMs) continue;
      this.#underWay.delete(key);
      this.#keyOf.delete(requestId);
      this.#queue = this.#queue.filter((proposal) => proposal.requestId !== requestId);
    }
  }

  /** Forgets all commands, because leadership or the facts behind them have changed. */
  clear(): void {
    this.#underWay.clear();
    this.#keyOf.clear();
    this.#queue = [];
  }
}
