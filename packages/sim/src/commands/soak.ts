/** Implements the verb `soak`, which runs many seeds on several threads. */
import { Worker } from 'node:worker_threads';
import { type RunFlags, requestOf } from './flags.ts';
import { plantedBug, plantedData } from './planted.ts';
import { EXIT, type ProgramOutput } from './program-output.ts';
import { fixRequest, JOBS_MAX, parseCount, parseDuration, parseSeeds, type RunRequest } from './run-options.ts';
import {
  describeProgress,
  describeSummary,
  describeViolation,
  type SoakEnd,
  type SoakResult,
  summarise,
} from './soak-report.ts';

export interface SoakOptions {
  readonly seeds: readonly [first: number, last: number];
  readonly jobs: number;
  /** Real time in ms after which no new seed starts. */
  readonly limitMs: number;
  /** Number of violations after which no new seed starts. */
  readonly maxViolations: number;
  readonly request: Omit<RunRequest, 'seed'>;
  readonly onResult: (result: SoakResult) => void;
}

/**
 * Runs the seeds in order on `jobs` threads. Resolves with the reason for ending, once all started seeds have ended.
 */
export async function soak(options: SoakOptions): Promise<SoakEnd> {
  const [first, last] = options.seeds;
  const deadlineMs = performance.now() + options.limitMs;
  let next = first;
  let violations = 0;
  const mayStartSeed = (): boolean =>
    next <= last && performance.now() < deadlineMs && violations < options.maxViolations;
  const { planted } = options.request;
  const workerData = planted === undefined ? {} : plantedData(plantedBug(planted));
  const runThread = async (): Promise<void> => {
    const worker = new Worker(new URL('./soak-worker.ts', import.meta.url), { workerData });
    try {
      while (mayStartSeed()) {
        const result = await runOn(worker, { ...options.request, seed: next++ });
        if (result.verdict === 'violated') violations++;
        options.onResult(result);
      }
    } finally {
      await worker.terminate();
    }
  };
  await Promise.all(Array.from({ length: Math.min(options.jobs, last - first + 1) }, runThread));
  if (next > last) return 'seeds';
  return violations >= options.maxViolations ? 'violations' : 'time';
}

function runOn(worker: Worker, request: RunRequest): Promise<SoakResult> {
  return new Promise((resolve, reject) => {
    const removeListeners = (): void => {
      worker.off('message', succeed);
      worker.off('error', fail);
    };
    const succeed = (result: SoakResult): void => {
      removeListeners();
      resolve(result);
    };
    const fail = (error: Error): void => {
      removeListeners();
      reject(new Error(`seed ${request.seed}: ${error.message}`, { cause: error }));
    };
    worker.on('message', succeed);
    worker.on('error', fail);
    worker.postMessage(request);
  });
}

/** Time in ms between two lines of progress. */
const PROGRESS_MS = 5_000;
/** Real time in ms after which a soak without a limit ends: one day. */
const DAY_MS = 86_400_000;

export interface SoakFlags extends RunFlags {
  readonly seeds: string;
  readonly jobs: string;
  readonly time?: string;
  readonly violations: string;
}

/** `soak`: runs many seeds. Prints progress and violations while it runs, and a summary at the end. */
export async function runSoak(flags: SoakFlags, { out, err }: ProgramOutput): Promise<number> {
  const seeds = parseSeeds(flags.seeds);
  const request = requestOf(flags);
  // Report errors in the request before starting any threads.
  fixRequest({ ...request, seed: seeds[0] });
  const jobs = parseCount(flags.jobs, '--jobs', JOBS_MAX);
  const maxViolations = parseCount(flags.violations, '--violations');
  const limitMs = flags.time === undefined ? DAY_MS : parseDuration(flags.time);
  const wanted = seeds[1] - seeds[0] + 1;
  const results: SoakResult[] = [];
  const startMs = performance.now();
  let lastProgressAt = startMs;
  const onResult = (result: SoakResult): void => {
    results.push(result);
    if (result.violation !== undefined) err(describeViolation(result));
    const now = performance.now();
    if (now - lastProgressAt < PROGRESS_MS) return;
    lastProgressAt = now;
    err(describeProgress(summarise(results, wanted, now - startMs, 'seeds')));
  };
  const end = await soak({ seeds, jobs, limitMs, maxViolations, request, onResult });
  const summary = summarise(results, wanted, performance.now() - startMs, end);
  out(flags.json === true ? JSON.stringify(summary) : describeSummary(summary));
  return summary.violated.length === 0 ? EXIT.passed : EXIT.violated;
}
