/** Keeps a bounded number of rows: all of them while they are few, and later an even sample of the earlier ones. */

interface Kept<Row> {
  readonly sequence: number;
  readonly row: Row;
}

/** An even sample of rows: every one, then every second, every fourth, and so on. */
class EvenShare<Row> {
  readonly #max: number;
  #kept: Kept<Row>[] = [];
  #stride = 1;
  #addedCount = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get kept(): readonly Kept<Row>[] {
    return this.#kept;
  }

  push(kept: Kept<Row>): void {
    if (this.#addedCount++ % this.#stride !== 0) return;
    this.#kept.push(kept);
    if (this.#kept.length <= this.#max) return;
    this.#stride *= 2;
    this.#kept = this.#kept.filter((_, at) => at % 2 === 0);
  }
}

/** A list of bounded length. */
export class Sample<Row> {
  readonly #evenSample: EvenShare<Row>;
  readonly #important: EvenShare<Row>;
  readonly #lastMax: number;
  #lastRows: Kept<Row>[] = [];
  #addedCount = 0;

  /**
   * Keeps at most `max` rows. Half are an even sample of all rows, a quarter are a sample of the important rows, and a
   * quarter are the last rows without gaps. Until there are more than half of `max` rows, it keeps all of them.
   */
  constructor(max: number) {
    this.#evenSample = new EvenShare(Math.floor(max / 2));
    this.#important = new EvenShare(Math.floor(max / 4));
    this.#lastMax = Math.floor(max / 4);
  }

  /** Number of added rows. */
  get all(): number {
    return this.#addedCount;
  }

  /** The kept rows, in the order of their addition. */
  rows(): Row[] {
    const last = this.#lastRows.slice(-this.#lastMax);
    const kept = new Map(
      [...this.#evenSample.kept, ...this.#important.kept, ...last].map((one) => [one.sequence, one.row]),
    );
    return [...kept].sort(([a], [b]) => a - b).map(([, row]) => row);
  }

  /**
   * Adds a row. An important row also enters a separate sample, in which it competes only with other important rows.
   */
  push(row: Row, isImportant = false): void {
    const kept = { sequence: this.#addedCount++, row };
    this.#evenSample.push(kept);
    if (isImportant) this.#important.push(kept);
    this.#lastRows.push(kept);
    if (this.#lastRows.length > 2 * this.#lastMax) this.#lastRows = this.#lastRows.slice(-this.#lastMax);
  }
}
