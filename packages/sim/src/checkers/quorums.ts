/**
 * Checks that a leader has the votes of a majority (section 5.2 of the Raft paper), and that an entry which a leader
 * considers committed is on the disks of a majority (section 5.3). Both are checked when a host makes the decision. So
 * a wrong count shows immediately, and not only when data is lost.
 */
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import type { ConfState, LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { LogView } from './log-views.ts';

export const ELECTION_QUORUM = rule('S1 election-quorum', {
  summary: 'a leader has the votes of a majority',
  promise:
    'A host becomes leader after a majority of the voters has voted for it. In a joint configuration it needs a majority of each half.',
  broken:
    'A host became leader with fewer votes. Look at the granted MsgVoteResp that it received in its term, and at the configuration that it counted them by.',
  shows: ['votes', 'writes'],
});

export const COMMIT_QUORUM = rule('S1 commit-quorum', {
  summary: 'an entry that a leader considers committed is on the disks of a majority',
  promise:
    'A leader considers an entry from its current term committed once it is on the disks of a majority of the voters.',
  broken:
    'It considered an entry committed that fewer voters have. Perhaps it counted an invalid answer, committed an entry of an older term by its copies, or used the wrong configuration. Look at the MsgAppResp before.',
  shows: ['entries', 'writes'],
});

/** The state of a host at the last check. */
interface LastSeen {
  /** The term in which it leads, or 0. */
  readonly leads: Term;
  readonly commit: LogIndex;
  readonly confState: ConfState;
}

/** Counts votes and copies independently of the Raft implementation. */
export class QuorumChecker {
  readonly #hosts = new Map<NodeId, ObservedHost>();
  /** Voters that have granted their vote, by candidate and term. */
  readonly #votes = new Map<string, Set<NodeId>>();
  readonly #lastSeen = new Map<NodeId, LastSeen>();

  /** The daemon of `host` restarts. */
  started(host: ObservedHost): void {
    this.#hosts.set(host.id, host);
    this.#lastSeen.delete(host.id);
  }

  /** Records the vote that a message of `host` grants. */
  sending(host: ObservedHost, peerMessage: PeerMessage): void {
    if (peerMessage.type !== 'raft') return;
    const { message } = peerMessage;
    if (message.type !== 'MsgVoteResp' || message.reject) return;
    const key = `${message.to}/${message.term}`;
    const voters = this.#votes.get(key) ?? new Set();
    this.#votes.set(key, voters.add(host.id));
  }

  /**
   * Checks a host that has just won an election, or has advanced its commit index as leader. `knownCommitted` is the
   * highest index that was known to be committed before.
   */
  settled(host: ObservedHost, status: LoopStatus, log: LogView, knownCommitted: LogIndex): void {
    const { role, term, commitIndex, confState } = status;
    const before = this.#lastSeen.get(host.id);
    const leads = role === 'leader' ? term : 0;
    this.#lastSeen.set(host.id, { leads, commit: commitIndex, confState });
    if (leads === 0) return;
    // A configuration change may have taken effect since, so either configuration may have counted.
    const configurations = before === undefined ? [confState] : [confState, before.confState];
    if (before?.leads !== term) this.#checkElection(host, term, configurations);
    const index = Math.min(commitIndex, log.lastIndex);
    if (index <= Math.max(knownCommitted, before?.commit ?? log.baseIndex)) return;
    // An entry of an earlier term is committed only by a later entry of the leader's own term (section 5.4.2).
    if (log.term(index) !== term) {
      const text = `${host.name} leads in term ${term} and commits entry ${index} of term ${log.term(index)} without an entry of its own term`;
      throw new Violation(COMMIT_QUORUM, text);
    }
    this.#checkCommit(host, index, term, configurations);
  }

  #checkElection(host: ObservedHost, term: Term, configurations: readonly ConfState[]): void {
    const granted = this.#votes.get(`${host.id}/${term}`);
    const hasVoted = (id: NodeId): boolean => id === host.id || granted?.has(id) === true;
    if (configurations.some((conf) => hasMajorities(conf, hasVoted))) return;
    const text = `${host.name} leads in term ${term} with the votes of ${[host.id, ...(granted ?? [])].join(' ')} in ${describe(configurations)}`;
    throw new Violation(ELECTION_QUORUM, text);
  }

  #checkCommit(host: ObservedHost, index: LogIndex, term: Term, configurations: readonly ConfState[]): void {
    const hasEntry = (id: NodeId): boolean => this.#hosts.get(id)?.disk.keeps(index, term) === true;
    if (configurations.some((conf) => hasMajorities(conf, hasEntry))) return;
    const holders = [...this.#hosts.keys()].filter(hasEntry);
    const text = `${host.name} considers entry ${index} of term ${term} committed, but only the disks of ${holders.join(' ')} have it in ${describe(configurations)}`;
    throw new Violation(COMMIT_QUORUM, text);
  }
}

/**
 * Whether `counts` holds for a majority of the voters. During a change of voters (a joint configuration), it must also
 * hold for a majority of the outgoing ones.
 */
function hasMajorities({ voters, votersOutgoing }: ConfState, counts: (id: NodeId) => boolean): boolean {
  return [voters, votersOutgoing].every((half) => half.length === 0 || half.filter(counts).length * 2 > half.length);
}

function describe(configurations: readonly ConfState[]): string {
  const texts = configurations.map(({ voters, votersOutgoing }) =>
    votersOutgoing.length === 0 ? `(${voters.join(' ')})` : `(${voters.join(' ')})(${votersOutgoing.join(' ')})`,
  );
  return [...new Set(texts)].join(' or ');
}
