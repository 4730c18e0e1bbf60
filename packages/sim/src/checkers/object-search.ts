/**
 * Searches for an order that explains the history of one object (Herlihy and Wing 1990). It processes invocations and
 * answers in order and keeps every possible configuration: a state of the object, and the pending operations that have
 * taken effect. At an answer, it lets pending operations take effect in every order until the answered one has (Wing
 * and Gong's search, just in time as in Lowe 2017).
 *
 * Its memory consists of the distinct configurations. Operations without an answer stay pending forever. If two
 * configurations differ only in such operations, the one that has used more of them cannot explain anything that the
 * other cannot, and is dropped. So a history may have any length, because its processed part can be forgotten.
 */
import type { Moment, RecordedOperation } from '../workloads/history.ts';
import type { ObjectModel } from './object-models.ts';

/** Number of simultaneous configurations after which a search gives up, because too much happens at the same time. */
const CONFIGURATIONS_MAX = 200_000;

interface Configuration<State> {
  readonly state: State;
  /** Pending operations that have taken effect and will get an answer. */
  readonly answered: ReadonlySet<RecordedOperation>;
  /** Operations that have taken effect and will never get an answer. */
  readonly unanswered: ReadonlySet<RecordedOperation>;
}

export type SearchResult =
  | { readonly type: 'linearizable' }
  /** The first operation that no order explains. */
  | { readonly type: 'violated'; readonly at: RecordedOperation }
  | { readonly type: 'gaveUp' };

/**
 * The search over one object. A *moment* is the start or the answer of an operation. Moments arrive in order, and each
 * operation's answer is already known by then.
 */
export class ObjectSearch<State> {
  readonly #model: ObjectModel<State>;
  readonly #pending = new Set<RecordedOperation>();
  /** A serial number for each pending operation, for the keys of configurations. */
  readonly #numbers = new Map<RecordedOperation, number>();
  /** The serialised request of each pending operation that will never get an answer. */
  readonly #unansweredRequests = new Map<RecordedOperation, string>();
  #nextNumber = 0;
  #configurations: Configuration<State>[];
  #verdict: SearchResult = { type: 'linearizable' };

  constructor(model: ObjectModel<State>) {
    this.#model = model;
    this.#configurations = [{ state: model.initial, answered: new Set(), unanswered: new Set() }];
  }

  get verdict(): SearchResult {
    return this.#verdict;
  }

  /** Number of currently possible configurations. */
  get size(): number {
    return this.#configurations.length;
  }

  /** Processes the start or the answer of an operation. Does nothing after the end of the search. */
  feed({ recorded, isReturn }: Moment): void {
    if (this.#verdict.type !== 'linearizable') return;
    const { operation, answer } = recorded;
    // Ignore operations without an effect, and reads without an answer.
    if (answer?.type === 'none' || (operation.type === 'read' && answer === undefined)) return;
    if (this.#model.saysNothing?.(recorded) === true) return;
    if (!isReturn) {
      this.#pending.add(recorded);
      this.#numbers.set(recorded, this.#nextNumber++);
      if (answer === undefined) this.#unansweredRequests.set(recorded, JSON.stringify(operation));
      return;
    }
    const after = this.#letTakeEffect(recorded);
    if (after === undefined) this.#verdict = { type: 'gaveUp' };
    else if (after.length === 0) this.#verdict = { type: 'violated', at: recorded };
    this.#pending.delete(recorded);
    this.#numbers.delete(recorded);
    this.#configurations = this.#verdict.type === 'linearizable' ? (after ?? []) : [];
  }

  /** All configurations in which `target` has taken effect, with it removed. Undefined when there are too many. */
  #letTakeEffect(target: RecordedOperation): Configuration<State>[] | undefined {
    const reached = new MinimalConfigurations<State>((configuration) => this.#key(configuration));
    const visited = new MinimalConfigurations<State>((configuration) => this.#key(configuration));
    // Process configurations with few used operations first, because they make others redundant.
    const work = [...this.#configurations];
    for (let at = 0; at < work.length; at++) {
      const configuration = work[at];
      if (configuration === undefined || !visited.add(configuration)) continue;
      if (visited.size > CONFIGURATIONS_MAX) return undefined;
      const { state, answered } = configuration;
      if (answered.has(target)) {
        const rest = new Set(answered);
        rest.delete(target);
        reached.add({ ...configuration, answered: rest });
        continue;
      }
      for (const recorded of this.#candidates(configuration)) {
        for (const next of this.#model.step(state, recorded)) {
          const taken = this.#afterEffect(configuration, recorded, next);
          if (taken !== undefined) work.push(taken);
        }
      }
    }
    return reached.all();
  }

  /** Pending operations that may take effect next. Of several equal ones without an answer, only the first. */
  *#candidates({ answered, unanswered }: Configuration<State>): Generator<RecordedOperation> {
    const triedRequests = new Set<string>();
    for (const recorded of this.#pending) {
      if (answered.has(recorded) || unanswered.has(recorded)) continue;
      const request = this.#unansweredRequests.get(recorded);
      if (request !== undefined && triedRequests.has(request)) continue;
      if (request !== undefined) triedRequests.add(request);
      yield recorded;
    }
  }

  /**
   * Returns the configuration after `recorded` has taken effect. Returns undefined for an unanswered operation that
   * leaves the state unchanged.
   */
  #afterEffect(
    from: Configuration<State>,
    recorded: RecordedOperation,
    state: State,
  ): Configuration<State> | undefined {
    const { answered, unanswered } = from;
    if (recorded.answer !== undefined) return { state, answered: new Set(answered).add(recorded), unanswered };
    if (this.#model.key(state) === this.#model.key(from.state)) return undefined;
    return { state, answered, unanswered: new Set(unanswered).add(recorded) };
  }

  #key({ state, answered }: Configuration<State>): string {
    if (answered.size === 0) return ` ${this.#model.key(state)}`;
    const taken = [...answered].map((recorded) => this.#numbers.get(recorded) ?? -1).sort((a, b) => a - b);
    return `${taken.join(',')} ${this.#model.key(state)}`;
  }
}

/** A set of configurations without redundant ones. */
class MinimalConfigurations<State> {
  readonly #byKey = new Map<string, Configuration<State>[]>();
  readonly #key: (configuration: Configuration<State>) => string;
  #size = 0;

  constructor(key: (configuration: Configuration<State>) => string) {
    this.#key = key;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Adds a configuration, unless an equivalent one has used only a subset of its unanswered operations. Returns whether
   * it was added.
   */
  add(configuration: Configuration<State>): boolean {
    const key = this.#key(configuration);
    const equivalents = this.#byKey.get(key);
    if (equivalents === undefined) {
      this.#byKey.set(key, [configuration]);
      this.#size++;
      return true;
    }
    const { unanswered } = configuration;
    if (equivalents.some((other) => isSubset(other.unanswered, unanswered))) return false;
    const stillUseful = equivalents.filter((other) => !isSubset(unanswered, other.unanswered));
    this.#size += stillUseful.length + 1 - equivalents.length;
    this.#byKey.set(key, [...stillUseful, configuration]);
    return true;
  }

  all(): Configuration<State>[] {
    const all: Configuration<State>[] = [];
    for (const equivalents of this.#byKey.values()) for (const one of equivalents) all.push(one);
    return all.sort((a, b) => a.unanswered.size - b.unanswered.size);
  }
}

function isSubset(few: ReadonlySet<RecordedOperation>, many: ReadonlySet<RecordedOperation>): boolean {
  if (few.size > many.size) return false;
  for (const recorded of few) if (!many.has(recorded)) return false;
  return true;
}
