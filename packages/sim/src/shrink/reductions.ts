/**
 * Defines the reductions, which are strategies for shrinking a failing run. Each reduction tries smaller candidates and
 * keeps those that still fail.
 */
import { CALM_PARTS, type FixedRequest } from '../commands/run-options.ts';
import type { TimedFault } from '../faults/fault.ts';
import type { ScriptedOperation } from '../workloads/operation.ts';
import { WORKLOADS } from '../workloads/workloads.ts';
import { minimise } from './delta-debugging.ts';

/** A run whose faults and operations are data. */
export interface ShrinkableRequest extends FixedRequest {
  readonly faults: readonly TimedFault[];
  readonly operations: readonly ScriptedOperation[];
}

/** The input of a reduction: the smallest run known to fail, and a test for smaller ones. */
export interface Reducible {
  readonly request: ShrinkableRequest;
  /**
   * Time in ms from the end of the setup to the violation. Undefined when the violation was found after the load and
   * the faults had ended.
   */
  readonly violatedAfterMs: number | undefined;
  /** Runs `request` with `change`. If it fails in the same way, it becomes the new `request`. */
  fails(change: Partial<ShrinkableRequest>): boolean;
}

/** A way to make a run smaller, and the quantity that it reduces. */
export interface Reduction {
  readonly name: string;
  /** The quantity that it reduces. */
  size(request: ShrinkableRequest): number;
  reduce(run: Reducible): void;
}

/** Minimum duration in ms of a fault or run. */
const MIN_DURATION_MS = 10;
/** How often a time may be halved. */
const MAX_HALVINGS = 12;

/** Removes everything after the violation. */
const afterViolation: Reduction = {
  name: 'after the violation',
  size: ({ durationMs }) => durationMs,
  reduce: (run) => {
    const { violatedAfterMs: endMs, request } = run;
    if (endMs === undefined || endMs >= request.durationMs) return;
    const durationMs = Math.max(1, Math.ceil(endMs));
    run.fails({ durationMs, ...upTo(request, durationMs) });
  },
};

function upTo({ faults, operations }: ShrinkableRequest, endMs: number): Partial<ShrinkableRequest> {
  return {
    faults: faults.filter(({ atMs }) => atMs <= endMs),
    operations: operations.filter(({ atMs }) => atMs <= endMs),
  };
}

const faults: Reduction = {
  name: 'faults',
  size: (request) => request.faults.length,
  reduce: (run) => void minimise(run.request.faults, (faults) => run.fails({ faults })),
};

const clients: Reduction = {
  name: 'clients',
  size: ({ operations }) => new Set(operations.map(({ client }) => client)).size,
  reduce: (run) => {
    const { operations } = run.request;
    const all = [...new Set(operations.map(({ client }) => client))];
    minimise(all, (kept) => run.fails({ operations: operations.filter(({ client }) => kept.includes(client)) }));
  },
};

const operations: Reduction = {
  name: 'operations',
  size: (request) => request.operations.length,
  reduce: (run) => void minimise(run.request.operations, (operations) => run.fails({ operations })),
};

/**
 * Removes loss, delays, duplicates and reordering, slow disks, failing builds, and clock drift. It tries the fault-free
 * profile `calm` as a whole, and then part by part.
 */
const backgroundTrouble: Reduction = {
  name: 'parts with trouble',
  size: ({ profile, calm = [] }) => (profile === 'calm' ? 0 : CALM_PARTS.length - calm.length),
  reduce: (run) => {
    if (run.request.profile === 'calm' || run.fails({ profile: 'calm', calm: [] })) return;
    for (const part of CALM_PARTS) {
      const { calm = [] } = run.request;
      if (!calm.includes(part)) run.fails({ calm: [...calm, part] });
    }
  },
};

const membership: Reduction = {
  name: 'joins and departures',
  size: ({ membership, workload }) => (WORKLOADS[workload]?.membership === true && membership !== false ? 1 : 0),
  reduce: (run) => {
    run.fails({ membership: false });
  },
};

const hosts: Reduction = {
  name: 'hosts',
  size: (request) => request.hosts,
  reduce: (run) => {
    for (let count = 1; count < run.request.hosts; count++) {
      if (run.fails({ hosts: count })) return;
    }
  },
};

/**
 * Tries smaller and smaller values towards `min`, halving the distance each time. Stops at the first one that does
 * not fail.
 */
function halve(from: number, min: number, fails: (value: number) => boolean): void {
  let value = from;
  for (let turn = 0; turn < MAX_HALVINGS && value > min; turn++) {
    const next = roundDown(min + (value - min) / 2);
    if (next >= value || !fails(next)) return;
    value = next;
  }
}

/** Rounds down to two significant digits, for readability. */
function roundDown(value: number): number {
  const unit = 10 ** Math.max(0, Math.floor(Math.log10(Math.max(1, value))) - 1);
  return Math.floor(value / unit) * unit;
}

/** Shortens each fault. */
const faultTimes: Reduction = {
  name: 'ms of faults',
  size: (request) => request.faults.reduce((total, { fault }) => total + (durationOf(fault) ?? 0), 0),
  reduce: (run) => {
    run.request.faults.forEach(({ fault }, at) => {
      const length = durationOf(fault);
      if (length === undefined) return;
      const fails = (ms: number): boolean => {
        const currentFaults = run.request.faults;
        return run.fails({
          faults: currentFaults.map((timed, other) => (other === at ? withDuration(timed, ms) : timed)),
        });
      };
      halve(length, MIN_DURATION_MS, fails);
      // If halving did not help, try at least to round the duration.
      for (const ms of [roundDown(length)])
        if (ms < length && durationOf(run.request.faults[at]?.fault) === length) fails(ms);
    });
  },
};

function durationOf(fault: TimedFault['fault'] | undefined): number | undefined {
  if (fault === undefined) return undefined;
  if ('forMs' in fault) return fault.forMs;
  return 'downMs' in fault ? fault.downMs : undefined;
}

function withDuration({ atMs, fault }: TimedFault, ms: number): TimedFault {
  if ('forMs' in fault) return { atMs, fault: { ...fault, forMs: ms } };
  return 'downMs' in fault ? { atMs, fault: { ...fault, downMs: ms } } : { atMs, fault };
}

/** Removes idle time before the first event and between events, by making the following events happen earlier. */
const idleTime: Reduction = {
  name: 'ms until the last fault or operation',
  size: (request) => Math.max(0, ...timesOf(request)),
  reduce: (run) => {
    const count = timesOf(run.request).length;
    if (count > MOVED_MAX) return;
    for (let at = 0; at < count; at++) {
      const times = timesOf(run.request);
      const begin = times[at] ?? 0;
      const gap = begin - (times[at - 1] ?? 0);
      if (gap < MIN_DURATION_MS) continue;
      const failsWithGap = (newGapMs: number): boolean => run.fails(shiftEarlier(run.request, begin, gap - newGapMs));
      if (!failsWithGap(0)) halve(gap, 0, failsWithGap);
    }
  },
};

/** Maximum number of faults and operations to move one by one. */
const MOVED_MAX = 40;

function timesOf({ faults, operations }: ShrinkableRequest): readonly number[] {
  return [...faults, ...operations].map(({ atMs }) => atMs).sort((a, b) => a - b);
}

/** Makes all faults and operations from `fromMs` on happen `byMs` earlier. */
function shiftEarlier(
  { faults, operations }: ShrinkableRequest,
  fromMs: number,
  byMs: number,
): Partial<ShrinkableRequest> {
  const move = <T extends { readonly atMs: number }>(list: readonly T[]): T[] =>
    list.map((item) => (item.atMs < fromMs ? item : { ...item, atMs: Math.max(0, item.atMs - byMs) }));
  return { faults: move(faults), operations: move(operations) };
}

/** Shortens the run: first towards its last fault or operation, then further by dropping the last ones. */
const duration: Reduction = {
  name: 'ms of load and faults',
  size: ({ durationMs }) => durationMs,
  reduce: (run) => {
    const last = Math.max(1, Math.ceil(Math.max(0, ...timesOf(run.request))));
    if (last < run.request.durationMs && run.fails({ durationMs: last })) return;
    halve(run.request.durationMs, last, (durationMs) => run.fails({ durationMs }));
    const { request } = run;
    halve(request.durationMs, MIN_DURATION_MS, (durationMs) =>
      run.fails({ durationMs, ...upTo(run.request, durationMs) }),
    );
  },
};

/**
 * Rounds the times of faults and operations if the run then still fails. This only improves readability, and makes
 * nothing smaller.
 */
const roundTimes: Reduction = {
  name: 'times with fractions',
  size: (request) => timesOf(request).filter((atMs) => !Number.isInteger(atMs)).length,
  reduce: (run) => {
    for (const unit of [1_000, 100, 10, 1]) {
      const rounded = <T extends { readonly atMs: number }>(list: readonly T[]): T[] =>
        list.map((item) => ({ ...item, atMs: Math.round(item.atMs / unit) * unit }));
      const { faults, operations } = run.request;
      if (run.fails({ faults: rounded(faults), operations: rounded(operations) })) return;
      run.fails({ operations: rounded(operations) });
    }
  },
};

/** All reductions, the most effective first. */
export const REDUCTIONS: readonly Reduction[] = [
  ...[afterViolation, faults, clients, operations, backgroundTrouble, membership, hosts],
  ...[faultTimes, idleTime, duration, roundTimes],
];
