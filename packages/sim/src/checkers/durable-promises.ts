/**
 * Checks that a message leaves only after the facts that it promises are durable, on which Raft's safety rests
 * (sections 3.8 and 10.2.1 of Ongaro's thesis). After a restart, a host must still have the term of its messages, its
 * vote, and the entries that it reported, unless it has replaced them since.
 */
import type { StoredState } from '@n3x/core/ports/storage';
import type { LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { LogView } from './log-views.ts';

export const DURABLE_PROMISES = rule('S1 durable-promises', {
  summary: 'after a restart, a host still has the term, vote and entries that it reported to others',
  promise:
    'A host reports only what its disk would still have after a power cut: its term, its vote and the entries that it acknowledges.',
  broken:
    'A host reported something that it no longer knows. Either the message left before its write was durable, or the write was lost or not read back. Look at the last write before the message, and at the restart after it.',
  shows: ['votes', 'entries', 'writes'],
});

/**
 * Messages whose sender must remember its term: votes, requests for votes, acknowledgements, and messages from a
 * leader.
 */
const PROMISING_TYPES: ReadonlySet<string> = new Set([
  'MsgVote',
  'MsgVoteResp',
  'MsgApp',
  'MsgAppResp',
  'MsgHeartbeat',
]);

/** Facts that a host has promised to keep. */
interface Promised {
  /** Term of its last message. */
  term: Term;
  /** Its last vote. */
  vote: { readonly term: Term; readonly candidate: NodeId };
  /** The last entry that it reported. */
  entry: { readonly index: LogIndex; readonly term: Term };
  /**
   * The index from which the host last replaced entries, and the term in which it did. With a slow disk, an
   * acknowledgement of the old entries can leave after that.
   */
  cut?: { readonly from: LogIndex; readonly term: Term };
}

/** Remembers promises and checks them when a host restarts. */
export class DurablePromiseChecker {
  readonly #promised = new Map<NodeId, Promised>();

  /** A message leaves `host`, whose log is `log`. */
  sending(host: ObservedHost, peerMessage: PeerMessage, log: LogView): void {
    if (peerMessage.type !== 'raft') return;
    const { message } = peerMessage;
    if (!PROMISING_TYPES.has(message.type) || ('reject' in message && message.reject)) return;
    const promised = this.#promisesOf(host);
    promised.term = Math.max(promised.term, message.term);
    if (message.type === 'MsgVoteResp' && !message.reject)
      promised.vote = { term: message.term, candidate: message.to };
    if (message.type !== 'MsgAppResp' || message.reject || message.index < promised.entry.index) return;
    const { cut } = promised;
    // A late acknowledgement of entries that the host has replaced since then promises nothing.
    if (cut !== undefined && message.term < cut.term && message.index >= cut.from) return;
    const term = log.term(message.index);
    if (term !== undefined) promised.entry = { index: message.index, term };
  }

  /** `host` replaces its log from an entry on, which cancels its promises about that part. */
  replacing(host: ObservedHost, from: LogIndex, log: LogView): void {
    const promised = this.#promisesOf(host);
    if (from <= log.lastIndex) promised.cut = { from, term: host.loop?.status.term ?? 0 };
    if (promised.entry.index < from) return;
    promised.entry = { index: from - 1, term: log.term(from - 1) ?? 0 };
  }

  /** `host` restarts with `stored`. */
  started(host: ObservedHost, { hardState, compacted, entries }: StoredState): void {
    const promised = this.#promised.get(host.id);
    if (promised === undefined) return;
    const { term, vote, entry } = promised;
    if (hardState.term < term) {
      throw new Violation(
        DURABLE_PROMISES,
        `${host.name} sent messages in term ${term}, but restarts in term ${hardState.term}`,
      );
    }
    if (hardState.term === vote.term && hardState.vote !== vote.candidate) {
      const text = `${host.name} voted for ${vote.candidate} in term ${vote.term}, but restarts with a vote for ${hardState.vote}`;
      throw new Violation(DURABLE_PROMISES, text);
    }
    if (entry.index <= compacted.index) return;
    const storedTerm = entries[entry.index - compacted.index - 1]?.term;
    if (storedTerm === entry.term) return;
    const text = `${host.name} reported entry ${entry.index} of term ${entry.term}, but restarts ${storedTerm === undefined ? 'without it' : `with one of term ${storedTerm}`}`;
    throw new Violation(DURABLE_PROMISES, text);
  }

  #promisesOf(host: ObservedHost): Promised {
    let promised = this.#promised.get(host.id);
    if (promised === undefined) {
      promised = { term: 0, vote: { term: 0, candidate: 0 }, entry: { index: 0, term: 0 } };
      this.#promised.set(host.id, promised);
    }
    return promised;
  }
}
