/**
 * Checks Raft's log matching (figure 3 of its paper): if two logs have an entry with the same index and term, they are
 * equal up to that entry. By induction, it is enough that such entries are equal and that their predecessors have the
 * same term. Also checks leader append-only: a leader never replaces entries in its log.
 */
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { Entry, LogIndex, Term } from '@n3x/core/raft/types';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { LogView } from './log-views.ts';

export const LOG_MATCHING = rule('S1 log-matching', {
  summary: 'if two logs have an entry with the same index and term, they are equal up to that entry',
  broken:
    'Two hosts have different entries with the same index and term, or a log has a gap. Either two leaders of one term wrote them, or a follower accepted entries that do not continue its log. Look for the append that it accepted.',
  shows: ['entries', 'writes', 'snapshots'],
});

export const LEADER_APPEND_ONLY = rule('S1 leader-append-only', {
  summary: 'a leader never replaces an entry of its own log',
  promise: 'A leader only appends to its log and never replaces entries. Only followers do that.',
  broken: 'A host replaced entries of its own log while it was leader. Look at its role before and after the write.',
  shows: ['entries', 'writes'],
});

/** Number of indexes to remember. No host's log is that long. */
const INDEXES_KEPT = 25_000;

/** The first entry seen at an index and term, with the term of its predecessor and the host that wrote it. */
interface FirstSeen {
  readonly entry: Entry;
  readonly termBefore: Term;
  readonly writer: string;
}

/** Compares every written entry with the first one seen at its index and term. */
export class LogMatchingChecker {
  readonly #known = new Map<LogIndex, FirstSeen[]>();
  #lowestIndex = 1;
  #highestIndex = 0;

  /** Checks a write that `host` passes to its disk. `log` is its log before that write. */
  writing(host: ObservedHost, write: StorageWrite, log: LogView): void {
    const first = write.entries?.[0];
    if (write.entries === undefined || first === undefined) return;
    const status = host.loop?.status;
    if (status?.role === 'leader' && write.snapshot === undefined && first.index <= log.lastIndex) {
      const text = `${host.name} leads in term ${status.term} and replaces entry ${first.index} of ${log.lastIndex}`;
      throw new Violation(LEADER_APPEND_ONLY, text);
    }
    let termBefore = write.snapshot === undefined ? log.term(first.index - 1) : write.snapshot.meta.term;
    for (const entry of write.entries) {
      if (termBefore === undefined)
        throw new Violation(LOG_MATCHING, `${host.name}: entry ${entry.index} leaves a gap`);
      this.#check(host, entry, termBefore);
      termBefore = entry.term;
    }
    this.#prune();
  }

  #check(host: ObservedHost, entry: Entry, termBefore: Term): void {
    const { index, term } = entry;
    this.#highestIndex = Math.max(this.#highestIndex, index);
    const all = this.#known.get(index);
    const known = all?.find((other) => other.entry.term === term);
    if (known === undefined) {
      const added = { entry, termBefore, writer: host.name };
      if (all === undefined) this.#known.set(index, [added]);
      else all.push(added);
      return;
    }
    if (known.termBefore !== termBefore) {
      const text = `entry ${index} of term ${term} follows term ${known.termBefore} on ${known.writer}, but ${termBefore} on ${host.name}`;
      throw new Violation(LOG_MATCHING, text);
    }
    if (known.entry !== entry && !sameEntry(known.entry, entry)) {
      throw new Violation(LOG_MATCHING, `entry ${index} of term ${term} differs on ${known.writer} and ${host.name}`);
    }
  }

  #prune(): void {
    for (; this.#lowestIndex < this.#highestIndex - INDEXES_KEPT; this.#lowestIndex++)
      this.#known.delete(this.#lowestIndex);
  }
}

/** Whether two entries have the same content. */
export function sameEntry(a: Entry, b: Entry): boolean {
  if (a.type === 'normal' && b.type === 'normal') {
    return a.data.length === b.data.length && a.data.every((byte, at) => byte === b.data[at]);
  }
  if (a.type === 'confChange' && b.type === 'confChange') {
    return JSON.stringify(a.change.changes) === JSON.stringify(b.change.changes);
  }
  return false;
}
