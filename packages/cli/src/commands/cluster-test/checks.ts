/** Runs the checks of a cluster test one after another, and keeps their results. */
import { type Context, REQUEST_TIMEOUT_MS } from '../../invocation/context.ts';
import { Interrupted } from '../../output/error-report.ts';
import { Deadline, pause } from '../../sdk/client/deadline.ts';
import { type Progress, startProgress } from '../../terminal/progress.ts';
import { failed, isClusterError, type Outcome, objectOf, type Result, type Subject } from './results.ts';
import { type WorkSettings, workContext } from './work-context.ts';

/** Interval in ms for polling whether the host under test is still reachable. */
const POLL_MS = 2_000;

/** The checks of one test. Disposal closes its context. */
export class Checks implements Disposable {
  readonly results: Result[] = [];
  /** The context for the checks' requests. Its `--timeout` restarts with each check. */
  readonly context: Context;
  readonly #userContext: Context;
  readonly #stop: AbortSignal;
  readonly #lostHosts = new Set<string>();
  /** Ends the waits of the current check. Between checks, it is the signal that stops the test. */
  #checkSignal: AbortSignal;
  #progress: Progress | undefined;

  /** `user` is the context of the command, which shows the progress. `stop` ends the test. */
  constructor(user: Context, stop: AbortSignal, settings: Omit<WorkSettings, 'signal'>) {
    this.#userContext = user;
    this.#stop = stop;
    this.#checkSignal = stop;
    this.context = workContext(user, { ...settings, signal: () => this.#checkSignal });
  }

  /** Records a result that needed no work. */
  add(subject: Subject, outcome: Outcome): void {
    this.results.push({ ...subject, ...outcome });
  }

  /** Says what comes next. */
  announce(text: string): void {
    if (!this.#userContext.quiet && !this.#userContext.structured) this.#userContext.note(text);
  }

  /** Tells the user what to do, also with `--quiet`. */
  instruct(text: string): void {
    this.#endProgress();
    this.#userContext.note(text);
  }

  /**
   * Runs a check, and returns whether it passed. An error from the cluster fails the check. So does the loss of its
   * host, which then gets no further checks. Throws `Interrupted` once the test is stopped.
   */
  async run(subject: Subject, check: () => Promise<Outcome>): Promise<boolean> {
    const { host } = subject;
    if (this.#lostHosts.has(host)) return false;
    const ended = new AbortController();
    const signal = AbortSignal.any([this.#stop, ended.signal]);
    this.#checkSignal = signal;
    this.context.restartClock();
    this.#progress = startProgress(this.#userContext.terminal.stderr, this.#userContext.hidesProgress);
    this.#progress.update(`${host}: ${subject.check} ${objectOf(subject)}`.trimEnd());
    // Watch for the loss of the host, except in the failover check, which expects it.
    const lossWatch =
      subject.check === 'failover' ? undefined : this.#untilLost(host, signal).then(() => ended.abort());
    try {
      const outcome = await check().catch((error: unknown) => {
        if (!isClusterError(error) && !signal.aborted) throw error;
        return failed(error instanceof Error ? error.message : '');
      });
      if (this.#stop.aborted) throw new Interrupted('stopped the test', 'the table shows the checks that had finished');
      const isHostLost = this.#lostHosts.has(host);
      this.add(subject, isHostLost ? failed('the host became unreachable: see its console and its journal') : outcome);
      return !isHostLost && outcome.result === 'ok';
    } finally {
      ended.abort();
      await lossWatch;
      this.#checkSignal = this.#stop;
      this.#endProgress();
    }
  }

  [Symbol.dispose](): void {
    this.context.close();
  }

  /** Resolves when the host is unreachable, or at the signal. */
  async #untilLost(name: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !this.#lostHosts.has(name)) {
      await pause(POLL_MS, signal);
      const request = { params: { name }, deadline: new Deadline(REQUEST_TIMEOUT_MS), signal };
      // Ignore errors here: the check's own requests get them too.
      const host = signal.aborted ? undefined : await this.context.call('getHost', request).catch(() => undefined);
      if (host?.reachable === false) this.#lostHosts.add(name);
    }
  }

  #endProgress(): void {
    this.#progress?.stop();
    this.#progress = undefined;
  }
}
