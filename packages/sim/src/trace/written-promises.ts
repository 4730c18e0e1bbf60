/**
 * Detects whether a disk write changes a host's term or vote, which are the host's promises in Raft. Most writes do
 * not, because every new commit index stores the same term and vote again.
 */
import type { TraceEvent } from './event.ts';

/** Tracks the writes of all hosts. */
export class TermAndVoteTracker {
  readonly #last = new Map<string, { readonly term: number; readonly vote: number }>();

  /**
   * Returns the term and vote of a write if either has changed since the host's last write. Otherwise returns zeros.
   */
  changedTermAndVote({ host, term, vote }: Extract<TraceEvent, { type: 'write' }>): {
    readonly term: number;
    readonly vote: number;
  } {
    if (term === 0) return { term: 0, vote: 0 };
    const last = this.#last.get(host);
    this.#last.set(host, { term, vote });
    return last?.term === term && last.vote === vote ? { term: 0, vote: 0 } : { term, vote };
  }
}
