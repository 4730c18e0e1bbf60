/**
 * The clocks of one host: a slightly fast or slow monotonic clock, and a wall clock that is off and may jump.
 * Reading them changes nothing.
 */

/** The unit of clock rates: parts per million. */
const MILLION = 1_000_000;

/** The source of true (simulated) time, which has no drift. */
export interface TrueTime {
  readonly nowMs: number;
}

export class HostClock {
  readonly #time: TrueTime;
  /** The true time of the last rate change, and below it the monotonic time at that moment. */
  #sinceMs = 0;
  #monotonicMs: number;
  #ratePpm = 0;
  #wallOffsetMs: number;

  /** The monotonic clock starts at any value, since boot times differ. The wall clock adds `wallOffsetMs` to it. */
  constructor(time: TrueTime, monotonicMs: number, wallOffsetMs: number) {
    this.#time = time;
    this.#monotonicMs = monotonicMs;
    this.#wallOffsetMs = wallOffsetMs;
  }

  /** Monotonic ms. */
  get nowMs(): number {
    return this.#monotonicMs + (this.#time.nowMs - this.#sinceMs) * (1 + this.#ratePpm / MILLION);
  }

  /** Wall clock of this host, in whole ms since 1970. */
  get wallMs(): number {
    return Math.round(this.nowMs + this.#wallOffsetMs);
  }

  /** True ms until this clock has advanced by `ownMs`. */
  trueMs(ownMs: number): number {
    return ownMs / (1 + this.#ratePpm / MILLION);
  }

  /**
   * Changes the rate: from now on, the clock runs fast by `ppm` parts per million, or slow if that is negative. It must
   * be above minus one million.
   */
  setRate(ppm: number): void {
    this.#monotonicMs = this.nowMs;
    this.#sinceMs = this.#time.nowMs;
    this.#ratePpm = ppm;
  }

  /** Sets the wall clock forward, or back with a negative value. */
  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }
}
