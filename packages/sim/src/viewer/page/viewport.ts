/** The visible part of a run, and the conversion between times and positions. */

/** Shortest visible part in microseconds. */
const MIN_SPAN_US = 200;

/** The visible part. Times are in microseconds, positions in CSS pixels. */
export class Viewport {
  readonly endUs: number;
  /** The x coordinates of the start and the end of the time axis. */
  left = 0;
  right = 1;
  #from: number;
  #until: number;

  constructor(endUs: number) {
    this.endUs = Math.max(MIN_SPAN_US, endUs);
    this.#from = 0;
    this.#until = this.endUs;
  }

  get from(): number {
    return this.#from;
  }

  get until(): number {
    return this.#until;
  }

  get span(): number {
    return this.#until - this.#from;
  }

  /** Position of a time. */
  x(us: number): number {
    return this.left + ((us - this.#from) / this.span) * (this.right - this.left);
  }

  /** Time at a position. */
  time(x: number): number {
    return this.#from + ((x - this.left) / Math.max(1, this.right - this.left)) * this.span;
  }

  /** Shows the time from `from` to `until`, limited to the run. */
  show(from: number, until: number): void {
    const span = Math.min(this.endUs, Math.max(MIN_SPAN_US, until - from));
    this.#from = Math.min(Math.max(0, from), this.endUs - span);
    this.#until = this.#from + span;
  }

  /** Shows `factor` times as much time. The time at `anchor` keeps its position. */
  zoom(factor: number, anchor: number): void {
    const span = Math.min(this.endUs, Math.max(MIN_SPAN_US, this.span * factor));
    const share = (anchor - this.#from) / this.span;
    const from = anchor - share * span;
    this.show(from, from + span);
  }

  /** Moves by a fraction of the visible part. */
  pan(share: number): void {
    this.show(this.#from + share * this.span, this.#until + share * this.span);
  }

  /** Shows the whole run. */
  fit(): void {
    this.show(0, this.endUs);
  }

  /** Centres a time, in a part of at most `spanUs`. */
  centre(us: number, spanUs: number): void {
    const span = Math.min(this.span, spanUs);
    this.show(us - span / 2, us + span / 2);
  }
}
