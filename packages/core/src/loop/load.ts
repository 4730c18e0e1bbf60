/**
 * Tells whether a host is under load. Work for which nobody waits is then done once per tick, and not for each entry
 * (`docs/internals/decisions/load.md`).
 */

/** The load must last for this many ticks in a row, so that one burst delays nothing. */
const BUSY_TICKS_MIN = 2;

/** Counts committed entries and rounds of reads. */
export class Load {
  readonly #perTick: number;
  #work = 0;
  #busyTicks = 0;

  /** `perTick` is the option `loadPerTick` of a loop. */
  constructor(perTick: number) {
    this.#perTick = perTick;
  }

  /** Changes only with a tick. */
  get isHigh(): boolean {
    return this.#busyTicks >= BUSY_TICKS_MIN;
  }

  add(work: number): void {
    this.#work += work;
  }

  tick(): void {
    this.#busyTicks = this.#work >= this.#perTick ? this.#busyTicks + 1 : 0;
    this.#work = 0;
  }
}
