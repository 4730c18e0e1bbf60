/**
 * Searches all states of a small Raft group within a scenario's bounds. The search is breadth-first, so a violation
 * comes with a shortest path.
 */
import { Violation } from '../world/observer.ts';
import type { Defect } from './defect.ts';
import { StringInterner } from './interning.ts';
import type { Step } from './node-input.ts';
import { RowQueue } from './row-queue.ts';
import type { Scenario } from './scenario.ts';
import { type Choice, type Row, Space } from './space.ts';
import { VisitedStates } from './visited.ts';

/** Limits of a search. */
export interface ExploreOptions {
  readonly scenario: Scenario;
  readonly defect?: Defect | undefined;
  /** Maximum number of steps from the first state. Default: no limit. */
  readonly depth?: number | undefined;
  readonly maxStates: number;
  /** Whether states that differ only by the names of nodes count as one. Default: true. */
  readonly symmetry?: boolean | undefined;
  /** Called regularly. The search ends when it returns true. */
  readonly stop?: (progress: Progress) => boolean;
}

/** Progress of a search. */
export interface Progress {
  readonly states: number;
  readonly depth: number;
}

/** Result of a search. */
export interface Exploration {
  readonly scenario: string;
  readonly states: number;
  /** Number of tried steps. */
  readonly steps: number;
  /** Number of steps from the first state to the farthest one. */
  readonly depth: number;
  /** Whether all states within the bounds were searched. */
  readonly isComplete: boolean;
  /** Number of steps skipped because too many messages would have been in flight. */
  readonly cut: number;
  /** Number of distinct states of single nodes, including mirror images. */
  readonly nodeStates: number;
  readonly violation?: {
    readonly rule: string;
    readonly message: string;
    /** The scenario's fixed first steps, followed by a shortest path. The last step violates the rule. */
    readonly steps: readonly Step[];
  };
}

/** Number of states between two calls of `stop`. */
const STOP_CHECK_INTERVAL = 1_024;

/** Explores a scenario. */
export function explore(options: ExploreOptions): Exploration {
  return new Search(options).run();
}

class Search {
  readonly #options: ExploreOptions;
  readonly #space: Space;
  readonly #visited = new VisitedStates();
  readonly #queue = new RowQueue();
  /**
   * Numbers the distinct steps, so that a path can be stored as numbers. A step's number is its index in the list
   * below.
   */
  readonly #stepNumbers = new StringInterner();
  readonly #stepList: Step[] = [];
  #stepsTried = 0;
  #depth = 0;

  constructor(options: ExploreOptions) {
    this.#options = options;
    const { defect, symmetry = true } = options;
    this.#space = new Space(options.scenario, { defect, symmetry });
  }

  run(): Exploration {
    let first: Row;
    try {
      first = this.#space.first();
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      return this.#result(false, { error, path: [] });
    }
    this.#visited.add(this.#space.canonicalRow(first), 0);
    this.#queue.push(0, first);
    const { depth = Number.POSITIVE_INFINITY, stop } = this.#options;
    /** Number of the first state at the next depth. States are numbered in the order in which they are found. */
    let nextLevelStart = 1;
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      if (next.number >= nextLevelStart) {
        this.#depth++;
        nextLevelStart = this.#visited.size;
      }
      if (this.#depth >= depth) break;
      const found = this.#expand(next.number, next.row);
      if (found !== undefined) return this.#result(false, found);
      if (this.#visited.size >= this.#options.maxStates) return this.#result(false);
      if (
        next.number % STOP_CHECK_INTERVAL === 0 &&
        stop?.({ states: this.#visited.size, depth: this.#depth }) === true
      ) {
        return this.#result(false);
      }
    }
    return this.#result(true);
  }

  /**
   * Tries every step from a state, and queues the states that are new. Returns the first violation with its path, if
   * there is one.
   */
  #expand(number: number, row: Row): { error: Violation; path: Step[] } | undefined {
    for (const { choice, next } of this.#space.steps(row)) {
      this.#stepsTried++;
      if (next instanceof Violation) return { error: next, path: [...this.#path(number), choice.step] };
      const added = this.#visited.add(this.#space.canonicalRow(next), number);
      if (added === undefined) continue;
      this.#visited.reach(added, this.#stepNumber(choice));
      this.#queue.push(added, next);
    }
    return undefined;
  }

  #stepNumber({ step, input, removedMessage }: Choice): number {
    const { id, isNew } = this.#stepNumbers.of(`${step.node} ${input} ${removedMessage}`);
    if (isNew) this.#stepList.push(step);
    return id;
  }

  #path(number: number): Step[] {
    return this.#visited.path(number).flatMap((step) => this.#stepList[step] ?? []);
  }

  #result(isComplete: boolean, found?: { error: Violation; path: readonly Step[] }): Exploration {
    return {
      scenario: this.#options.scenario.name,
      states: this.#visited.size,
      steps: this.#stepsTried,
      depth: this.#depth,
      isComplete,
      cut: this.#space.cut,
      nodeStates: this.#space.table.size,
      ...(found === undefined
        ? {}
        : {
            violation: {
              rule: found.error.rule,
              message: found.error.message,
              steps: [...this.#space.opening, ...found.path],
            },
          }),
    };
  }
}
