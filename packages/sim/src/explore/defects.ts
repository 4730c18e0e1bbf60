/** Lists the defects: deliberate Raft bugs that the state explorer must find. */
import { jointIds, jointVote } from '@n3x/core/raft/quorum/joint';
import type { RawNode } from '@n3x/core/raft/raw-node';
import type { LogIndex, NodeId } from '@n3x/core/raft/types';
import type { Defect } from './defect.ts';

/**
 * Returns the highest index that a majority of the voters has acknowledged to this leader, assuming that node `from`
 * has acknowledged `index`.
 */
function majorityMatchIndex(raw: RawNode, from: NodeId, index: LogIndex): LogIndex {
  const { progress, confState } = raw.status();
  const matches = confState.voters.map((id) => Math.max(progress.get(id)?.match ?? 0, id === from ? index : 0));
  return matches.sort((a, b) => b - a)[Math.floor(matches.length / 2)] ?? 0;
}

/** Each defect is a mistake that a Raft implementation has had, or that one wrong line could cause. */
export const DEFECTS: readonly Defect[] = [
  {
    name: 'vote-twice',
    summary: 'a node grants every requested vote',
    scenario: 'elections',
    send: (message) => (message.type === 'MsgVoteResp' && message.reject ? { ...message, reject: false } : message),
  },
  {
    name: 'vote-forgotten',
    summary: 'a restarted node has forgotten whom it voted for',
    scenario: 'elections',
    readHardState: (hardState) => ({ ...hardState, vote: 0 }),
  },
  {
    name: 'term-forgotten',
    summary: 'a restarted node returns to the previous term',
    scenario: 'elections',
    readHardState: ({ term, commit }) => ({ term: Math.max(0, term - 1), vote: 0, commit }),
  },
  {
    name: 'send-before-sync',
    summary: 'answers leave before the data that they promise is on disk',
    scenario: 'replication',
    sendsBeforeSync: true,
  },
  {
    name: 'ask-before-sync',
    summary: 'a candidate requests votes before its term and log are on disk',
    scenario: 'elections',
    asksBeforeSync: true,
  },
  {
    name: 'old-term-by-count',
    summary: "an older term's entry is committed by count alone",
    scenario: 'old-terms',
    receive: (message, raw) => {
      if (message.type !== 'MsgAppResp' || message.reject || raw.softState.role !== 'leader') return [message];
      const index = Math.min(majorityMatchIndex(raw, message.from, message.index), raw.lastIndex);
      const term = raw.termAt(index) ?? 0;
      if (index === 0 || term === 0) return [message];
      // Make the leader commit that index by forging a vote rejection. It is the only message that can tell a node
      // about committed entries without coming from a leader.
      const commitNotice = { from: message.from, to: raw.id, term: raw.term, reject: true, committed: { index, term } };
      return [message, { type: 'MsgVoteResp', ...commitNotice }];
    },
  },
  {
    name: 'old-half-only',
    summary: 'in a joint configuration, the outgoing half alone can elect a leader',
    scenario: 'joint-leave',
    receive: (message, raw) => {
      const { voters, votersOutgoing } = raw.confState;
      if (message.type !== 'MsgVoteResp' || message.reject || votersOutgoing.length === 0) return [message];
      const granted = new Set(raw.image().votes.flatMap((vote) => (vote.granted ? [vote.id] : [])));
      granted.add(message.from);
      const wins = votersOutgoing.filter((id) => granted.has(id)).length * 2 > votersOutgoing.length;
      // Once the outgoing voters have elected the node, forge the missing votes of the incoming ones.
      const others = wins ? voters.filter((id) => !granted.has(id) && id !== raw.id) : [];
      return [message, ...others.map((from) => ({ ...message, from }))];
    },
  },
  {
    name: 'half-is-enough',
    summary: 'a candidate is elected by half of the voters',
    scenario: 'elections',
    receive: (message, raw) => {
      const { voters, votersOutgoing } = raw.confState;
      if (message.type !== 'MsgVoteResp' || message.reject || message.from !== raw.id) return [message];
      const sides = { incoming: new Set(voters), outgoing: new Set(votersOutgoing) };
      if (jointVote(sides, new Map([[raw.id, true]])) === 'won') return [message];
      // When the candidate counts its own vote, forge a second vote.
      const other = [...jointIds(sides)].find((id) => id !== raw.id) ?? raw.id;
      return [message, { ...message, from: other }];
    },
  },
  {
    name: 'old-logs-welcome',
    summary: 'a voter considers every candidate up to date',
    scenario: 'replication',
    receive: (message) => {
      if (message.type !== 'MsgVote') return [message];
      return [{ ...message, index: 1_000, logTerm: message.term }];
    },
  },
  {
    name: 'gaps-acknowledged',
    summary: 'a follower acknowledges entries that do not follow its log',
    scenario: 'old-terms',
    send: (message) =>
      message.type === 'MsgAppResp' && message.reject
        ? { ...message, reject: false, rejectHint: 0, logTerm: 0 }
        : message,
  },
  {
    name: 'commit-ahead',
    summary: 'a follower considers every received entry committed',
    scenario: 'replication',
    receive: (message) =>
      message.type === 'MsgApp' ? [{ ...message, commit: message.index + message.entries.length }] : [message],
  },
  {
    name: 'read-index-of-its-own',
    summary: 'a follower uses its own commit index as the read index',
    scenario: 'reads',
    send: (message, raw) => {
      if (message.type !== 'MsgReadIndex') return message;
      const { context } = message;
      const answer = { from: message.to, to: raw.id, term: raw.term, index: raw.committed, context };
      return { type: 'MsgReadIndexResp', ...answer };
    },
  },
  {
    name: 'tail-lost',
    summary: 'a restarted node has lost its last entry',
    scenario: 'replication',
    restart: (disk) => {
      const last = disk.lastIndex();
      const { commit } = disk.initialState().hardState;
      if (last < disk.firstIndex() || commit >= last) return;
      const [before] = last > disk.firstIndex() ? disk.entries(last - 1, last, 0) : [];
      // Appending replaces everything that follows, so appending the last but one entry again drops the last.
      if (before !== undefined) disk.append([before]);
    },
  },
];
