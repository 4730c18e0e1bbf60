/**
 * The fencing watchdog of one host in virtual time. It belongs to the machine and not to the daemon, so it fires even
 * when the daemon is stalled or dead, unless it has a fault itself. Only a power cut resets it, which ends all VMs
 * anyway.
 */
import type { Random } from '@n3x/core/base/random';
import { RESET_SECONDS } from '@n3x/core/model/host/kernel-watchdog';
import { type FenceOutcome, type FencePort, NO_DEADLINE_MS } from '@n3x/core/ports/fence';
import type { HostClock } from './clock.ts';

/** The virtual time that a fencing watchdog needs. */
export interface FenceTime {
  after(delayMs: number, run: () => void): unknown;
}

/** Time between two checks, in ms of the host's clock, whose rate may change in between. */
const POLL_MS = 200;
/**
 * Time in ms between two checks after the deadline, while a VM still has its grace period or the watchdog is delayed.
 */
const GRACE_POLL_MS = 50;
/** Time in ms that arming takes. */
const ARM_MS: readonly [number, number] = [2, 40];

/** The fencing watchdog of one machine. */
export class SimulatedFence {
  readonly #time: FenceTime;
  readonly #clock: HostClock;
  readonly #random: Random;
  readonly #fire: (lateMs: number) => unknown;
  /** How many of a thousand attempts to arm it fail. */
  readonly #failPermille: number;
  /**
   * Set if the kernel's watchdog is on. The callback resets the machine if a guest still executes that should have
   * stopped by `lateMs` after the deadline.
   */
  resetIfOverdue: ((lateMs: number) => void) | undefined;
  #armingFaults = 0;
  /** Number of faults that keep it from firing. */
  #delays = 0;
  #isDead = false;
  #deadlineMs = Number.NEGATIVE_INFINITY;
  #incarnation = 0;
  /** Increases with each deadline, which cancels earlier checks. */
  #armCount = 0;

  /**
   * `onFire` is called when the watchdog fires, `lateMs` after the deadline, and fences the VMs whose grace period is
   * over. It returns true to be called again.
   */
  constructor(
    time: FenceTime,
    clock: HostClock,
    random: Random,
    failPermille: number,
    onFire: (lateMs: number) => unknown,
  ) {
    this.#time = time;
    this.#clock = clock;
    this.#random = random;
    this.#failPermille = failPermille;
    this.#fire = onFire;
  }

  /** Makes every attempt to arm the watchdog fail, until the returned function is called. */
  break(): () => void {
    this.#armingFaults++;
    return () => this.#armingFaults--;
  }

  /**
   * Keeps the watchdog from firing, as when it waits for a disk, until the returned function is called. It still
   * accepts new deadlines.
   */
  delay(): () => void {
    this.#delays++;
    return () => this.#delays--;
  }

  /** Kills its process. The next deadline starts a new one. */
  kill(): void {
    this.#isDead = true;
  }

  /** Whether VMs under the watchdog may start now. */
  get holds(): boolean {
    return this.#clock.nowMs < this.#deadlineMs;
  }

  /** Its deadline on the host's clock. Undefined when it is not armed. */
  get deadlineMs(): number | undefined {
    return this.#deadlineMs === Number.NEGATIVE_INFINITY ? undefined : this.#deadlineMs;
  }

  /** A daemon starts. Its orders replace the ones of the previous daemon. */
  attach(done: (deadlineMs: number, outcome: FenceOutcome) => void): FencePort {
    const incarnation = ++this.#incarnation;
    return {
      arm: (deadlineMs) => {
        const [from, to] = ARM_MS;
        const fails = this.#random.below(1_000) < this.#failPermille || this.#armingFaults > 0;
        this.#time.after(from + this.#random.below(to - from), () => {
          if (incarnation !== this.#incarnation) return;
          if (!fails) this.#arm(deadlineMs);
          done(
            deadlineMs,
            fails ? { ok: false, message: 'the simulated fencing watchdog could not be armed' } : { ok: true },
          );
        });
      },
      /** The daemon fences overdue VMs itself if the watchdog is dead or delayed. */
      enforce: () => {
        this.#time.after(ARM_MS[0], () => {
          const lateMs = this.#clock.nowMs - this.#deadlineMs;
          const isWatchdogOut = this.#isDead || this.#delays > 0;
          if (incarnation === this.#incarnation && isWatchdogOut && lateMs >= 0) this.#fire(lateMs);
        });
      },
    };
  }

  /** The daemon ends. With `power`, the machine does too. */
  detach(kind: 'process' | 'power'): void {
    this.#incarnation++;
    if (kind === 'process') return;
    this.#armCount++;
    this.#deadlineMs = Number.NEGATIVE_INFINITY;
  }

  #arm(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs;
    this.#isDead = false;
    this.#armCount++;
    if (deadlineMs === NO_DEADLINE_MS) return;
    this.#checkDeadline(this.#armCount);
    if (this.resetIfOverdue !== undefined) this.#watchByKernel(this.#armCount);
  }

  /** Simulates the kernel's watchdog, which resets the machine at the latest permitted moment. */
  #watchByKernel(expectedArmCount: number): void {
    if (expectedArmCount !== this.#armCount) return;
    const lateMs = this.#clock.nowMs - this.#deadlineMs - RESET_SECONDS * 1_000 + POLL_MS;
    if (lateMs >= 0) this.resetIfOverdue?.(lateMs);
    this.#time.after(this.#clock.trueMs(Math.max(POLL_MS, -lateMs / 2)), () => this.#watchByKernel(expectedArmCount));
  }

  /**
   * Fires once the deadline has passed, and otherwise schedules the next check. A new deadline or a kill ends the
   * checks.
   */
  #checkDeadline(expectedArmCount: number): void {
    if (expectedArmCount !== this.#armCount || this.#isDead) return;
    const leftMs = this.#deadlineMs - this.#clock.nowMs;
    if (leftMs <= 0 && this.#delays === 0 && this.#fire(-leftMs) !== true) return;
    this.#time.after(this.#clock.trueMs(leftMs > 0 ? Math.min(leftMs, POLL_MS) : GRACE_POLL_MS), () =>
      this.#checkDeadline(expectedArmCount),
    );
  }
}
