/**
 * Checks each step of an exploration against Raft's safety rules, using a ledger.
 *
 * The ledger is the history that a path must stay consistent with: leaders, committed entries, and reads in progress.
 * It is part of the explored state, since two paths to the same node states may have different histories.
 */
import type { LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import { COMMITTED_AGREE, LEADER_COMPLETENESS } from '../checkers/committed-log.ts';
import { ELECTION_SAFETY } from '../checkers/election-safety.ts';
import { LINEARIZABILITY } from '../checkers/linearizability.ts';
import { LEADER_APPEND_ONLY, LOG_MATCHING } from '../checkers/log-matching.ts';
import { Violation } from '../world/observer.ts';
import type { NodeView, Transition } from './node-table.ts';

/** The history of one path, as plain data. Lists ascend by term, index and context. */
export interface Ledger {
  readonly leaders: readonly { readonly id: NodeId; readonly term: Term }[];
  /** The committed entries. The list starts at the first index after the initial state that all voters share. */
  readonly committed: readonly {
    /** The interned number of the entry's content. */
    readonly entry: number;
    /** The lowest term in which a node considered it committed. */
    readonly inTerm: Term;
  }[];
  /** Reads in progress. `context` identifies a read, and `least` is the highest committed index when it began. */
  readonly reads: readonly { readonly context: string; readonly least: LogIndex }[];
}

export const EMPTY_LEDGER: Ledger = { leaders: [], committed: [], reads: [] };

/** A step of one node in the group. */
export interface Move {
  readonly before: NodeView;
  readonly after: NodeView;
  readonly transition: Transition;
  /** All nodes in their current state. */
  readonly nodes: readonly NodeView[];
}

/** Checks moves against the rules. */
export class MoveChecker {
  readonly #baseIndex: LogIndex;
  /** The size of a majority, if the configuration never changes. */
  readonly #majority: number | null;
  /** Cache by pair of logs: how they violate log matching, or null if they do not. */
  readonly #mismatchCache = new Map<string, string | null>();

  /**
   * `base` is the index of the first state. `majority` is the number of nodes that must hold a committed entry, or null
   * when it varies.
   */
  constructor(base: LogIndex, majority: number | null) {
    this.#baseIndex = base;
    this.#majority = majority;
  }

  /** The ledger after a move. Throws a {@link Violation} when the move violates a rule. */
  after(ledger: Ledger, move: Move): Ledger {
    const { before, after, transition } = move;
    checkAppendOnly(before, after);
    if (!sameLog(before, after)) for (const other of move.nodes) this.#checkLogMatching(after, other);
    const committed = this.#recordCommits(ledger, move);
    const leaders = this.#recordLeader({ ...ledger, committed }, move);
    const reads = transition.reads.length === 0 ? ledger.reads : settleReads(ledger, transition, after.id);
    if (committed.length > 0) this.#checkDurability(committed, move.nodes);
    const same = committed === ledger.committed && leaders === ledger.leaders && reads === ledger.reads;
    return same ? ledger : { leaders, committed, reads };
  }

  /** The ledger after the start of a read. */
  afterReadStart(ledger: Ledger, context: string): Ledger {
    const least = this.#baseIndex + ledger.committed.length;
    return { ...ledger, reads: [...ledger.reads, { context, least }] };
  }

  /**
   * Returns the list of leaders, extended if the move elected one. Throws if the term already has a different leader,
   * or if the new leader lacks a committed entry.
   */
  #recordLeader({ leaders, committed }: Ledger, { before, after }: Move): Ledger['leaders'] {
    if (after.role !== 'leader') return leaders;
    if (before.role === 'leader' && before.term === after.term) return leaders;
    this.#checkCompleteness(after, committed);
    const other = leaders.find(({ term }) => term === after.term);
    if (other === undefined) {
      return [...leaders, { id: after.id, term: after.term }].sort((a, b) => a.term - b.term);
    }
    if (other.id !== after.id) {
      throw new Violation(ELECTION_SAFETY, `${other.id} and ${after.id} both lead in term ${after.term}`);
    }
    return leaders;
  }

  /** Checks that a leader has all entries committed in earlier terms. */
  #checkCompleteness(leader: NodeView, committed: Ledger['committed']): void {
    committed.forEach(({ entry, inTerm }, at) => {
      const index = this.#baseIndex + 1 + at;
      if (inTerm >= leader.term || index <= leader.beforeIndex) return;
      const leaderEntry = leader.log[index - leader.beforeIndex - 1];
      if (leaderEntry === entry) return;
      const what = leaderEntry === undefined ? 'lacks it' : 'has another';
      const text = `${leader.id} leads in term ${leader.term}; entry ${index} was committed in term ${inTerm}, but its log ${what}`;
      throw new Violation(LEADER_COMPLETENESS, text);
    });
  }

  /** Returns the committed entries, extended by those that the move committed. Throws if nodes disagree about them. */
  #recordCommits({ committed }: Ledger, { before, after, nodes }: Move): Ledger['committed'] {
    if (after.committed <= before.committed) return committed;
    const list = committed.slice();
    let changed = false;
    for (
      let index = Math.max(before.committed, after.beforeIndex, this.#baseIndex) + 1;
      index <= after.committed;
      index++
    ) {
      const entry = after.log[index - after.beforeIndex - 1];
      const known = list[index - this.#baseIndex - 1];
      if (entry === undefined || (known === undefined && index !== this.#baseIndex + 1 + list.length)) {
        throw new Violation(
          COMMITTED_AGREE,
          `${after.id} considers entry ${index} committed, but no node has the entries before it`,
        );
      }
      if (known !== undefined && known.entry !== entry) {
        throw new Violation(
          COMMITTED_AGREE,
          `entry ${index} is committed, but ${after.id} considers a different one committed`,
        );
      }
      if (known !== undefined && known.inTerm <= after.term) continue;
      list[index - this.#baseIndex - 1] = { entry, inTerm: after.term };
      changed = true;
    }
    if (!changed) return committed;
    for (const node of nodes) if (node.role === 'leader') this.#checkCompleteness(node, list);
    return list;
  }

  /** Checks that every committed entry is still durable on a majority. */
  #checkDurability(committed: Ledger['committed'], nodes: readonly NodeView[]): void {
    const majority = this.#majority;
    if (majority === null) return;
    committed.forEach(({ entry }, at) => {
      const index = this.#baseIndex + 1 + at;
      let holders = 0;
      for (const { durable } of nodes) {
        if (index <= durable.beforeIndex || durable.log[index - durable.beforeIndex - 1] === entry) holders++;
      }
      if (holders >= majority) return;
      throw new Violation(COMMITTED_AGREE, `entry ${index} was committed, but only ${holders} nodes have it on disk`);
    });
  }

  /** Checks log matching: if two logs have an entry with the same index and term, they are equal up to that entry. */
  #checkLogMatching(a: NodeView, b: NodeView): void {
    if (a.id === b.id || a.log.length === 0 || b.log.length === 0) return;
    const key = `${a.beforeIndex}/${a.beforeTerm}:${a.log.join(',')} ${b.beforeIndex}/${b.beforeTerm}:${b.log.join(',')}`;
    let found = this.#mismatchCache.get(key);
    if (found === undefined) {
      found = findLogMismatch(a, b);
      this.#mismatchCache.set(key, found);
    }
    if (found !== null) throw new Violation(LOG_MATCHING, found);
  }
}

/**
 * Returns the reads that are still in progress after a transition. Throws if the transition answered a read with a
 * stale index.
 */
function settleReads(ledger: Ledger, { reads }: Transition, id: NodeId): Ledger['reads'] {
  for (const { context, index } of reads) {
    const begun = ledger.reads.find((read) => read.context === context);
    if (begun !== undefined && index < begun.least) {
      const text = `${id} may answer read ${context} as of ${index}, but ${begun.least} was committed when the read began`;
      throw new Violation(LINEARIZABILITY, text);
    }
  }
  return ledger.reads.filter(({ context }) => !reads.some((read) => read.context === context));
}

/** Checks that a leader never replaces entries in its log. */
function checkAppendOnly(before: NodeView, after: NodeView): void {
  if (before.role !== 'leader' || after.role !== 'leader' || before.term !== after.term) return;
  const shift = after.beforeIndex - before.beforeIndex;
  for (let at = Math.max(0, shift); at < before.log.length; at++) {
    if (after.log[at - shift] === before.log[at]) continue;
    const text = `${after.id} leads in term ${after.term} and replaces entry ${before.beforeIndex + 1 + at}`;
    throw new Violation(LEADER_APPEND_ONLY, text);
  }
}

function sameLog(a: NodeView, b: NodeView): boolean {
  if (a.beforeIndex !== b.beforeIndex || a.log.length !== b.log.length) return false;
  return a.log.every((entry, at) => entry === b.log[at]);
}

/** Describes how two logs violate log matching. Returns null if they do not. */
function findLogMismatch(a: NodeView, b: NodeView): string | null {
  const first = Math.max(a.beforeIndex, b.beforeIndex) + 1;
  const last = Math.min(a.beforeIndex + a.log.length, b.beforeIndex + b.log.length);
  let sharesLaterEntry = false;
  for (let index = last; index >= first; index--) {
    const x = a.log[index - a.beforeIndex - 1];
    const y = b.log[index - b.beforeIndex - 1];
    const xTerm = a.logTerms[index - a.beforeIndex - 1];
    const yTerm = b.logTerms[index - b.beforeIndex - 1];
    if (x === y) {
      sharesLaterEntry = true;
      continue;
    }
    if (sharesLaterEntry)
      return `${a.id} and ${b.id} have the same entry after ${index}, but different ones at ${index}`;
    if (xTerm === yTerm) return `${a.id} and ${b.id} have different entries ${index} of term ${xTerm}`;
  }
  return null;
}
