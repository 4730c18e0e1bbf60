/**
 * Tells whether a host is overloaded: n3xd gets less processor time than its work needs, so its ticks come late. Its writes and
 * messages are late too then, but neither its disk nor its link is to blame.
 */
import type { JournalPort } from '../ports/journal.ts';

/** The accumulated lateness in ms at which a host is overloaded, and the maximum that can accumulate. */
const OVERLOADED_MS = 2_000;
const LATE_MAX_MS = 4_000;
/**
 * Maximum lateness in ms that one tick adds, so that a single pause, such as a suspension, does not count as overload.
 */
const LATE_PER_TICK_MAX_MS = 1_500;

/** The lateness of one loop. It grows while more than half of the ticks are missing. */
export class Overload {
  readonly #tickMs: number;
  readonly #journal: Pick<JournalPort, 'log'>;
  #lastMs: number | undefined;
  #lateMs = 0;
  #isOn = false;

  constructor(tickMs: number, journal: Pick<JournalPort, 'log'>) {
    this.#tickMs = tickMs;
    this.#journal = journal;
  }

  /** Whether the host is overloaded. That ends when punctual ticks have made up for all lateness. */
  get isOn(): boolean {
    return this.#isOn;
  }

  /** `ticks` is the number of ticks that this one stands for. */
  tick(nowMs: number, ticks = 1): void {
    const gapMs = nowMs - (this.#lastMs ?? nowMs);
    this.#lastMs = nowMs;
    // A gap of more than twice the planned one adds to the lateness, and a shorter one reduces it.
    this.#lateMs = Math.min(
      LATE_MAX_MS,
      Math.max(0, this.#lateMs + Math.min(LATE_PER_TICK_MAX_MS, gapMs - 2 * ticks * this.#tickMs)),
    );
    const isOn = this.#isOn ? this.#lateMs > 0 : this.#lateMs >= OVERLOADED_MS;
    if (isOn === this.#isOn) return;
    this.#isOn = isOn;
    if (isOn) this.#journal.log('warn', 'loop.overloaded', { message: 'n3xd gets too little CPU time' });
    else this.#journal.log('info', 'loop.overloadOver', {});
  }
}
