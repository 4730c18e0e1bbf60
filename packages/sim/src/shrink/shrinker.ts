/**
 * Shrinks a failing run: fewer faults, operations, clients and hosts, less disturbance and less time, with the same
 * violated rule.
 */
import type { KnownViolation } from '../commands/case-file.ts';
import { type FixedRequest, resolveRequest } from '../commands/run-options.ts';
import { type RunResult, simulate } from '../simulator.ts';
import { REDUCTIONS, type Reducible, type ShrinkableRequest } from './reductions.ts';
import { scriptOf } from './script.ts';

/** One reduction in one round. */
export interface ShrinkStep {
  /** The name of the reduction. `before` and `after` are the quantity that it reduces. */
  readonly what: string;
  readonly before: number;
  readonly after: number;
  /** Number of runs that it needed. */
  readonly runs: number;
}

/** The result of shrinking. */
export interface Shrunk {
  readonly request: ShrinkableRequest;
  readonly violation: KnownViolation;
  readonly steps: readonly ShrinkStep[];
  readonly runs: number;
  /** Whether it ended because no reduction helped any more. */
  readonly isSmallest: boolean;
}

/** Limits of shrinking. */
export interface ShrinkLimits {
  readonly maxRuns: number;
  /** Real ms. */
  readonly limitMs: number;
  /** Called for each step that made the run smaller. */
  readonly onStep?: (step: ShrinkStep) => void;
}

/**
 * Maximum number of rounds over all reductions. The result of one reduction may let another succeed in the next round.
 */
const ROUNDS_MAX = 8;

/** The smallest run found that violates the same rule as `request`. Undefined when `request` passes. */
export function shrink(request: FixedRequest, { maxRuns, limitMs, onStep }: ShrinkLimits): Shrunk | undefined {
  const deadlineMs = performance.now() + limitMs;
  const first = simulate({ ...resolveRequest(request), wholeHistory: true });
  if (first.violation === undefined) return undefined;
  const { rule } = first.violation;
  const current = new SmallestFailingRun(asData(request, first), first.violation, first.workAtMs, () => {
    return current.runs < maxRuns && performance.now() < deadlineMs;
  });
  const steps: ShrinkStep[] = [];
  if (!current.fails({})) {
    // The script repeats the same requests at the same times. If it does not fail, the simulator has a defect.
    throw new Error(
      `seed ${request.seed} no longer violates ${rule} when its faults and operations are replayed as data`,
    );
  }
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const before = JSON.stringify(current.request);
    for (const reduction of REDUCTIONS) {
      const size = reduction.size(current.request);
      const runs = current.runs;
      if (size === 0) continue;
      reduction.reduce(current);
      const after = reduction.size(current.request);
      if (after >= size) continue;
      const step = { what: reduction.name, before: size, after, runs: current.runs - runs };
      steps.push(step);
      onStep?.(step);
    }
    if (JSON.stringify(current.request) === before) break;
  }
  const { violation, runs } = current;
  return {
    request: current.request,
    violation,
    steps,
    runs,
    isSmallest: runs < maxRuns && performance.now() < deadlineMs,
  };
}

function asData(request: FixedRequest, result: RunResult): ShrinkableRequest {
  return { ...request, faults: result.faults, operations: scriptOf(result) };
}

/** The smallest run so far. */
class SmallestFailingRun implements Reducible {
  readonly #isWithinLimits: () => boolean;
  /** Requests that are known not to violate the same rule. */
  readonly #passed = new Set<string>();
  #request: ShrinkableRequest;
  #violation: KnownViolation;
  #workAtMs: number;
  #runs = 0;

  constructor(request: ShrinkableRequest, violation: KnownViolation, workAtMs: number, isWithinLimits: () => boolean) {
    this.#request = request;
    this.#violation = violation;
    this.#workAtMs = workAtMs;
    this.#isWithinLimits = isWithinLimits;
  }

  get request(): ShrinkableRequest {
    return this.#request;
  }

  get violation(): KnownViolation {
    return this.#violation;
  }

  get runs(): number {
    return this.#runs;
  }

  get violatedAfterMs(): number | undefined {
    const afterMs = this.#violation.atMs - this.#workAtMs;
    return afterMs <= this.#request.durationMs ? afterMs : undefined;
  }

  fails(change: Partial<ShrinkableRequest>): boolean {
    if (!this.#isWithinLimits()) return false;
    const request = { ...this.#request, ...change };
    const key = JSON.stringify(request);
    if (this.#passed.has(key)) return false;
    this.#runs++;
    const { violation, workAtMs } = simulate(resolveRequest(request));
    if (violation?.rule !== this.#violation.rule) {
      this.#passed.add(key);
      return false;
    }
    this.#request = request;
    this.#violation = violation;
    this.#workAtMs = workAtMs;
    return true;
  }
}
