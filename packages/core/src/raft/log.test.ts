import * as fc from 'fast-check';
import t from 'tap';
import { RaftLog } from './log.ts';
import { MemoryStorage } from './memory-storage.ts';
import type { Entry } from './types.ts';

const entry = (index: number, term: number, size: number): Entry => ({
  type: 'normal',
  index,
  term,
  data: new Uint8Array(size),
});

const command = fc.oneof(
  fc.record({ kind: fc.constant('append' as const), count: fc.integer({ min: 1, max: 4 }) }),
  fc.record({ kind: fc.constant('replace' as const), back: fc.nat(5), count: fc.nat(4) }),
  fc.record({ kind: fc.constant('write' as const) }),
  fc.record({ kind: fc.constant('stable' as const), lag: fc.nat(2) }),
  fc.record({ kind: fc.constant('commit' as const), by: fc.integer({ min: 1, max: 3 }) }),
  fc.record({ kind: fc.constant('apply' as const) }),
  fc.record({ kind: fc.constant('compact' as const) }),
);

/** A log beside its model: the terms of all entries ever kept, by index, and their positions. Each method changes both. */
class ModelledLog {
  readonly storage = new MemoryStorage();
  readonly log = new RaftLog(this.storage, Number.POSITIVE_INFINITY);
  readonly terms = [0];
  readonly applied: number[] = [];
  compacted = 0;
  #committed = 0;
  #term = 1;
  /** Writes in progress, in order, each with its last entry and the term in which it began. */
  readonly #writes: { end: Entry; term: number }[] = [];

  get last(): number {
    return this.terms.length - 1;
  }

  append(count: number): void {
    const entries = Array.from({ length: count }, (_, i) => entry(this.last + 1 + i, this.#term, i));
    this.log.append(entries);
    this.terms.push(...entries.map((e) => e.term));
  }

  /** Like a new leader: keeps a prefix that includes everything committed, and continues in a new term. */
  replace(back: number, count: number): string {
    const term = ++this.#term;
    const from = Math.max(this.#committed, this.last - back);
    const entries = Array.from({ length: count }, (_, i) => entry(from + 1 + i, term, i));
    const { result } = this.log.maybeAppend(from, this.terms[from] ?? 0, entries, 0);
    if (entries.length > 0) this.terms.splice(from + 1, Number.POSITIVE_INFINITY, ...entries.map(() => term));
    return result;
  }

  write(): void {
    const next = this.log.unstable.nextEntries();
    this.log.unstable.acceptInProgress();
    this.storage.append(next);
    const end = next.at(-1);
    if (end !== undefined) this.#writes.push({ end, term: this.#term });
  }

  /** Ends all writes but the last `lag`. Like the node, it ignores the answers of earlier terms. */
  stable(lag: number): void {
    const done = this.#writes.splice(0, Math.max(0, this.#writes.length - lag));
    for (const { end, term } of done) if (term === this.#term) this.log.unstable.stableTo(end.index, end.term);
  }

  commit(by: number): void {
    this.#committed = Math.min(this.last, this.#committed + by);
    this.log.commitTo(this.#committed);
  }

  apply(): void {
    const entries = this.log.nextCommitted(false);
    const end = entries.at(-1);
    if (end === undefined) return;
    this.log.acceptApplying(end.index, 0, false);
    this.log.appliedTo(end.index, 0);
    this.applied.push(...entries.map((e) => e.index));
  }

  compact(): void {
    if (this.log.applied <= this.compacted) return;
    this.storage.compact(this.log.applied);
    this.compacted = this.log.applied;
  }
}

/** Whether every query of the log gives what the model expects. */
function agrees({ log, terms, last, compacted }: ModelledLog, maxBytes: number): boolean {
  if (log.lastIndex() !== last || log.firstIndex() !== compacted + 1) return false;
  for (let i = 0; i <= last + 1; i++) {
    const expected = i < compacted ? undefined : terms[i];
    if (log.term(i) !== expected) return false;
  }
  const all = log.entriesFrom(compacted + 1, Number.POSITIVE_INFINITY) ?? [];
  if (all.some((e, i) => e.index !== compacted + 1 + i || e.term !== terms[e.index])) return false;
  if (all.length !== last - compacted) return false;
  const some = log.entriesFrom(compacted + 1, maxBytes) ?? [];
  if (all.length > 0 && some.length === 0) return false;
  const size = some.reduce((sum, e) => sum + (e.type === 'normal' ? e.data.length : 0), 0);
  return some.length <= 1 || size <= maxBytes;
}

t.test('a log behaves like an array, wherever its entries are', async (t) => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 60 }), fc.nat(40), (commands, maxBytes) => {
      const model = new ModelledLog();
      for (const c of commands) {
        if (c.kind === 'append') model.append(c.count);
        else if (c.kind === 'replace') t.equal(model.replace(c.back, c.count), 'appended');
        else if (c.kind === 'stable') model.stable(c.lag);
        else if (c.kind === 'commit') model.commit(c.by);
        else model[c.kind]();
        if (!agrees(model, maxBytes)) return false;
      }
      return model.applied.every((index, i) => index === i + 1);
    }),
    { numRuns: 500 },
  );
});

t.test('the search for a common prefix skips terms that cannot match (Raft 5.3)', (t) => {
  const storage = new MemoryStorage();
  storage.append([1, 3, 3, 3, 5, 5, 5].map((term, i) => entry(i + 1, term, 0)));
  const log = new RaftLog(storage, Number.POSITIVE_INFINITY);
  t.same(log.findConflictByTerm(6, 2), { index: 1, term: 1 });
  t.same(log.findConflictByTerm(6, 4), { index: 4, term: 3 });
  t.same(log.findConflictByTerm(7, 5), { index: 7, term: 5 });
  t.same(log.findConflictByTerm(3, 0), { index: 0, term: 0 });
  t.same(log.findConflictByTerm(99, 5), { index: 99, term: 0 }, 'beyond the log nothing is known');
  t.end();
});

t.test('what is handed out to be applied stays within its limit until it is reported', (t) => {
  const log = new RaftLog(new MemoryStorage(), 10);
  log.append([1, 2, 3, 4].map((index) => entry(index, 1, 6)));
  log.commitTo(4);
  const first = log.nextCommitted(true);
  t.equal(first.length, 1, 'six bytes, and six more would be too many');
  log.acceptApplying(1, 6, true);
  t.same(log.nextCommitted(true), []);
  log.appliedTo(1, 6);
  t.equal(log.nextCommitted(true)[0]?.index, 2);
  t.end();
});
