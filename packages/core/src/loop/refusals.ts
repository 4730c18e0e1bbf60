/**
 * Slows down the loop's own commands that `apply` keeps refusing. Their controllers decide the same again after each
 * entry, and would fill the log.
 */
import { type BackoffLimits, backoffDelay } from '../base/backoff.ts';
import type { ErrorBody } from '../base/errors.ts';
import type { Command } from '../machine/command.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import { REFUSAL_TEXT_MAX } from '../model/cluster/refusal.ts';

/**
 * Up to this many refusals in a row cause no delay, because the command may only have lost a race with another change.
 */
const UNDELAYED_REFUSALS_MAX = 4;
/** The minimum and maximum back-off in ms after further refusals. */
const DELAYS: BackoffLimits = [250, 10_000];
/**
 * Maximum delay in ms for a command that differs from the refused one, because its controller may have found another
 * solution.
 */
const CHANGED_DELAY_MAX_MS = 1_000;
/** After this many refusals in a row, users get a warning. */
const WARN_AFTER_REFUSALS = 10;
/** After this many ms without a refusal, the controller is taken to no longer want the command. */
const FORGET_MS = 30_000;

/** The last refusal of a decision. */
interface Refused {
  readonly command: Command;
  readonly error: ErrorBody;
  readonly atMs: number;
  /** Refusals in a row. */
  readonly count: number;
}

/** The refused decisions of one host, by key. Times are monotonic. */
export class Refusals {
  readonly #refused = new Map<string, Refused>();
  readonly #limit: number;

  /** It remembers at most `limit` decisions. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Records the result of a command. `error` is undefined if it was accepted. */
  record(key: string, command: Command, error: ErrorBody | undefined, nowMs: number): void {
    const count = (this.#refused.get(key)?.count ?? 0) + 1;
    if (error === undefined) this.#refused.delete(key);
    else if (count > 1 || this.#refused.size < this.#limit)
      this.#refused.set(key, { command, error, atMs: nowMs, count });
  }

  /** Whether it is too early to propose this command. */
  delays(key: string, command: Command, nowMs: number): boolean {
    const last = this.#refused.get(key);
    if (last === undefined || last.count <= UNDELAYED_REFUSALS_MAX) return false;
    const waitedMs = nowMs - last.atMs;
    if (waitedMs >= backoffDelay(last.count - UNDELAYED_REFUSALS_MAX, DELAYS)) return false;
    return waitedMs < CHANGED_DELAY_MAX_MS || same(command, last.command);
  }

  /**
   * Forgets old refusals. Returns a `hostRefusal` command if the host's record must change: to show the first lasting
   * refusal, or to drop one that has ended.
   */
  review(state: ClusterState, hostId: number, nowMs: number): Command | undefined {
    const recorded = state.host(hostId)?.refusal;
    if (recorded === undefined && this.#refused.size === 0) return undefined;
    for (const [key, { atMs }] of this.#refused) if (nowMs - atMs >= FORGET_MS) this.#refused.delete(key);
    for (const [key, { count, error }] of this.#refused) {
      if (count < WARN_AFTER_REFUSALS) continue;
      const work = clip(key, REFUSAL_TEXT_MAX);
      if (recorded?.work === work && recorded.code === error.code) return undefined;
      const refusal = { work, code: error.code, message: clip(error.message, REFUSAL_TEXT_MAX) };
      return { type: 'hostRefusal', hostId, refusal };
    }
    return recorded && { type: 'hostRefusal', hostId };
  }
}
