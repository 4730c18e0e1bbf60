/**
 * Checks that a lock never has too many holders, and that its fencing tokens only grow. It uses three sources: what
 * clients believe by their own clocks, the grants in the log, and a resource that compares fencing tokens. It never
 * uses the code that it checks. *True time* is the simulator's time, and a *claim* is a client's hold on a lock or its
 * place in the queue.
 */
import type { ObjectChange } from '@n3x/core/model/object';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const LOCK_LIMIT = rule('S4 lock-limit', {
  summary: 'a lock never has more holders than slots, including holders whose own clock still grants them the lock',
  promise:
    'A lock never has more holders than slots. This includes holders that still have the lock according to their own clock.',
  broken:
    'A claim got the lock too early. Look at when the last lease of the previous holder was granted, and when the lock was taken from it.',
  shows: ['clients', 'applies'],
});

export const LOCK_TOKENS = rule('S4 lock-tokens', {
  summary: 'the fencing tokens of a lock only grow, and each holder gets its own one',
  promise:
    'Each grant of a lock has a larger fencing token than all earlier ones, and its holder receives exactly this token.',
  broken:
    'A token was repeated, was smaller, or differs between the log and the holder. Look at both grants, and at which host answered.',
  shows: ['clients', 'applies'],
});

export const LOCK_FENCING = rule('S4 lock-fencing', {
  summary: 'a resource that refuses older tokens never mixes the work of two holders',
  promise: 'A resource that is guarded by a lock and refuses older tokens never mixes the work of two holders.',
  broken:
    'It did, because the tokens of two holders did not tell them apart. Look at the grants before the mixed work.',
  shows: ['clients', 'applies'],
});

/** A client that believes it holds a lock. */
interface Belief {
  readonly token: number;
  /** True time in ms until which it believes so, by its own clock. */
  readonly untilMs: number;
}

/** Known facts about one lock. */
interface LockFacts {
  /** Holders according to the log, with their tokens. */
  holders: ReadonlyMap<string, number>;
  /** The largest token that the log has assigned. */
  token: number;
  readonly beliefs: Map<string, Belief>;
  /** Holders whose claims an operator has broken, or was about to break. Their beliefs no longer count. */
  readonly broken: Set<string>;
}

/** Checks holders and tokens. */
export class LockChecker {
  readonly #locks = new Map<string, LockFacts>();
  readonly #slots = new Map<string, number>();
  #now: () => number = () => 0;
  #grants = 0;

  /** Number of slots that the log has granted. */
  get grants(): number {
    return this.#grants;
  }

  /** Sets up the checker. `slots` is the number of slots of each lock, and `now` returns true time in ms. */
  expect(slots: ReadonlyMap<string, number>, now: () => number): void {
    this.#now = now;
    for (const [name, count] of slots) this.#slots.set(name, count);
  }

  #factsOf(name: string): LockFacts {
    let facts = this.#locks.get(name);
    if (facts === undefined) {
      facts = { holders: new Map(), token: 0, beliefs: new Map(), broken: new Set() };
      this.#locks.set(name, facts);
    }
    return facts;
  }

  /** An entry was applied for the first time on any host. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { kind, name, object, index } of changes) {
      if (kind !== 'lock') continue;
      const facts = this.#factsOf(name);
      const holders = new Map<string, number>();
      for (const { holder, token } of object?.kind === 'lock' ? object.holders : []) {
        holders.set(holder, token);
        if (facts.holders.get(holder) === token) continue;
        this.#grants++;
        if (token <= facts.token || token > index) {
          throw new Violation(
            LOCK_TOKENS,
            `lock ${name} gave ${holder} token ${token} at ${index}, after ${facts.token}`,
          );
        }
        facts.token = token;
      }
      facts.holders = holders;
      this.#checkLimit(name, facts, `at index ${index}`);
    }
  }

  /** A client was told that it holds the lock. It will stop on its own at `untilMs` of true time. */
  recordBelief(name: string, holder: string, token: number, untilMs: number): void {
    const facts = this.#factsOf(name);
    const before = facts.beliefs.get(holder);
    if (before !== undefined && before.token !== token) {
      throw new Violation(LOCK_TOKENS, `${holder} was told token ${before.token} of lock ${name}, then ${token}`);
    }
    facts.beliefs.set(holder, { token, untilMs });
    this.#checkLimit(name, facts, `when ${holder} was told`);
  }

  /** A client has stopped, because it releases the lock or has died. */
  recordEnd(name: string, holder: string): void {
    this.#factsOf(name).beliefs.delete(holder);
  }

  /** An operator is about to break a claim, possibly without its holder's knowledge. */
  recordBreak(name: string, holder: string): void {
    this.#factsOf(name).broken.add(holder);
  }

  /**
   * Checks that a lock never exceeds its slots, counting holders in the log and clients that still believe they hold
   * it.
   */
  #checkLimit(name: string, facts: LockFacts, when: string): void {
    const slots = this.#slots.get(name);
    if (slots === undefined) return;
    const nowMs = this.#now();
    const allHolders = [...facts.holders.keys()];
    for (const [holder, { untilMs }] of facts.beliefs) {
      if (untilMs <= nowMs) facts.beliefs.delete(holder);
      else if (!facts.holders.has(holder) && !facts.broken.has(holder)) allHolders.push(holder);
    }
    if (allHolders.length <= slots) return;
    throw new Violation(LOCK_LIMIT, `lock ${name} has slots: ${slots}, and ${when} holders: ${allHolders.join(', ')}`);
  }
}

/** A resource protected by a lock. It refuses every token smaller than the largest one seen. */
export class FencedResource {
  readonly #name: string;
  /** The writers that a later writer has superseded. */
  readonly #supersededWriters = new Set<string>();
  #highestToken = 0;
  #lastWriter: string | undefined;
  #accepted = 0;
  #refused = 0;

  constructor(name: string) {
    this.#name = name;
  }

  /** Number of accepted writes. */
  get accepted(): number {
    return this.#accepted;
  }

  /** Number of refused late writes. */
  get refused(): number {
    return this.#refused;
  }

  /** A client writes. Returns whether the write was accepted. */
  write(writer: string, token: number): boolean {
    if (token < this.#highestToken) {
      this.#refused++;
      return false;
    }
    this.#highestToken = token;
    this.#accepted++;
    if (writer === this.#lastWriter) return true;
    if (this.#supersededWriters.has(writer)) {
      throw new Violation(LOCK_FENCING, `${this.#name}: ${writer} with token ${token} writes between others' writes`);
    }
    if (this.#lastWriter !== undefined) this.#supersededWriters.add(this.#lastWriter);
    this.#lastWriter = writer;
    return true;
  }
}
