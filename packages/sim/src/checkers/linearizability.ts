/**
 * Checks that the history of each object is linearizable: it searches for an order of the operations that explains all
 * answers. Objects are independent, so each has a separate search (locality). The searches keep pace with the run:
 * everything before the oldest pending operation is checked and forgotten. So a violation ends the run soon after it
 * happened.
 */
import type { History, Moment, RecordedOperation } from '../workloads/history.ts';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { LOCK_MODEL } from './lock-model.ts';
import { type ObjectModel, PROJECT_MODEL, TOKEN_MODEL, VM_MODEL } from './object-models.ts';
import { ObjectSearch, type SearchResult } from './object-search.ts';

export const LINEARIZABILITY = rule('S2 linearizability', {
  summary: 'the history of every object is linearizable',
  promise:
    'Every operation takes effect at one moment between its request and its answer, and one order of these moments explains all answers.',
  broken:
    'No such order explains an answer. Most often, a read missed a write that was answered earlier, or a write took effect although its answer said otherwise. Look at which host answered, whether it was leader, and how far it had applied the log.',
  shows: ['clients', 'reads', 'applies'],
});

/** Number of kept operations per object, to describe a violation. */
const RECENT_OPERATIONS = 60;

/** A search for any kind of object. */
interface AnySearch {
  readonly verdict: SearchResult;
  /** The number of configurations (intermediate states of the search) that are still possible. */
  readonly size: number;
  /** Feeds the next moment to the search. A moment is the invocation of an operation, or its answer. */
  feed(moment: Moment): void;
}

/** Checks a history while it grows. */
export class LinearizabilityChecker {
  readonly #history: History;
  readonly #searches = new Map<string, { readonly search: AnySearch; readonly recent: RecordedOperation[] }>();

  constructor(history: History) {
    this.#history = history;
  }

  /** The number of objects searched so far, and the number of searches that gave up. */
  get counts(): { readonly searched: number; readonly gaveUp: number } {
    const all = [...this.#searches.values()];
    return { searched: all.length, gaveUp: all.filter(({ search }) => search.verdict.type === 'gaveUp').length };
  }

  /** Number of currently possible configurations over all objects. This determines the memory of the searches. */
  get configurations(): number {
    return [...this.#searches.values()].reduce((sum, { search }) => sum + search.size, 0);
  }

  /** Checks everything that is completely known. Throws a {@link Violation}. */
  check(): void {
    for (const moment of this.#history.takeSettled()) this.#feedSearch(moment);
  }

  /** Like {@link check}, assuming that pending operations will never get an answer. */
  finish(): void {
    this.#history.abandonAll();
    this.check();
  }

  #feedSearch(moment: Moment): void {
    const { recorded } = moment;
    const { object } = recorded.operation;
    let found = this.#searches.get(object);
    if (found === undefined) {
      found = { search: newSearchFor(object), recent: [] };
      this.#searches.set(object, found);
    }
    const { search, recent } = found;
    if (!moment.isReturn) recent.push(recorded);
    if (recent.length > RECENT_OPERATIONS) recent.shift();
    search.feed(moment);
    const { verdict } = search;
    if (verdict.type !== 'violated') return;
    throw new Violation(LINEARIZABILITY, `${object}: ${describe(verdict.at, recent)}`);
  }
}

function newSearchFor(object: string): AnySearch {
  if (object.startsWith('vm/')) return new ObjectSearch(VM_MODEL);
  if (object.startsWith('project/')) return new ObjectSearch(PROJECT_MODEL);
  return object.startsWith('lock/') ? new ObjectSearch(LOCK_MODEL) : new ObjectSearch(TOKEN_MODEL);
}

/** Searches the whole history of one object. */
export function searchHistory<State>(model: ObjectModel<State>, history: readonly RecordedOperation[]): SearchResult {
  const moments = history.flatMap((recorded) => {
    const began = { at: recorded.invokedAt, recorded, isReturn: false };
    const ended = { at: recorded.returnedAt, recorded, isReturn: true };
    return recorded.answer === undefined ? [began] : [began, ended];
  });
  const search = new ObjectSearch(model);
  for (const moment of moments.sort((a, b) => a.at - b.at)) search.feed(moment);
  return search.verdict;
}

/** Searches a finished history. Throws a {@link Violation}. Returns the numbers of searched and abandoned objects. */
export function checkLinearizability(history: History): { readonly searched: number; readonly gaveUp: number } {
  const judge = new LinearizabilityChecker(history);
  judge.finish();
  return judge.counts;
}

/** Describes the operation that no order explains, and the operations around it. */
function describe(unexplained: RecordedOperation, history: readonly RecordedOperation[]): string {
  const line = ({ requestId, operation, answer, invokedAtMs, returnedAtMs }: RecordedOperation): string => {
    const what = operation.type === 'read' ? 'read' : JSON.stringify({ ...operation.command, spec: undefined });
    return `${requestId} [${Math.round(invokedAtMs)}..${Math.round(returnedAtMs)} ms] ${what} -> ${JSON.stringify(answer)}`;
  };
  const around = history.filter(
    (other) => other.returnedAt > unexplained.invokedAt - 40 && other.invokedAt < unexplained.returnedAt,
  );
  return `no order explains ${line(unexplained)}; around it: ${around.map(line).join(' ; ')}`;
}
