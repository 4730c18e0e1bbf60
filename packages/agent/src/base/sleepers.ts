/**
 * Lets a driver look only at the objects in which something happens. An object sleeps until one of its paths changes, the
 * driver wakes it, or its rest is over. It is then looked at regularly, until a whole interval has been quiet: the first
 * sign of a change often comes before its end.
 */
import { same } from '@n3x/core/machine/state/difference';
import type { KernelEvents, Watch } from './kernel-events.ts';
import { Slots } from './slots.ts';

/** Time in ms between two looks at an object whose state has no sign that is not watched. */
export const DEEP_REST_MS = 1_800_000;
/** The same for one with a state that gives no sign. With the look itself, that stays within a minute. */
export const DOZE_MS = 45_000;
/** Looks that run at the same time. They share Node's threads for files with Raft's log. */
const LOOKS_MAX = 8;

/** The result of a look at one object. */
export interface Look<Found> {
  readonly found: Found;
  /** Time in ms after which it needs another look, even without an event. */
  readonly restMs: number;
}

export interface SleepersOptions<Found> {
  readonly events: Pick<KernelEvents, 'changed'>;
  readonly pathsOf: (key: string) => readonly string[];
  readonly look: (key: string) => Promise<Look<Found>>;
  /** Asks for a pass. */
  readonly onDue: () => void;
  /** Time in ms between two looks at an object that is awake. However many events it has, it gets no more. */
  readonly awakeMs: number;
}

interface Sleeper<Found> {
  last?: { readonly found: Found };
  /** On the clock of `performance.now()`. */
  dueMs: number;
  /** Whether something has happened since its last look began, and whether something had before that look. */
  isStirred: boolean;
  isAwake: boolean;
  watch?: (Watch & { readonly paths: readonly string[] }) | undefined;
}

/** The objects of one driver, by key. */
export class Sleepers<Found> {
  readonly #options: SleepersOptions<Found>;
  readonly #sleepers = new Map<string, Sleeper<Found>>();
  readonly #slots = new Slots(LOOKS_MAX);

  constructor(options: SleepersOptions<Found>) {
    this.#options = options;
  }

  /** Whether the last pass had this key. */
  has(key: string): boolean {
    return this.#sleepers.has(key);
  }

  /** The next pass looks at this object, or without a key at all. */
  wake(key?: string): void {
    for (const sleeper of key === undefined ? this.#sleepers.values() : [this.#sleepers.get(key) ?? []].flat()) {
      sleeper.dueMs = 0;
      sleeper.isStirred = true;
    }
  }

  /** Time in ms until the next pass has work. */
  get nextMs(): number {
    const dueMs = this.#sleepers
      .values()
      .reduce((first, { dueMs }) => Math.min(first, dueMs), Number.POSITIVE_INFINITY);
    return Math.min(DEEP_REST_MS, Math.max(0, dueMs - performance.now()));
  }

  /**
   * Looks at the objects that are new or due, forgets those that are not in `keys`, and returns what is known of each. A
   * result that has not changed keeps its identity. Rejects with the first error of a look, after all have ended.
   */
  async pass(keys: readonly string[]): Promise<Found[]> {
    this.#keepOnly(new Set(keys));
    // Objects whose times are close share a pass.
    const untilMs = performance.now() + this.#options.awakeMs / 4;
    const sleepers = keys.map((key) => {
      const sleeper = this.#sleepers.getOrInsertComputed(key, () => ({ dueMs: 0, isStirred: false, isAwake: false }));
      return { key, sleeper };
    });
    const due = sleepers.filter(({ sleeper }) => sleeper.dueMs <= untilMs || sleeper.last === undefined);
    const begun = due.map(({ key, sleeper }) => ({ key, sleeper, watching: this.#watch(key, sleeper) }));
    const looks = await Promise.allSettled(
      begun.map(({ key, sleeper, watching }) => watching.then(() => this.#slots.run(() => this.#look(key, sleeper)))),
    );
    for (const look of looks) if (look.status === 'rejected') throw look.reason;
    return sleepers.flatMap(({ sleeper }) => (sleeper.last === undefined ? [] : [sleeper.last.found]));
  }

  /** Forgets all objects. */
  clear(): void {
    this.#keepOnly(new Set());
  }

  #keepOnly(keys: ReadonlySet<string>): void {
    for (const [key, { watch }] of this.#sleepers) {
      if (keys.has(key)) continue;
      watch?.end();
      this.#sleepers.delete(key);
    }
  }

  #watch(key: string, sleeper: Sleeper<Found>): Promise<void> {
    const { events, pathsOf, onDue } = this.#options;
    const paths = pathsOf(key);
    if (sleeper.watch !== undefined && same(sleeper.watch.paths, paths)) return sleeper.watch.begun;
    sleeper.watch?.end();
    const watch = events.changed(paths, () => {
      sleeper.watch = undefined;
      const isAsleep = !sleeper.isAwake && !sleeper.isStirred;
      sleeper.isStirred = true;
      if (!isAsleep) return;
      sleeper.dueMs = 0;
      onDue();
    });
    sleeper.watch = { ...watch, paths };
    return watch.begun;
  }

  async #look(key: string, sleeper: Sleeper<Found>): Promise<void> {
    const { look, awakeMs } = this.#options;
    sleeper.isAwake = sleeper.isStirred || sleeper.watch === undefined;
    sleeper.isStirred = false;
    sleeper.dueMs = Number.POSITIVE_INFINITY;
    let restMs = awakeMs;
    try {
      const result = await look(key);
      if (sleeper.last === undefined || !same(sleeper.last.found, result.found)) sleeper.last = result;
      restMs = sleeper.isAwake ? Math.min(awakeMs, result.restMs) : result.restMs;
    } finally {
      // It may have been woken meanwhile.
      sleeper.dueMs = Math.min(sleeper.dueMs, performance.now() + restMs);
    }
  }
}
