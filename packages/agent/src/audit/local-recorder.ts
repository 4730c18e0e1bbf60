/** Writes the audit lines that exist only on this host: allowed accesses and refusals. */
import type { AuditLine } from '@n3x/core/model/user/audit';
import type { JournalPort } from '@n3x/core/ports/journal';
import { Batches, lineText, timeText, WAITING_MAX } from './batches.ts';
import type { Row, Series } from './series.ts';

/** Queues the lines of one series, and writes them in batches. */
export class LocalRecorder {
  readonly batches: Batches;
  readonly #series: Series;
  readonly #host: () => string;
  readonly #waiting = new Set<Row>();
  /** The number of dropped lines that no `lost` line has reported yet. */
  #lostCount = 0;

  constructor(series: Series, host: () => string, journal: Pick<JournalPort, 'log'>) {
    this.#series = series;
    this.#host = host;
    this.batches = new Batches(() => this.#writeWaiting(), journal);
  }

  /** Queues the line for the next batch. If the queue is full, the line is dropped and counted as lost. */
  add(line: AuditLine): void {
    if (this.#waiting.size < WAITING_MAX) this.#waiting.add({ index: 0, text: lineText(line) });
    else this.#lostCount += 1;
    this.batches.soon();
  }

  /** Writes the line now, and drops it if that fails. Returns whether it is durable. */
  async addNow(line: AuditLine): Promise<boolean> {
    const row = { index: 0, text: lineText(line) };
    this.#waiting.add(row);
    await this.batches.now();
    // A successful write has removed the row from the queue already.
    return !this.#waiting.delete(row);
  }

  async #writeWaiting(): Promise<void> {
    const rows = [...this.#waiting];
    const count = this.#lostCount;
    if (count > 0) {
      const text = lineText({ v: 1, time: timeText(Date.now()), type: 'lost', host: this.#host(), count });
      rows.push({ index: 0, text });
    }
    if (rows.length > 0) await this.#series.append(rows);
    for (const row of rows) this.#waiting.delete(row);
    this.#lostCount -= count;
  }
}
