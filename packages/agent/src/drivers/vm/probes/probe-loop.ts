/** Probes the guest of one process until it is ready, and afterwards checks its health. */

import { agentCountsAfterMs } from '@n3x/core/host/vm/agent-readiness';
import { healthOf, healthProbe } from '@n3x/core/model/vm/care';
import type { DriverVm } from '@n3x/core/ports/driver';
import { bootMs } from '../../../base/boot-clock.ts';
import { pause } from '../../../base/waiting.ts';
import { type Answer, ask, type ProbeContext } from './probe.ts';

/** Pauses between two attempts, in ms. They are short at first, to notice a fast boot quickly. */
const FIRST_PAUSE_MS = 50;
const LONGEST_PAUSE_MS = 1000;
const PAUSE_GROWTH = 1.2;
/** Minimum time in ms between reports in which only the text differs. Each is a line in the cluster's log. */
const ERROR_REPORT_MS = 10_000;

/** The condition of a process's guest. */
export interface Condition {
  /** Whether it has been seen ready. */
  readonly ready: boolean;
  readonly unhealthy: boolean;
  /**
   * The last error of the readiness or health probe. Absent when nothing is wrong, or when no error has been reported
   * yet.
   */
  readonly said?: string;
}

/** The condition of a guest before its first probe. */
export const UNPROBED: Condition = { ready: false, unhealthy: false };

export interface ProbeLoopOptions {
  readonly vm: DriverVm;
  readonly context: ProbeContext;
  /** Condition known from an earlier daemon. */
  readonly from: Condition;
  /** Start of the process on the boot clock, in ms. */
  readonly startedAtMs: number;
  /** Whether n3x has paused the guest, as for a snapshot. Never rejects. */
  readonly isPaused: () => Promise<boolean>;
  /** Whether n3x did not start the process, and so may never see its login prompt. */
  readonly lacksConsole?: () => Promise<boolean>;
  /** Called at each change. */
  readonly onChange: (condition: Condition) => void;
  readonly onError: (error: unknown) => void;
}

/** A running loop. */
export class ProbeLoop {
  readonly #options: ProbeLoopOptions;
  readonly #abort = new AbortController();
  #condition: Condition;
  #reportedAtMs: number;

  constructor(options: ProbeLoopOptions) {
    this.#options = options;
    this.#condition = options.from;
    // Errors during the boot are expected, so do not report them at first.
    this.#reportedAtMs = performance.now();
    void this.#run();
  }

  /** The current condition of the guest. */
  get condition(): Condition {
    return this.#condition;
  }

  /** Ends the loop, which then reports nothing more. */
  stop(): void {
    this.#abort.abort();
  }

  async #run(): Promise<void> {
    const { vm } = this.#options;
    const wasReady = this.#condition.ready;
    if (!wasReady) await this.#untilReady();
    const probe = healthProbe(vm.spec);
    if (probe === undefined || this.#abort.signal.aborted) return;
    // If the readiness probe asked the same, it has just been answered. So the health probe can wait.
    const hasJustPassed = !wasReady && JSON.stringify(probe) === JSON.stringify(vm.spec.readiness);
    await this.#checkHealth(hasJustPassed);
  }

  async #untilReady(): Promise<void> {
    const { signal } = this.#abort;
    const { readiness } = this.#options.vm.spec;
    for (let pauseMs = FIRST_PAUSE_MS; !signal.aborted; pauseMs = Math.min(LONGEST_PAUSE_MS, pauseMs * PAUSE_GROWTH)) {
      const answer = await this.#probeOnce(readiness);
      const isReady = answer.ok || (await this.#isReadyByAgent()) || (await this.#isReadyByAge());
      if (signal.aborted) return;
      if (isReady) {
        this.#setCondition({ ready: true, unhealthy: false });
        return;
      }
      this.#reportError(answer.said);
      await pause(pauseMs, signal);
    }
  }

  /**
   * Whether the guest counts as ready because its guest agent answers, although the probe fails. This fallback applies
   * only some time after the start.
   */
  async #isReadyByAgent(): Promise<boolean> {
    const { vm, startedAtMs } = this.#options;
    return bootMs() - startedAtMs >= agentCountsAfterMs(vm.spec) && (await this.#probeOnce({ type: 'agent' })).ok;
  }

  /**
   * Whether the guest counts as ready because half of its ready timeout has passed. This fallback applies only if the
   * probe waits for console output that n3x cannot follow. The journal cannot replace the console: it has only whole
   * lines, and drops old ones.
   */
  async #isReadyByAge(): Promise<boolean> {
    const { vm, startedAtMs, lacksConsole, onError } = this.#options;
    const { readiness, readyTimeoutSeconds } = vm.spec;
    if (readiness.type !== 'console' || bootMs() - startedAtMs < (readyTimeoutSeconds * 1000) / 2) return false;
    return (await lacksConsole?.().catch(onError)) === true;
  }

  /**
   * Runs the health probe until the loop ends. Enough failures in a row make the guest unhealthy, and enough successes
   * in a row make it healthy again.
   */
  async #checkHealth(hasJustPassed: boolean): Promise<void> {
    const { vm, startedAtMs } = this.#options;
    const { signal } = this.#abort;
    const health = healthOf(vm.spec);
    const probe = healthProbe(vm.spec);
    if (probe === undefined) return;
    /** Whether the guest was ever healthy. Until then, failures count only once its ready timeout has passed. */
    let wasHealthy = hasJustPassed;
    let failures = 0;
    let successes = 0;
    if (hasJustPassed) await pause(health.intervalSeconds * 1000, signal);
    while (!signal.aborted) {
      const answer = await this.#probeOnce(probe);
      const failedWhilePaused = !answer.ok && (await this.#options.isPaused());
      if (signal.aborted) return;
      if (answer.ok) {
        wasHealthy = true;
        failures = 0;
        successes += 1;
        if (this.#condition.unhealthy && successes >= health.successes)
          this.#setCondition({ ready: true, unhealthy: false });
      } else if (!failedWhilePaused) {
        successes = 0;
        if (wasHealthy || bootMs() - startedAtMs >= vm.spec.readyTimeoutSeconds * 1000) failures += 1;
        if (this.#condition.unhealthy) this.#reportError(answer.said);
        else if (failures >= health.failures) this.#setCondition({ ready: true, unhealthy: true, said: answer.said });
      }
      await pause(health.intervalSeconds * 1000, signal);
    }
  }

  async #probeOnce(probe: DriverVm['spec']['readiness']): Promise<Answer> {
    const { vm, context, onError } = this.#options;
    try {
      return await ask(probe, vm, context, healthOf(vm.spec).timeoutSeconds * 1000);
    } catch (error) {
      onError(error);
      return { ok: false, said: 'the probe failed, see the log of n3xd' };
    }
  }

  /** Reports a changed error text, unless the last report is too recent. */
  #reportError(said: string): void {
    if (said === this.#condition.said || performance.now() - this.#reportedAtMs < ERROR_REPORT_MS) return;
    this.#setCondition({ ...this.#condition, said });
  }

  #setCondition(condition: Condition): void {
    this.#condition = condition;
    this.#reportedAtMs = performance.now();
    this.#options.onChange(condition);
  }
}
