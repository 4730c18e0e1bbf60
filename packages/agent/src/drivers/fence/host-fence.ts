/**
 * The loop's port to the fencing watchdog of this host. It executes the loop's orders to arm the watchdog (to set its
 * deadline) one at a time, and answers each. The watchdog "fires" when the deadline passes: it freezes or kills the
 * fenced VMs.
 */
import { describeError } from '@n3x/core/base/errors';
import { type FenceOutcome, type FencePort, NO_DEADLINE_MS } from '@n3x/core/ports/fence';
import { bootMs } from '../../base/boot-clock.ts';
import type { FenceDirectory, LateFreeze } from './fence-directory.ts';
import { KernelWatchdog } from './kernel-watchdog.ts';
import { freezeOverdue } from './overdue.ts';
import type { FencingWatchdog } from './watchdog.ts';

/** Maximum number of waiting orders. Each takes a limited time, so more mean that the host is in trouble. */
const WAITING_LIMIT = 16;
const MAX_MESSAGE_LENGTH = 256;
/** Time in ms after an unchanged deadline until a check whether the watchdog fired, since killing takes a moment. */
const FIRED_CHECK_MS = 1_000;

export interface HostFenceOptions {
  readonly directory: FenceDirectory;
  /** The watchdog itself: a plain process or a systemd service. */
  readonly mechanism: FencingWatchdog;
  /** Whether the kernel's watchdog backs the mechanism up. With `auto`, an order succeeds without it too. */
  readonly usesKernel?: boolean | 'auto';
  /** With `auto`: called after each order, with the reason why the kernel does not back it up, if it does not. */
  readonly onKernel?: (problem: string | undefined) => void;
  /** Called once per order, in the same order. */
  readonly onArmed: (deadlineMs: number, outcome: FenceOutcome) => void;
  /** The fencing watchdog fired, because `deadlineMs` on the boot clock had passed. `hasHit`: it froze or killed a VM. */
  readonly onFired: (deadlineMs: number, hasHit: boolean) => void;
  /** Called when a VM has still executed after it should have been frozen. */
  readonly onLate: (late: LateFreeze) => void;
  /** Called when it is unknown whether the watchdog fired. */
  readonly onTrouble: (error: unknown) => void;
}

/** The fencing watchdog of a host. */
export class HostFence implements FencePort {
  readonly #options: HostFenceOptions;
  readonly #kernel: KernelWatchdog;
  #waiting = 0;
  #queueTail: Promise<void> = Promise.resolve();
  #closed = false;
  #isEnforcing = false;
  /** The last deadline for which a watchdog has fired, or was started again. */
  #handledDeadlineMs: number | undefined;
  #firedCheckTimer: NodeJS.Timeout | undefined;

  constructor(options: HostFenceOptions) {
    this.#options = options;
    this.#kernel = new KernelWatchdog(options.directory, options.mechanism.kind);
  }

  arm(deadlineMs: number): void {
    const full = this.#waiting >= WAITING_LIMIT;
    this.#waiting += 1;
    this.#queueTail = this.#queueTail.then(async () => {
      const outcome: FenceOutcome = full
        ? { ok: false, message: 'earlier requests to arm the fencing watchdog are still pending' }
        : await this.#arm(deadlineMs);
      this.#waiting -= 1;
      if (!this.#closed) this.#options.onArmed(deadlineMs, outcome);
    });
  }

  /**
   * If the deadline has passed, freezes the overdue VMs without the watchdog, and restarts a watchdog that has died.
   * Returns at once.
   */
  enforce(): void {
    if (this.#isEnforcing || this.#closed) return;
    this.#isEnforcing = true;
    // This does not queue behind the orders, because those wait for the watchdog.
    void this.#enforce()
      .catch((error) => this.#options.onTrouble(error))
      .finally(() => (this.#isEnforcing = false));
  }

  async #enforce(): Promise<void> {
    const { directory, mechanism } = this.#options;
    const deadlineMs = await directory.deadlineMs();
    if (deadlineMs === undefined || bootMs() < deadlineMs) return;
    await freezeOverdue(directory, deadlineMs);
    await this.#reportLate();
    if (this.#waiting === 0 && (await this.#kernel.isAbandoned())) await this.#replaceResetter();
    if (this.#waiting > 0 || this.#handledDeadlineMs === deadlineMs || (await mechanism.isCounting())) return;
    this.#handledDeadlineMs = deadlineMs;
    // Restart a dead watchdog, because only a watchdog kills what cannot be frozen.
    this.#queueTail = this.#queueTail
      .then(async () => {
        const isDead = !(await directory.has('fired')) && (await directory.deadlineMs()) === deadlineMs;
        if (isDead && !this.#closed) await this.#arm(deadlineMs);
      })
      .catch((error) => this.#options.onTrouble(error));
  }

  /**
   * Replaces a lost resetter: the process that keeps the timer of the kernel's watchdog set. This queues behind the
   * orders.
   */
  async #replaceResetter(): Promise<void> {
    this.#queueTail = this.#queueTail
      .then(async () => {
        const deadlineMs = await this.#options.directory.deadlineMs();
        if (deadlineMs !== undefined && !this.#closed) await this.#armKernel(deadlineMs);
      })
      .catch((error) => this.#options.onTrouble(error));
    await this.#queueTail;
  }

  async #armKernel(deadlineMs: number): Promise<void> {
    const { usesKernel, onKernel } = this.#options;
    if (usesKernel === 'auto') {
      const problem = await this.#kernel.armIfPossible(deadlineMs);
      onKernel?.(problem?.slice(0, MAX_MESSAGE_LENGTH));
    } else await (usesKernel === true ? this.#kernel.arm(deadlineMs) : this.#kernel.disarm());
  }

  async #reportLate(): Promise<void> {
    const late = await this.#options.directory.takeWorstLateFreeze();
    if (late !== undefined) this.#options.onLate(late);
  }

  /**
   * Closes the fence when the daemon stops. With `fencedRun`, a fenced VM may still be running. Then the last deadline
   * stays in force, and the next daemon must renew it in time. Otherwise nothing is left behind.
   */
  async close(fencedRun: boolean): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#firedCheckTimer);
    await this.#queueTail;
    if (fencedRun) return;
    await this.#kernel.disarm();
    await this.#options.mechanism.disarm();
    await this.#options.directory.delete();
  }

  /** Reports each firing of the watchdog once, also one that happened while n3xd hung or was not running. */
  async #reportFired(): Promise<void> {
    const { directory } = this.#options;
    await this.#reportLate();
    const fired = await directory.read('fired');
    if (fired === undefined) return;
    this.#handledDeadlineMs = Number(fired) * 10;
    const hasKilled = await directory.rotateKilledList();
    const hasFrozen = await directory.takeFreezes();
    await directory.remove('fired');
    this.#options.onFired(Number(fired) * 10, hasKilled || hasFrozen);
  }

  #scheduleFiredCheck(deadlineMs: number): void {
    clearTimeout(this.#firedCheckTimer);
    if (this.#closed || deadlineMs === NO_DEADLINE_MS) return;
    this.#firedCheckTimer = setTimeout(
      () => {
        // Queue behind the orders. If this read fails, the next one catches up.
        this.#queueTail = this.#queueTail
          .then(() => this.#reportFired())
          .catch((error) => this.#options.onTrouble(error));
      },
      Math.max(0, deadlineMs - bootMs()) + FIRED_CHECK_MS,
    );
    this.#firedCheckTimer.unref();
  }

  async #arm(deadlineMs: number): Promise<FenceOutcome> {
    const { directory, mechanism } = this.#options;
    try {
      await directory.restore();
      await mechanism.arm(deadlineMs);
      await this.#armKernel(deadlineMs);
      await this.#reportFired();
      this.#scheduleFiredCheck(deadlineMs);
      return { ok: true };
    } catch (error) {
      const message = `cannot arm the fencing watchdog: ${describeError(error)}`;
      return { ok: false, message: message.slice(0, MAX_MESSAGE_LENGTH) };
    }
  }
}
