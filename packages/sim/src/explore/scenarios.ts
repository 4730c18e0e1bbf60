/** Lists the scenarios that the Raft explorer can search. Each is as small as its topic allows. */
import type { Budgets, Scenario } from './scenario.ts';

const NONE: Budgets = {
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
const PLAIN = { preVote: false, checkQuorum: false } as const;

const THREE: Pick<Scenario, 'nodes' | 'voters' | 'changes' | 'inFlight' | 'opening' | 'raft'> = {
  nodes: 3,
  voters: [1, 2, 3],
  changes: [],
  inFlight: 12,
  opening: ['elect 1'],
  raft: PLAIN,
};

const ALL: readonly Scenario[] = [
  {
    ...THREE,
    name: 'elections',
    summary: 'no leader; three timeouts, a crash, a duplicate message, delayed writes',
    budgets: { ...NONE, elections: 3, duplicates: 1, crashes: 1 },
    atomicWrites: false,
    opening: [],
  },
  {
    ...THREE,
    name: 'replication',
    summary: 'a leader with two proposals, another election, a crash, a duplicate message and a noticed loss',
    budgets: { ...NONE, elections: 1, proposals: 2, duplicates: 1, drops: 1, crashes: 1 },
    atomicWrites: false,
  },
  {
    ...THREE,
    name: 'old-terms',
    summary: 'commitment of entries from earlier terms (Raft figure 8): one entry per message, three elections',
    budgets: { ...NONE, elections: 3, proposals: 1 },
    raft: { ...PLAIN, maxSizePerMsg: 0 },
    atomicWrites: true,
    inFlight: 10,
  },
  {
    ...THREE,
    name: 'pre-vote',
    summary: 'elections as in production, with pre-votes and leases, a crash and heartbeats',
    budgets: { ...NONE, elections: 3, beats: 2, crashes: 1 },
    raft: {},
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'joint-enter',
    summary: 'one voter replaces another through a joint configuration, with another election',
    nodes: 4,
    changes: ['v4 r1 explicit', 'v4 r1', ''],
    budgets: { ...NONE, elections: 1, changes: 2 },
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'joint-leave',
    summary: 'leaving a joint configuration in which one voter replaces another, with two more elections',
    nodes: 4,
    changes: ['', 'v4 r1 explicit'],
    opening: ['elect 1', 'change 1 v4 r1 explicit'],
    budgets: { ...NONE, elections: 2, changes: 1 },
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'membership',
    summary: 'voters are added and removed one at a time, with two elections',
    nodes: 4,
    changes: ['v4', 'r3'],
    budgets: { ...NONE, elections: 2, changes: 2 },
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'snapshots',
    summary: 'log compaction while a follower lacks entries, with a crash and an election',
    budgets: { ...NONE, elections: 1, proposals: 1, beats: 1, drops: 1, crashes: 1, compactions: 1 },
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'reads',
    summary: 'a linearizable read at any node, with a proposal and an election',
    budgets: { ...NONE, elections: 1, proposals: 1, reads: 1 },
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'transfer',
    summary: 'a leadership transfer while other nodes campaign',
    budgets: { ...NONE, elections: 1, proposals: 1, transfers: 1 },
    atomicWrites: true,
  },
  {
    ...THREE,
    name: 'appends',
    summary: 'entries replaced before their writes finish, one entry per message, two elections',
    budgets: { ...NONE, elections: 2, proposals: 1 },
    raft: { ...PLAIN, maxSizePerMsg: 0 },
    atomicWrites: false,
    inFlight: 8,
  },
];

/** All scenarios by name. */
export const SCENARIOS: Readonly<Record<string, Scenario>> = Object.fromEntries(ALL.map((each) => [each.name, each]));
