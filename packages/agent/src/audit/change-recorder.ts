/**
 * Writes the cluster's changes to this host's audit log. The store learns that a log entry was applied only after the
 * entry's audit line is durable. So after a crash that loses a line, the host applies the entry again. The head of the
 * series (a small file that says where it ends) tells which lines are already on disk.
 *
 * To publish a line means to pass it to the journal.
 */
import { assert } from '@n3x/core/base/assert';
import { BOOTSTRAP_POSITION } from '@n3x/core/machine/bootstrap';
import type { AuditedChange, AuditGap, AuditLine } from '@n3x/core/model/user/audit';
import type { AuditPort } from '@n3x/core/ports/audit';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { StoragePort, StorageWrite } from '@n3x/core/ports/storage';
import { Batches, lineText, timeText, WAITING_MAX } from './batches.ts';
import type { Row, Series } from './series.ts';
import type { StoredPosition } from './stored-position.ts';

/** Maximum number of lines that wait to be published, and the maximum time in ms that they wait. */
const PUBLISH_LIMITS = { lines: 64, ms: 50 };

/** A gap in the record: the entries after index `after`, up to `to`, have no lines from this recorder. */
interface PendingGap {
  readonly after: number;
  readonly to: number;
  readonly reason: AuditGap['reason'];
}

/** What a recorder needs. */
export interface RecorderParts {
  readonly series: Series;
  readonly store: StoragePort;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly host: string;
  readonly clusterId: string;
  /** The index of the stored state when the host started, and the reason for a gap if the audit log ends before it. */
  readonly stored: StoredPosition;
  /** Receives the text of each new line, whether or not it can be written to disk. */
  readonly publish: (lines: readonly string[]) => void;
}

/**
 * The audit port of the host's loop. It is also the loop's storage port, so that it can delay writes to the store until
 * the audit lines are durable.
 */
export class ChangeRecorder implements AuditPort, StoragePort {
  readonly batches: Batches;
  readonly #parts: RecorderParts;
  #waiting: (Row | PendingGap)[];
  /** The state is applied up to this index. */
  #appliedIndex = 0;
  /** Every entry up to this index is accounted for on the disk. */
  #writtenIndex = 0;
  /** Writes to the store that wait for their audit lines. */
  readonly #held = new Set<StorageWrite>();
  readonly #unpublished: { readonly change: AuditedChange; readonly atMs: number }[] = [];
  #publishTimer: NodeJS.Timeout | undefined;

  constructor(parts: RecorderParts) {
    this.#parts = parts;
    this.#waiting = [{ after: 0, ...parts.stored }];
    this.batches = new Batches(() => this.#writeWaiting(), parts.journal);
  }

  /**
   * Queues an applied change. Its line is written later, together with others, so that it does not delay the answer to
   * the request.
   */
  applied(change: AuditedChange, atMs: number): void {
    if (change.index <= this.#writtenIndex) return;
    this.#publishTimer ??= setTimeout(() => this.#publish(), PUBLISH_LIMITS.ms);
    if (this.#unpublished.push({ change, atMs }) >= PUBLISH_LIMITS.lines) this.#publish();
    this.batches.soon();
  }

  /** Formats the new changes as lines, queues them for the disk, and passes them to `publish`. */
  #publish(): void {
    clearTimeout(this.#publishTimer);
    this.#publishTimer = undefined;
    if (this.#unpublished.length === 0) return;
    const lines = this.#unpublished.splice(0).map(({ change, atMs }) => {
      const { index } = change;
      // Put the common fields before those of the change. `slice(1)` drops its opening brace.
      const text = `{"v":1,"time":"${timeText(atMs)}","type":"change",${lineText(change).slice(1)}`;
      // A host that catches up may apply more than the limit in one turn. Only a failing disk is a reason to drop lines.
      if (this.#waiting.length < WAITING_MAX || this.batches.failure === undefined) this.#waiting.push({ index, text });
      else this.#queueGap({ after: index - 1, to: index, reason: 'unrecorded' });
      return text;
    });
    this.#parts.publish(lines);
  }

  /** Records a gap for the entries after `after`, up to `to`, which this host skipped by installing a snapshot. */
  skipped(after: number, to: number): void {
    this.#publish();
    this.#queueGap({ after, to, reason: 'snapshot' });
    this.batches.soon();
  }

  /** Queues a gap. While the queue is full, it extends a gap at the end of the queue instead. */
  #queueGap(jump: PendingGap): void {
    const last = this.#waiting.at(-1);
    if (this.#waiting.length > WAITING_MAX && last !== undefined && 'to' in last) {
      this.#waiting[this.#waiting.length - 1] = { ...last, to: jump.to };
    } else this.#waiting.push(jump);
  }

  /** Writes the lines of a state that is applied up to `index`. Never rejects. */
  flush(index: number): Promise<void> {
    this.#appliedIndex = Math.max(this.#appliedIndex, index);
    return this.batches.now();
  }

  /**
   * Passes a write to the store. Writes of the applied state and compactions wait for the audit lines, which is safe
   * because Raft does not wait for them. Entries and votes pass immediately.
   */
  write(write: StorageWrite): void {
    const { store } = this.#parts;
    if (write.applied === undefined && write.compact === undefined) {
      // A snapshot replaces everything that is held.
      if (write.snapshot !== undefined) this.#held.clear();
      store.write(write);
      return;
    }
    const { hardState, ...held } = write;
    assert(write.entries === undefined && !(write.sync && hardState), 'the applied state is written on its own');
    if (hardState !== undefined) store.write({ token: write.token, sync: false, hardState });
    this.#held.add(held);
    // The cluster goes on if the lines cannot be written. A crash then leaves a gap, which the next start records.
    void this.flush(write.applied?.meta.index ?? 0).then(() => this.#release(write.token));
  }

  /** Passes the held writes up to `token` to the store. */
  #release(token: number): void {
    for (const write of this.#held) {
      if (write.token > token) return;
      this.#held.delete(write);
      this.#parts.store.write(write);
    }
  }

  /** Call it after the loop has stopped at `index`, and before the store closes. */
  async close(index: number): Promise<void> {
    this.#appliedIndex = Math.max(this.#appliedIndex, index);
    await this.batches.close();
    this.#release(Number.POSITIVE_INFINITY);
  }

  /** Writes all queued lines and gaps to the series, in batches. */
  async #writeWaiting(): Promise<void> {
    const { series, clusterId } = this.#parts;
    const { cluster, through } = await series.head();
    // The series is new, or belongs to another cluster. End the old cluster's record with an open gap, and start again
    // at index 0.
    if (cluster !== clusterId) {
      const end = cluster === '' ? [] : [this.#gapRow({ from: through + 1, reason: 'left' })];
      await series.append(end, { cluster: clusterId, through: 0, last: 0, segment: null });
    }
    this.#writtenIndex = cluster === clusterId ? through : 0;
    // Publishing waits until the head is read, so that after a crash only lines that are not on the disk are published
    // again.
    this.#publish();
    const appliedIndex = this.#appliedIndex;
    let remaining = this.#waiting.length;
    do {
      const batch = this.#waiting.slice(0, Math.min(remaining, WAITING_MAX / 10));
      remaining -= batch.length;
      await this.#writeBatch(batch, remaining === 0 ? appliedIndex : 0);
      // Drop what was written. A gap that was extended meanwhile is a new object, and stays queued.
      this.#waiting = this.#waiting.filter((item, at) => item !== batch[at]);
    } while (remaining > 0);
  }

  /**
   * Appends the lines and gaps of a batch that are not on disk yet. The head then covers every entry up to the end of
   * the batch, or up to `reached` if that is higher.
   */
  async #writeBatch(batch: readonly (Row | PendingGap)[], reached: number): Promise<void> {
    const rows: Row[] = [];
    let through = this.#writtenIndex;
    for (const item of batch) {
      if ('text' in item) {
        if (item.index > through) rows.push(item);
      } else if (item.to > Math.max(through, BOOTSTRAP_POSITION.index)) {
        // A gap from index 1 only means that this host's record starts later than the cluster, unless lines were lost
        // (`unrecorded`).
        const from = Math.max(through, item.after) + 1;
        rows.push(
          this.#gapRow({
            from,
            to: item.to,
            reason: from === 1 && item.reason !== 'unrecorded' ? 'start' : item.reason,
          }),
        );
      }
      through = Math.max(through, 'text' in item ? item.index : item.to);
    }
    through = Math.max(through, reached);
    if (through > this.#writtenIndex) await this.#parts.series.append(rows, { through });
    this.#writtenIndex = through;
  }

  #gapRow(gap: AuditGap): Row {
    const line: AuditLine = { v: 1, time: timeText(Date.now()), type: 'gap', host: this.#parts.host, ...gap };
    return { index: gap.to ?? gap.from, text: lineText(line) };
  }
}
