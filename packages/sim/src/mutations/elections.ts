/** Planted bugs of elections: votes, terms, log comparisons, and the right to campaign. */
import { bug, type Mutation } from './mutation.ts';

/** The planted bugs of elections that are edits of the core. */
export const ELECTION_MUTATIONS: readonly Mutation[] = [
  bug(
    'vote-twice-in-a-term',
    'a voter looks only at whether it knows a leader, not at its vote',
    { budget: 40, workload: 'idle', profile: 'elections' },
    { find: 'r.vote === 0 && r.leader === 0', replace: 'r.leader === 0' },
  ),
  bug(
    'own-vote-not-kept',
    'a candidate counts its vote for itself and does not write it down',
    { budget: 40, workload: 'idle', profile: 'elections' },
    { find: 'this.vote = this.id;', replace: '' },
  ),
  bug(
    'vote-kept-for-ever',
    'a new term does not free the vote of the old one',
    { budget: 20, workload: 'idle', profile: 'elections' },
    { find: 'this.term = term;\n      this.vote = NONE;', replace: 'this.term = term;' },
  ),
  bug(
    'vote-for-a-shorter-log',
    'of two logs that end in the same term, any counts as up to date',
    { budget: 40, workload: 'writes', profile: 'elections' },
    { find: 'term > lastTerm || (term === lastTerm && index >= this.lastIndex())', replace: 'term >= lastTerm' },
  ),
  bug(
    'vote-for-the-longer-log',
    'logs are compared by their length, not by their last term first',
    { budget: 400, workload: 'writes', profile: 'contested' },
    {
      find: 'term > lastTerm || (term === lastTerm && index >= this.lastIndex())',
      replace: 'index > this.lastIndex() || (index === this.lastIndex() && term >= lastTerm)',
    },
  ),
  bug(
    'votes-of-old-terms-counted',
    'a candidate counts votes that were given to it in an earlier term',
    { budget: 300, workload: 'idle', profile: 'elections' },
    { find: 'm.term !== 0 && m.term < r.term', replace: "m.term !== 0 && m.term < r.term && m.type !== 'MsgVoteResp'" },
  ),
  bug(
    'pre-votes-counted-as-votes',
    'a candidate counts late answers to its pre-vote as votes',
    { budget: 60, workload: 'idle', profile: 'elections' },
    { find: "if (r.role === 'preCandidate') countVote(r, m);", replace: 'countVote(r, m);' },
  ),
  bug(
    'majority-rounded-down',
    'half of the voters, rounded down, count as a majority',
    { budget: 10, workload: 'writes' },
    { find: 'Math.floor(count / 2) + 1', replace: 'Math.max(1, Math.floor(count / 2))' },
  ),
  bug(
    'asks-for-votes-before-its-own',
    'a candidate asks before its term and vote are durable',
    { budget: 60, workload: 'idle', profile: 'elections' },
    { find: "else if (message.type === 'MsgVote') this.#votes.push(message);", replace: '' },
  ),
  bug(
    'vote-before-it-is-durable',
    'a vote leaves before it is written',
    { budget: 200, workload: 'idle', profile: 'elections' },
    {
      find: 'committedTerm === undefined) r.sendAfterAppend(answer);',
      replace: 'committedTerm === undefined) to === r.id ? r.sendAfterAppend(answer) : r.send(answer);',
    },
  ),
];
