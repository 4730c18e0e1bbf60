/** Lists the scenarios that the Raft explorer can search. Each is as small as its topic allows. */
import type { Budgets, Scenario } from './scenario.ts';

const NO_BUDGETS: Budgets = {
  elections: 0,
  proposals: 0,
  beats: 0,
  duplicates: 0,
  drops: 0,
  crashes: 0,
  changes: 0,
  reads: 0,
  compactions: 0,
  transfers: 0,
};

/** Elections without pre-vote and check-quorum. They need fewer messages than in production, and more can go wrong. */
const PLAIN_ELECTIONS = { preVote: false, checkQuorum: false } as const;

const THREE_VOTERS: Pick<Scenario, 'nodes' | 'voters' | 'changes' | 'inFlight' | 'opening' | 'raft'> = {
  nodes: 3,
  voters: [1, 2, 3],
  changes: [],
  inFlight: 12,
  opening: ['elect 1'],
  raft: PLAIN_ELECTIONS,
};

const ALL: readonly Scenario[] = [
  {
    ...THREE_VOTERS,
    name: 'elections',
    summary: 'no leader; three timeouts, a crash, a duplicate message, delayed writes',
    budgets: { ...NO_BUDGETS, elections: 3, duplicates: 1, crashes: 1 },
    atomicWrites: false,
    opening: [],
  },
  {
    ...THREE_VOTERS,
    name: 'replication',
    summary: 'a leader with two proposals, another election, a crash, a duplicate message and a noticed loss',
    budgets: { ...NO_BUDGETS, elections: 1, proposals: 2, duplicates: 1, drops: 1, crashes: 1 },
    atomicWrites: false,
  },
  {
    ...THREE_VOTERS,
    name: 'old-terms',
    summary: 'commitment of entries from earlier terms (Raft figure 8): one entry per message, three elections',
    budgets: { ...NO_BUDGETS, elections: 3, proposals: 1 },
    raft: { ...PLAIN_ELECTIONS, maxSizePerMsg: 0 },
    atomicWrites: true,
    inFlight: 10,
  },
  {
    ...THREE_VOTERS,
    name: 'pre-vote',
    summary: 'elections as in production, with pre-votes and leases, a crash and heartbeats',
    budgets: { ...NO_BUDGETS, elections: 3, beats: 2, crashes: 1 },
    raft: {},
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'joint-enter',
    summary: 'one voter replaces another through a joint configuration, with another election',
    nodes: 4,
    changes: ['v4 r1 explicit', 'v4 r1', ''],
    budgets: { ...NO_BUDGETS, elections: 1, changes: 2 },
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'joint-leave',
    summary: 'leaving a joint configuration in which one voter replaces another, with two more elections',
    nodes: 4,
    changes: ['', 'v4 r1 explicit'],
    opening: ['elect 1', 'change 1 v4 r1 explicit'],
    budgets: { ...NO_BUDGETS, elections: 2, changes: 1 },
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'membership',
    summary: 'voters are added and removed one at a time, with two elections',
    nodes: 4,
    changes: ['v4', 'r3'],
    budgets: { ...NO_BUDGETS, elections: 2, changes: 2 },
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'snapshots',
    summary: 'log compaction while a follower lacks entries, with a crash and an election',
    budgets: { ...NO_BUDGETS, elections: 1, proposals: 1, beats: 1, drops: 1, crashes: 1, compactions: 1 },
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'reads',
    summary: 'a linearizable read at any node, with a proposal and an election',
    budgets: { ...NO_BUDGETS, elections: 1, proposals: 1, reads: 1 },
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'transfer',
    summary: 'a leadership transfer while other nodes campaign',
    budgets: { ...NO_BUDGETS, elections: 1, proposals: 1, transfers: 1 },
    atomicWrites: true,
  },
  {
    ...THREE_VOTERS,
    name: 'appends',
    summary: 'entries replaced before their writes finish, one entry per message, two elections',
    budgets: { ...NO_BUDGETS, elections: 2, proposals: 1 },
    raft: { ...PLAIN_ELECTIONS, maxSizePerMsg: 0 },
    atomicWrites: false,
    inFlight: 8,
  },
];

/** All scenarios by name. */
export const SCENARIOS: Readonly<Record<string, Scenario>> = Object.fromEntries(ALL.map((each) => [each.name, each]));
