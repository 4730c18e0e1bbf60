/**
 * Simulates one thread in virtual time. Like Node's event loop, it works in turns: first timers, then input, then the
 * jobs that these have deferred.
 */
import type { Timeline } from '../world/timeline.ts';

type Job = () => void;

/** Cores that several threads share. */
export interface Cores {
  readonly count: number;
  readonly threads: Processor[];
}

/** A thread. Times are in ms. */
export class Processor {
  /** Counts the jobs that have run. */
  jobs = 0;
  readonly #time: Timeline;
  readonly #cores: Cores | undefined;
  #timers: Job[] = [];
  #input: Job[] = [];
  #deferred = new Set<Job>();
  /** The time when the work done so far ends. During a turn, it is ahead of the world's time. */
  #busyUntilMs = 0;
  #stalledUntilMs = 0;
  #busyMs = 0;
  /** Slowdown of the current turn because other threads share the cores. */
  #slowdown = 1;
  #isTurnScheduled = false;

  /** Without `cores`, the thread has a core to itself. */
  constructor(time: Timeline, cores?: Cores) {
    this.#time = time;
    this.#cores = cores;
    cores?.threads.push(this);
  }

  /** The time that a job sees. */
  get nowMs(): number {
    return Math.max(this.#time.nowMs, this.#busyUntilMs);
  }

  /** How long the thread has waited for work, in total. */
  get idleMs(): number {
    return this.nowMs - this.#busyMs;
  }

  /** Charges CPU time to the thread. Call this from a job, for the work that the job has done. */
  spend(ms: number): void {
    this.#busyUntilMs += ms * this.#slowdown;
    this.#busyMs += ms * this.#slowdown;
  }

  /** Stops the thread for a while, as SIGSTOP does. */
  stall(ms: number): void {
    this.#busyUntilMs = this.nowMs + ms;
    this.#stalledUntilMs = this.#busyUntilMs;
    this.#busyMs += ms;
  }

  /** Runs a job in the next turn. */
  post(job: Job): void {
    this.#input.push(job);
    this.#scheduleTurn();
  }

  /** Sets a timer. */
  after(ms: number, job: Job): void {
    this.#time.at(this.nowMs + ms, () => {
      this.#timers.push(job);
      this.#scheduleTurn();
    });
  }

  /** Runs a job once at the end of this turn, as `setImmediate` does. From a deferred job, that is the next turn. */
  defer(job: Job): void {
    this.#deferred.add(job);
    this.#scheduleTurn();
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    this.#time.at(this.#busyUntilMs, this.#turn);
  }

  readonly #turn = (): void => {
    const { nowMs } = this.#time;
    if (nowMs < this.#busyUntilMs) {
      this.#time.at(this.#busyUntilMs, this.#turn);
      return;
    }
    const busyThreads =
      this.#cores?.threads.filter((one) => one.#busyUntilMs > nowMs && one.#stalledUntilMs <= nowMs) ?? [];
    this.#slowdown = Math.max(1, (busyThreads.length + 1) / (this.#cores?.count ?? 1));
    this.#busyUntilMs = nowMs;
    const jobs = this.#timers.concat(this.#input);
    this.#timers = [];
    this.#input = [];
    this.#run(jobs);
    const deferred = this.#deferred;
    this.#deferred = new Set();
    this.#run(deferred);
    this.#isTurnScheduled = false;
    if (this.#input.length + this.#deferred.size > 0) this.#scheduleTurn();
  };

  #run(jobs: Iterable<Job>): void {
    for (const job of jobs) {
      this.jobs++;
      job();
    }
  }
}
