/**
 * Checks two properties of Raft (figure 3 of its paper). Leader completeness: an entry committed in one term is in the
 * log of every leader of a later term. State machine safety, which follows from it: no two hosts ever consider
 * different entries committed at the same index.
 */
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import type { Entry, LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { sameEntry } from './log-matching.ts';
import type { LogView } from './log-views.ts';

export const LEADER_COMPLETENESS = rule('S1 leader-completeness', {
  summary: 'a leader has every entry committed in earlier terms',
  promise:
    'A majority has every committed entry, and a new leader needs the votes of a majority. So a new leader has all committed entries.',
  broken:
    'A leader lacks a committed entry. Either a candidate with an outdated log got votes, or the entry counted as committed without a majority. Look at the votes in that term, and at which hosts had acknowledged the entry.',
  shows: ['votes', 'entries', 'writes'],
});

export const COMMITTED_AGREE = rule('S1 state-machine-safety', {
  summary: 'every host has the same committed entry and the same state at each index',
  promise: 'At the same index, every host has applied the same entries and therefore has the same state.',
  broken:
    'States differ, or an uncommitted entry was applied. Either an entry was skipped, repeated or replaced, or applying it depends on more than the state and the entry. Look at what the host has applied since its last start, and at the source of its state.',
  shows: ['entries', 'applies', 'snapshots', 'writes'],
});

/** Number of committed entries to remember. No host's log is that long. */
const ENTRIES_KEPT = 25_000;
const FORGOTTEN_AT_ONCE = 5_000;

interface Committed {
  readonly entry: Entry;
  /** The lowest term in which a host considered it committed. */
  inTerm: Term;
}

/** The single committed log, as far as it is known. */
export class CommittedLog {
  #entries: Committed[] = [];
  /** The index before the first remembered entry. */
  #base: LogIndex;
  /** By host, the commit index up to which its entries have been checked. */
  readonly #checkedUpTo = new Map<NodeId, LogIndex>();
  /** By host, the last term in which it was checked as a new leader. */
  readonly #leading = new Map<NodeId, Term>();
  /** Entries that a host has compacted in its current step, before they were known here. */
  readonly #compacted = new Map<NodeId, Entry[]>();

  /** The log of a cluster begins after `base`. */
  constructor(base: LogIndex) {
    this.#base = base;
  }

  /** Highest index known to be committed. */
  get lastIndex(): LogIndex {
    return this.#base + this.#entries.length;
  }

  /** The committed entry at `index`. */
  entry(index: LogIndex): Entry | undefined {
    return this.#entries[index - this.#base - 1]?.entry;
  }

  /** The daemon of `host` restarts, so it may learn again which entries are committed. */
  started(host: ObservedHost): void {
    this.#checkedUpTo.delete(host.id);
    this.#leading.delete(host.id);
  }

  /** A host is about to drop its log up to `upTo`. One step can commit, apply and drop an entry. */
  compacting(host: ObservedHost, upTo: LogIndex, log: LogView): void {
    const entries = this.#compacted.get(host.id) ?? [];
    for (let index = this.lastIndex + 1; index <= upTo; index++) {
      const entry = log.entry(index);
      if (entry !== undefined) entries.push(entry);
    }
    if (entries.length > 0) this.#compacted.set(host.id, entries);
  }

  /**
   * Records the entries that `host` now considers committed. If it has just become leader, checks that its log is
   * complete.
   */
  settled(host: ObservedHost, status: LoopStatus, log: LogView): void {
    const { role, term, commitIndex } = status;
    if (role === 'leader' && this.#leading.get(host.id) !== term) {
      this.#leading.set(host.id, term);
      this.#checkNewLeader(host, term, log);
    }
    const from = this.#checkedUpTo.get(host.id) ?? log.baseIndex;
    if (commitIndex <= from) return;
    this.#checkedUpTo.set(host.id, commitIndex);
    for (const entry of this.#compacted.get(host.id) ?? []) {
      if (entry.index <= commitIndex) this.#recordCommitted(host, entry.index, entry, term);
    }
    this.#compacted.delete(host.id);
    for (let index = Math.max(from, log.baseIndex) + 1; index <= commitIndex; index++) {
      this.#recordCommitted(host, index, log.entry(index), term);
    }
  }

  /** Records that `host` considers an entry committed, and checks that no other entry is committed at its index. */
  #recordCommitted(host: ObservedHost, index: LogIndex, entry: Entry | undefined, term: Term): void {
    if (entry === undefined) {
      throw new Violation(COMMITTED_AGREE, `${host.name} considers entry ${index} committed, but does not have it`);
    }
    if (index <= this.#base) return;
    const known = this.#entries[index - this.#base - 1];
    if (known === undefined) {
      if (index !== this.lastIndex + 1) {
        throw new Violation(
          COMMITTED_AGREE,
          `${host.name} considers entry ${index} committed, but no host knows the entries before it`,
        );
      }
      this.#entries.push({ entry, inTerm: term });
      if (this.#entries.length >= ENTRIES_KEPT + FORGOTTEN_AT_ONCE) {
        this.#entries = this.#entries.slice(FORGOTTEN_AT_ONCE);
        this.#base += FORGOTTEN_AT_ONCE;
      }
      return;
    }
    known.inTerm = Math.min(known.inTerm, term);
    if (known.entry === entry) return;
    if (known.entry.term !== entry.term || !sameEntry(known.entry, entry)) {
      const text = `entry ${index} is committed with term ${known.entry.term}, but with term ${entry.term} on ${host.name}`;
      throw new Violation(COMMITTED_AGREE, text);
    }
  }

  /** Checks that a new leader has every entry that was committed in an earlier term. */
  #checkNewLeader(host: ObservedHost, term: Term, log: LogView): void {
    for (let index = Math.max(this.#base, log.baseIndex) + 1; index <= this.lastIndex; index++) {
      const committed = this.#entries[index - this.#base - 1];
      if (committed === undefined || committed.inTerm >= term) continue;
      const termInLog = log.term(index);
      if (termInLog === committed.entry.term) continue;
      const what = termInLog === undefined ? 'lacks it' : `has one of term ${termInLog}`;
      const text = `${host.name} leads in term ${term}; entry ${index} was committed in term ${committed.inTerm}, but its log ${what}`;
      throw new Violation(LEADER_COMPLETENESS, text);
    }
  }
}
