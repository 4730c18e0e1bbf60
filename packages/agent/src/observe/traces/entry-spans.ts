/**
 * Creates the spans of a log entry on one host. A write only records its times, and the spans are made when the entry
 * is applied, so no entry is decoded twice.
 */
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { TracedEntry } from '@n3x/core/ports/trace';
import { childOf, type SpanContext, type SpanSink } from './span.ts';

/** Maximum number of writes whose entries wait to be applied. */
const WRITES_MAX = 1024;

/** A write of entries to this host's log. */
export interface LogWrite {
  readonly token: number;
  /** The indexes of its first and last entry. */
  readonly first: number;
  readonly last: number;
  readonly startMs: number;
  endMs?: number;
  /** Traces whose `sync` span waits for this write to end. A majority of other hosts may commit an entry first. */
  readonly waiting: SpanContext[];
}

/**
 * Makes the spans of an entry: `sync` (its write to disk), `commit` (from the start of that write until it is applied)
 * and `apply`.
 */
export class EntrySpans {
  readonly #sink: SpanSink;
  #writes: LogWrite[] = [];
  #appliedIndex = 0;

  constructor(sink: SpanSink) {
    this.#sink = sink;
  }

  writing({ token, entries = [] }: StorageWrite): void {
    const first = entries[0]?.index;
    if (first === undefined) return;
    this.#writes = this.#writes.filter(({ last, endMs }) => last > this.#appliedIndex || endMs === undefined);
    if (this.#writes.length >= WRITES_MAX) this.#writes.shift();
    this.#writes.push({ token, first, last: first + entries.length - 1, startMs: performance.now(), waiting: [] });
  }

  stored(token: number): void {
    const write = this.#writes.find((one) => one.token === token);
    if (write === undefined) return;
    write.endMs = performance.now();
    for (const root of write.waiting.splice(0)) this.#addSyncSpan(root, write);
  }

  /** The write of an applied entry. Undefined if an earlier n3xd wrote it, which may have sent its spans too. */
  take(index: number): LogWrite | undefined {
    this.#appliedIndex = index;
    return this.#writes.findLast(({ first, last }) => first <= index && index <= last);
  }

  /** `times` are the start and the end of the entry's application. */
  record(
    root: SpanContext,
    write: LogWrite,
    { index, proposal, result }: TracedEntry,
    times: readonly [number, number],
    role: string,
  ): void {
    this.#addSyncSpan(root, write);
    this.#sink.add(childOf(root, 'commit', [write.startMs, times[0]], { 'n3x.index': index, 'n3x.role': role }));
    const code = result.ok ? undefined : result.error.code;
    this.#sink.add(childOf(root, 'apply', times, { 'n3x.command': proposal.command.type, 'n3x.code': code }));
  }

  #addSyncSpan(root: SpanContext, { first, last, startMs, endMs, waiting }: LogWrite): void {
    if (endMs === undefined) waiting.push(root);
    else this.#sink.add(childOf(root, 'sync', [startMs, endMs], { 'n3x.entries': last - first + 1 }));
  }
}
