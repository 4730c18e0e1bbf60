import t from 'tap';
import { NONE } from '../../base/none.ts';
import { SeededRandom } from '../../base/random.ts';
import type { Message } from '../../raft/types.ts';
import type { SubscribeMessage } from '../../wire/peer-message.ts';
import { RelayClient } from './client.ts';

const LEADER = 1;

/** An agent that has reached no server for 10 s, and then gets an answer from `first`. */
function returning(hostCount: number, first: number, term = 1) {
  const told: [leader: number, term: number][] = [];
  const step = (heartbeat: Message) => told.push([heartbeat.from, heartbeat.term]);
  let nowMs = 0;
  let beat = 0;
  const connected = new Set<number>();
  const nothing = () => undefined;
  const parts = {
    hostId: 9,
    directHosts: 16,
    random: new SeededRandom(1),
    journal: { log: nothing },
    consensus: { applied: { index: 1, term: 1 }, node: { term, step } },
    runsAlone: nothing,
    renewLease: nothing,
    leaderChanged: nothing,
    state: () => ({ hostCount, host: nothing }),
    transport: {
      send: (_to: number, message: SubscribeMessage) => {
        beat = Math.max(beat, message.beat);
      },
    },
  };
  const client = new RelayClient(parts as never, connected, LEADER, 0);
  const run = (ms: number, answers: boolean): void => {
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 100) {
      client.tick(nowMs);
      client.run();
      if (answers) client.confirmed(first, { type: 'confirm', beat, read: '', index: 1, leader: LEADER });
    }
  };
  client.setRelays([1, 2, 3]);
  run(10_000, false);
  connected.add(first);
  client.stream(first, true);
  run(100, true);
  return { client, run, told, connected, applied: parts.consensus.applied, beat: () => beat };
}

t.test('in a fleet, an agent that is back leaves the servers to the others before it dials a spare', async (t) => {
  const { client, run } = returning(1_000, 2);
  run(29_000, true);
  t.same(client.choice.linked, [2]);
  run(31_000, true);
  t.equal(client.choice.linked.length, 2);
  t.equal(returning(1_000, LEADER).client.choice.linked.length, 2, 'the leader alone is not enough');
  t.equal(returning(30, 2).client.choice.linked.length, 3, 'a small cluster has no crowd');
});

t.test('an agent without a leader has one to ask for its lease until that has ended', async (t) => {
  const { client, run } = returning(1_000, 2);
  run(6_000, false);
  t.same([client.leader, client.lastLeader], [NONE, LEADER]);
  run(3_000, false);
  t.equal(client.lastLeader, NONE);
});

t.test('a dial gets five seconds before a review takes it for a failure', async (t) => {
  const { client, run } = returning(70, 2);
  for (let left = 100; left > 0 && client.choice.linked.length === 1; left--) run(100, true);
  const { linked } = client.choice;
  run(5_000, true);
  t.equal(client.choice.linked, linked);
  run(4_000, true);
  t.not(client.choice.linked, linked);
});

t.test('only an agent that stays ahead in terms dials the leader and lets Raft answer its term', async (t) => {
  for (const term of [1, 2]) {
    const { client, run, told } = returning(1_000, 2, term);
    t.same(told, []);
    run(2_900, true);
    t.same([told, client.choice.linked.includes(LEADER)], term === 1 ? [[], false] : [[[LEADER, 1]], true]);
  }
});

t.test('in a cluster that may soon have no relays, an agent keeps a link to the leader', async (t) => {
  for (const hosts of [20, 21]) {
    const { client, run } = returning(hosts, 2);
    run(20_000, true);
    t.equal(client.choice.linked.length, hosts === 20 ? 3 : 2);
  }
});

t.test('an agent keeps its relay until a snapshot is stored, however late the confirmations are', async (t) => {
  const { client, run, connected, applied, beat } = returning(20, 2);
  for (const id of [1, 3]) connected.add(id);
  run(40_000, true);
  client.choice.answered(3);
  client.choice.relay = 2;
  run(100, true);
  for (const offset of [0, 1, 2]) {
    t.ok(client.takesPiece(2, { offset, last: offset === 2, snapshot: { index: 9 } } as never));
    const first = beat() + 1;
    run(12_000, false);
    for (const late of [first, first + 1])
      client.confirmed(2, { type: 'confirm', beat: late, read: '', index: 9, leader: LEADER });
    t.equal(client.choice.relay, 2);
  }
  applied.index = 9;
  client.confirmed(2, { type: 'confirm', beat: beat() - 2, read: '', index: 9, leader: LEADER });
  t.equal(client.choice.relay, 3);
});

t.test('so it does for the first piece after a snapshot of one piece', async (t) => {
  const { client, run, connected, applied } = returning(20, 2);
  for (const id of [1, 3]) connected.add(id);
  run(40_000, true);
  const { relay } = client.choice;
  client.takesPiece(relay, { offset: 0, snapshot: { index: 9 } } as never);
  applied.index = 9;
  client.takesPiece(relay, { offset: 0, snapshot: { index: 90 } } as never);
  for (let second = 0; second < 5; second++) {
    run(1_000, false);
    t.equal(client.choice.relay, relay);
  }
});

t.test('an agent that has paused reads its input before it leaves its relay', async (t) => {
  for (const wasAnswered of [true, false]) {
    const { client, connected, beat } = returning(20, 2);
    connected.add(3);
    for (const nowMs of [11_400, 11_500]) client.tick(nowMs);
    client.run();
    const { relay } = client.choice;
    client.tick(12_700);
    if (wasAnswered) client.confirmed(relay, { type: 'confirm', beat: beat(), read: '', index: 1, leader: LEADER });
    client.tick(wasAnswered ? 12_750 : 13_900);
    t.equal(client.choice.relay === relay, wasAnswered);
  }
});

t.test('in a crowd, an agent without answers sends no more heartbeats than one with answers', async (t) => {
  const beats = (hosts: number, answers: boolean): number => {
    const { run, beat } = returning(hosts, 2);
    const first = beat();
    run(14_000, answers);
    return beat() - first;
  };
  t.same([beats(1_000, true), beats(1_000, false)], [10, 10]);
  t.ok(beats(30, false) > 10, 'few agents ask again sooner');
});

t.test('an agent counts as caught up until a relay confirms entries that it lacks', async (t) => {
  const { client, run, applied, beat } = returning(1_000, 2);
  run(1_500, false);
  const { caughtUpMs } = client;
  client.confirmed(2, { type: 'confirm', beat: beat(), read: '', index: 5, leader: LEADER });
  run(3_000, false);
  t.equal(client.caughtUpMs, caughtUpMs);
  applied.index = 5;
  run(100, false);
  t.equal(client.caughtUpMs, caughtUpMs + 3_100);
});
