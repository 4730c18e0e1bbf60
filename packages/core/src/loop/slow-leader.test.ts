import t from 'tap';
import { SeededRandom } from '../base/random.ts';
import type { SlowLeaderMessage } from '../wire/peer-message.ts';
import { DEFAULT_LOOP_OPTIONS } from './options.ts';
import { SlowLeader, type SlowLeaderView } from './slow-leader.ts';

const voters = [1, 2, 3, 4, 5];
const VIEW = { leader: 1, term: 7, confState: { voters, votersOutgoing: [] }, isLate: true };

function voter(reads: 'quorum' | 'lease' = 'quorum') {
  const sent: number[] = [];
  const slow = new SlowLeader({ ...DEFAULT_LOOP_OPTIONS, hostId: 2, reads }, new SeededRandom(1), (to) =>
    sent.push(to),
  );
  return {
    sent,
    tick: (nowMs: number, view: Partial<SlowLeaderView> = {}) => slow.tick({ ...VIEW, nowMs, ...view }),
    hear: (from: number, message: Partial<SlowLeaderMessage> = {}) =>
      slow.received(from, { type: 'slowLeader', term: 7, round: 1, isAnswer: true, ...message }),
  };
}

t.test('a voter campaigns once, when a majority has agreed in this round', async (t) => {
  const { sent, tick, hear } = voter();
  tick(0);
  t.same(sent, [3, 4, 5]);
  for (const from of [3, 3, 6]) hear(from);
  for (const stale of [{ round: 0 }, { term: 6 }]) hear(4, stale);
  t.notOk(tick(50));
  hear(4);
  t.same([tick(100), tick(150)], [true, false]);
});

t.test('of two voters that ask together, the one with the lower id campaigns', async (t) => {
  for (const other of [1, 3]) {
    const { tick, hear } = voter();
    tick(0, { leader: 5 });
    hear(other, { isAnswer: false });
    for (const from of [1, 3, 4]) hear(from);
    t.equal(tick(50, { leader: 5 }), other === 3);
  }
});

t.test('the next leader has a minute, and the one after it two', async (t) => {
  const { sent, tick } = voter();
  tick(0);
  for (const nowMs of [1_000, 60_999]) tick(nowMs, { term: 8, leader: 3 });
  t.equal(sent.length, 3);
  tick(61_000, { term: 8, leader: 3 });
  t.same(sent.slice(3), [1, 4, 5]);
  for (const nowMs of [62_000, 181_999]) tick(nowMs, { term: 9 });
  t.equal(sent.length, 6);
  tick(182_000, { term: 9 });
  t.equal(sent.length, 9);
});

t.test('a host neither asks nor agrees with timely grants, reads by lease, no vote or changing voters', async (t) => {
  for (const [reads, view] of [
    ['quorum', { isLate: false }],
    ['lease', {}],
    ['quorum', { confState: { voters: [1, 3, 4], votersOutgoing: [] } }],
    ['quorum', { confState: { voters, votersOutgoing: [1, 2, 3] } }],
  ] as const) {
    const { sent, tick, hear } = voter(reads);
    tick(0, view);
    hear(3, { isAnswer: false });
    t.same(sent, []);
  }
});
