import t from 'tap';
import type { ConfState, Message } from '../raft/types.ts';
import { QuorumFirst } from './quorum-first.ts';

const CONF: ConfState = { voters: [1, 2, 3], votersOutgoing: [], learners: [4], learnersNext: [], autoLeave: false };

function setUp(conf = CONF) {
  const sent: Message[] = [];
  const first = new QuorumFirst((message) => sent.push(message));
  first.restart(conf);
  /** The receivers since the last look, each with its indexes or its round. */
  const look = () =>
    sent
      .splice(0)
      .map((m) => `${m.to}:${m.type === 'MsgApp' ? m.entries.map(({ index }) => index) : Reflect.get(m, 'context')}`)
      .join(' ');
  const append = (index: number, bytes = 1) => {
    const entries = [{ type: 'normal', term: 1, index, data: new Uint8Array(bytes) }] as const;
    for (const to of [2, 3, 4])
      first.pass({ type: 'MsgApp', from: 1, to, term: 1, index: index - 1, logTerm: 1, commit: 0, entries });
    return look();
  };
  const beat = (context: string) => {
    for (const to of [2, 3]) first.pass({ type: 'MsgHeartbeat', from: 1, to, term: 1, commit: 0, context });
    return look();
  };
  const answer = (from: number, fields: object) => first.received(from, { from, to: 1, term: 1, ...fields } as Message);
  append(1);
  for (const from of [4, 3, 2]) answer(from, { type: 'MsgAppResp', index: 1, reject: false });
  return { first, look, append, beat, answer };
}

t.test('the fastest voter gets each entry, and the others get all of them with the next tick', async (t) => {
  const { first, look, append } = setUp();
  t.same([append(2), append(3)], ['3:2', '3:3']);
  first.restart(CONF);
  t.equal(look(), '2:2,3 4:2,3');
  t.equal(append(4), '2:4 3:4 4:4', 'and race again');
});

t.test('a larger group needs more followers, and one that changes needs all', async (t) => {
  t.equal(setUp({ ...CONF, voters: [1, 2, 3, 4], learners: [] }).append(2), '3:2 4:2');
  t.equal(setUp({ ...CONF, votersOutgoing: [1] }).append(2), '2:2 3:2 4:2');
});

t.test('the others take over from a winner whose disk hangs', async (t) => {
  const { first, look, append, answer } = setUp();
  append(2);
  for (let wakes = 0; wakes < 4; wakes++) {
    answer(3, { type: 'MsgHeartbeatResp', context: '' });
    first.wake();
  }
  t.same([look(), first.any, append(3)], ['2:2 4:2', false, '2:3 3:3 4:3']);
});

t.test('a follower with a client gets everything immediately', async (t) => {
  const { look, append, answer } = setUp();
  append(2);
  answer(2, { type: 'MsgProp', entries: [] });
  t.same([look(), append(3)], ['2:2', '2:3 3:3']);
});

t.test('only entries in a row are joined, and only up to a size', async (t) => {
  const { append } = setUp();
  append(2);
  t.equal(append(5), '2:2 3:5 4:2');
  t.equal(append(6, 300_000), '2:5,6 3:6 4:5,6');
});

t.test('reads have their own race, and the others get only the last round', async (t) => {
  const { first, look, beat, answer } = setUp();
  t.equal(beat('1'), '2:1 3:1');
  answer(2, { type: 'MsgHeartbeatResp', context: '1' });
  t.same([beat('2'), beat('3')], ['2:2', '2:3']);
  first.restart();
  t.equal(look(), '3:3');
});
