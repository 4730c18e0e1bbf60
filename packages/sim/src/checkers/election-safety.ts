/**
 * Checks Raft's election safety (figure 3 of its paper): each term has at most one leader. Also checks its foundation:
 * a host votes for at most one candidate per term, even across restarts.
 */
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import type { NodeId, Term } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const ELECTION_SAFETY = rule('S1 election-safety', {
  summary: 'one leader per term, one vote per host and term',
  promise:
    'A leader needs votes from a majority, and each host votes once per term. Two majorities always share a host, so each term has at most one leader.',
  broken:
    'A host voted twice in the term, forgot its vote in a restart, or a candidate counted votes that it did not have. Look for two granted MsgVoteResp from one host in the same term, and for a restart between them.',
  shows: ['votes', 'writes'],
});

/** Watches leaders and votes. */
export class ElectionSafetyChecker {
  readonly #leaders = new Map<Term, string>();
  /** The candidate that a host has voted for, by `HOST_ID/TERM`. */
  readonly #votes = new Map<string, NodeId>();

  /** Number of leaders seen so far. */
  get elections(): number {
    return this.#leaders.size;
  }

  /** Checks that no other host has led in this term, if `host` is a leader. */
  settled(host: ObservedHost, status: LoopStatus): void {
    if (status.role !== 'leader') return;
    const other = this.#leaders.get(status.term);
    if (other === undefined) this.#leaders.set(status.term, host.name);
    else if (other !== host.name) {
      throw new Violation(ELECTION_SAFETY, `${other} and ${host.name} both lead in term ${status.term}`);
    }
  }

  /** Checks that a host which sends a vote has not voted for another candidate in that term. */
  sending(host: ObservedHost, message: PeerMessage): void {
    if (message.type !== 'raft') return;
    const { message: sent } = message;
    // A request for votes is a vote for its sender. A granted response is a vote for its receiver.
    const candidate =
      sent.type === 'MsgVote' ? host.id : sent.type === 'MsgVoteResp' && !sent.reject ? sent.to : undefined;
    if (candidate === undefined) return;
    const { term } = sent;
    const key = `${host.id}/${term}`;
    const earlierVote = this.#votes.get(key);
    if (earlierVote !== undefined && earlierVote !== candidate) {
      throw new Violation(
        ELECTION_SAFETY,
        `${host.name} votes for both ${earlierVote} and ${candidate} in term ${term}`,
      );
    }
    this.#votes.set(key, candidate);
  }
}
