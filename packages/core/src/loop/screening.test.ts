import t from 'tap';
import type { Command, Proposal } from '../machine/command.ts';
import { encodeProposal } from '../machine/proposal-codec.ts';
import { sampleSpec } from '../machine/sample.ts';
import type { Message } from '../raft/types.ts';
import { decodePeerMessage, encodePeerMessage } from '../wire/codec.ts';
import type { PeerMessage } from '../wire/peer-message.ts';
import { FACTS, SETTINGS, TestWorld } from './test-world.ts';

const AGENT = 4;
const SOCKET = { principal: 'socket', host: 'h4' };
const GUARD: Command = { type: 'userCreate', name: 'ops' };
const PROMOTE: Command = { type: 'hostSet', name: 'h4', role: 'server' };

/** Three servers, of which the first leads, and an agent. */
function cluster(isGuarded = true): TestWorld {
  const world = new TestWorld();
  world.join(2);
  world.join(3);
  world.join(AGENT, { role: 'agent' });
  if (isGuarded) world.must(GUARD);
  return world;
}

function report(hostId: number): Command {
  return { type: 'hostReport', hostId, addresses: ['/new'], settings: SETTINGS, facts: FACTS };
}

type Sent = Pick<Proposal, 'command' | 'by'> & { requestId?: string };

function proposing(to: number, sent: readonly Sent[], from = AGENT, term = 0): PeerMessage {
  const entries = sent.map((one, at) => ({
    type: 'normal' as const,
    data: encodeProposal({ format: 4, atMs: 1, requestId: `h4.x${to}.${at}`, ...one }),
  }));
  return { type: 'raft', message: { type: 'MsgProp', from, to, term, entries } };
}

/** Delivers a message of the agent. Returns the number of new entries. */
function deliver(world: TestWorld, to: number, message: PeerMessage, peerId = 'peer4'): number {
  const { loop } = world.host(1);
  const before = loop.state.index;
  world.host(to).loop.handle({ type: 'received', from: AGENT, peerId, message });
  world.settle();
  return loop.state.index - before;
}

const undrain: Command = { type: 'hostUndrain', name: 'h4' };
const REFUSED: Record<string, Sent> = {
  'a command of a user': { command: PROMOTE, by: SOCKET },
  'a command of the leader': { command: { type: 'hostReachable', hostId: AGENT, reachable: false } },
  'a report about another host': { command: report(2) },
  'the leave of another host': { command: { type: 'hostLeave', name: 'h2' }, by: SOCKET },
  'a request id of another host': { command: report(AGENT), requestId: 'h41.boot.7' },
  'the name of a user': { command: undrain, by: { ...SOCKET, principal: 'ops' } },
  'the socket of another host': { command: undrain, by: { ...SOCKET, host: 'h1' } },
  'a key': { command: undrain, by: { ...SOCKET, key: 'k' } },
  'another action': { command: undrain, by: { ...SOCKET, action: 'vm.delete' } },
  'no name for the audit log': { command: undrain },
  'a key that it does not have': { command: { type: 'hostRekey', hostId: AGENT, from: 'peer4', to: 'other' } },
  'the flake of a rollout': {
    command: {
      type: 'rolloutReport',
      name: 'r',
      createdIndex: 1,
      hostId: AGENT,
      report: { type: 'locked', flake: 'github:a/b' },
    },
  },
};

t.test('only what concerns an agent gets from it into the log', async (t) => {
  const world = cluster();
  for (const to of [1, 2]) {
    for (const [what, sent] of Object.entries(REFUSED)) {
      const added = [AGENT, 3].map((from) => deliver(world, to, proposing(to, [sent], from)));
      t.same(added, [0, 0], `${what}, through h${to}`);
    }
    const mixed = [...Object.values(REFUSED), { command: report(AGENT) }, { command: undrain, by: SOCKET }];
    t.equal(deliver(world, to, proposing(to, mixed, AGENT, 99)), 2, 'bad entries do not stop good ones');
  }
  const rekey: Command = { type: 'hostRekey', hostId: AGENT, from: 'peer4', to: 'next' };
  deliver(world, 1, proposing(1, [{ command: rekey }]), 'next');
  t.match(world.leader.loop.state.host(AGENT), { peerId: 'next', addresses: ['/new'] });
});

t.test('a follower that lags is no way around the leader', async (t) => {
  const world = cluster(false);
  world.host(2).connected = false;
  world.must(GUARD);
  world.host(2).connected = true;
  for (const from of [AGENT, 2, 3]) t.equal(deliver(world, 2, proposing(2, [{ command: PROMOTE }], from)), 0);
  t.equal(world.host(2).loop.state.table('user').size, 0);
  t.ok(world.leader.events.includes('loop.proposalRefused'));
});

t.test('an agent answers its clients at once, and may leave', async (t) => {
  const world = cluster(false);
  const agent = world.host(AGENT);
  const ask = (command: Command, requestId?: string) => agent.commands.get(world.command(agent, command, requestId));
  t.match(ask(GUARD, 'first'), { result: { ok: true } }, 'until the first user it may do everything');
  t.match(ask(GUARD, 'first'), { result: { ok: true } }, 'a retry gets the same answer');
  t.match(ask(PROMOTE), { result: { error: { code: 'N3X_FORBIDDEN', message: /run this on a server/ } } });
  const asked = { id: 999, requestId: 'x'.repeat(64), principal: 'socket', deadlineMs: 1e9 };
  agent.loop.handle({ type: 'command', ...asked, command: { type: 'hostLeave', name: 'h4' } });
  world.run(1_000);
  t.equal(world.leader.loop.state.host(AGENT), undefined);
});

t.test('an agent cannot act as leader or candidate', async (t) => {
  const world = cluster();
  for (const to of [1, 2]) {
    const { loop, peers } = world.host(to);
    const before = loop.status;
    const { commitIndex: index, term, confState } = before;
    const base = { from: AGENT, to, term: term + 1 };
    const snapshot = { index: index + 9, term, confState };
    const raft: Message[] = [
      { ...base, type: 'MsgApp', index, logTerm: term, commit: index, entries: [] },
      { ...base, type: 'MsgHeartbeat', commit: 0, context: '' },
      { ...base, type: 'MsgSnap', snapshot },
      { ...base, type: 'MsgVote', index, logTerm: term, transfer: true },
      { ...base, type: 'MsgVoteResp', reject: true },
      { ...base, type: 'MsgTimeoutNow' },
      { ...base, type: 'MsgForgetLeader' },
      { ...base, type: 'MsgReadIndex', context: '4.a' },
      { ...base, type: 'MsgReadIndexResp', index, context: '' },
      { ...base, type: 'MsgTransferLeader', from: 3, term },
    ];
    const members: PeerMessage = {
      type: 'members',
      index: index + 9,
      members: [{ id: 9, peerId: 'x', addresses: [] }],
      leaders: [AGENT],
    };
    t.same(decodePeerMessage(encodePeerMessage(members)), members);
    deliver(world, to, members);
    t.same(world.host(to).peers, peers);
    for (const message of raft) {
      deliver(world, to, { type: 'raft', message });
      t.same(loop.status, before, message.type);
    }
  }
  const snapshot = { index: 99, term: 9, confState: world.leader.loop.status.confState };
  for (const message of [
    { type: 'leaseGrant', bootId: 'boot', sequence: 1, index: 1, durationMs: 1e9, renewMs: 1e9 },
    { type: 'snapshotChunk', term: 9, snapshot, offset: 0, last: true, records: [], checksum: 0 },
  ] as const) {
    world.run(10_000);
    world.host(3).events.length = 0;
    deliver(world, 3, message);
    t.same(world.host(3).events, ['loop.messageRefused'], message.type);
  }
});

t.test('an agent that is ahead in terms causes one election, and no series of them', async (t) => {
  const world = new TestWorld();
  world.join(2, { role: 'agent' });
  world.must(GUARD);
  const terms = [1, 2].map(() => {
    world.send(2, 1, { type: 'raft', message: { type: 'MsgHeartbeatResp', from: 2, to: 1, term: 1e9, context: '' } });
    world.run(5_000);
    return world.leader.loop.status.term;
  });
  t.ok(terms.every((term) => term === terms[0] && term > 1_000 && term < 2_000));
});

t.test('a leader becomes an agent, and an agent the leader, while a host is away', async (t) => {
  const world = cluster();
  world.join(5, { role: 'agent' });
  const away = world.host(5);
  away.connected = false;
  world.must(PROMOTE);
  for (const name of ['h1', 'h2', 'h3']) {
    world.must({ type: 'hostSet', name, role: 'agent' }, world.host(AGENT));
    world.run(5_000);
  }
  t.equal(world.leader.id, AGENT);
  away.connected = true;
  world.run(5_000);
  t.match(away.loop.status, { leaderId: AGENT, appliedIndex: world.leader.loop.state.index });
});

t.test('a compromised host is out, whatever its place', async (t) => {
  for (const [size, bad, asked] of [
    [3, 1, 2],
    [3, 3, 2],
    [2, 1, 2],
    [2, 2, 1],
  ] as const) {
    const world = new TestWorld();
    for (let id = 2; id <= size; id++) world.join(id);
    const good = world.host(asked);
    // It has introduced itself for the future.
    world.send(bad, asked, {
      type: 'members',
      index: 1e6,
      members: [{ id: bad, peerId: `peer${bad}`, addresses: [] }],
    });
    world.must({ type: 'hostRemove', name: `h${bad}`, force: false, compromised: true }, good);
    if (size === 3) t.notOk(good.peers.has(bad), 'with the answer');
    world.run(8_000);
    world.must(GUARD, good);
    t.same([good.loop.state.host(bad), good.peers.has(bad)], [undefined, false], `h${bad} of ${size}`);
  }
});

t.test('a removed host is cut off while its record still waits for its lease', async (t) => {
  const world = cluster(false);
  const spec = sampleSpec({ failover: 'restart', placement: { requireLabels: {}, host: 'h3' } });
  world.must({ type: 'vmCreate', name: 'web', uid: 'u', spec, power: 'running' });
  world.run(1_000);
  world.must({ type: 'hostRemove', name: 'h3', force: true });
  world.run(500);
  t.equal(world.leader.loop.state.host(3)?.membership, 'leaving');
  t.same(
    [1, 2, AGENT].filter((id) => world.host(id).peers.has(3)),
    [],
  );
});

t.test('a candidate counts a voter that was introduced as an agent, unless its own log is too short', async (t) => {
  for (const [ahead, role] of [
    [1, 'candidate'],
    [2, 'preCandidate'],
  ] as const) {
    const world = cluster();
    const { loop } = world.host(2);
    const { term, appliedIndex: index } = loop.status;
    const hear = (from: number, message: PeerMessage) => loop.handle({ type: 'received', from, message });
    world.host(2).connected = false;
    const entries = [{ type: 'normal', term, index: index + 1, data: new Uint8Array() } as const];
    hear(1, {
      type: 'raft',
      message: { type: 'MsgApp', from: 1, to: 2, term, index, logTerm: term, entries, commit: index },
    });
    hear(1, { type: 'members', index: index + ahead, members: [], leaders: [2] });
    world.run(1_100);
    hear(3, { type: 'raft', message: { type: 'MsgPreVoteResp', from: 3, to: 2, term: term + 1, reject: false } });
    t.equal(loop.status.role, role);
    for (const high of [1e6, 2e6])
      hear(3, { type: 'raft', message: { type: 'MsgVoteResp', from: 3, to: 2, term: high, reject: true } });
    t.ok(loop.status.term < 2_000, 'it cannot use up the terms');
  }
});
