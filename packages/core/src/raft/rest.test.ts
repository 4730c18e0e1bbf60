import t from 'tap';
import { NodeUnderTest, type Start } from './testing/node-under-test.ts';

/** The heartbeats of a node at rest, in ticks. */
const SLOW = 5;

function leader(start: Start = {}): NodeUnderTest {
  const node = new NodeUnderTest(start);
  node.lead(2);
  node.ack(2, 1);
  return node;
}

/** The recipients of the heartbeats that a tick causes. */
function beats(node: NodeUnderTest, ticks: number, heartbeatTick?: number): number[] {
  node.raw.tick(ticks, heartbeatTick);
  return node.settle().flatMap(({ type, to }) => (type === 'MsgHeartbeat' ? to : []));
}

t.test('several ticks at once send one heartbeat', async (t) => {
  const node = leader();
  t.same(beats(node, SLOW), [2, 3]);
  t.same(beats(node, SLOW - 1, SLOW), []);
  t.same(beats(node, 1, SLOW), [2, 3]);
});

t.test('followers wait longer by the ticks that the leader leaves out, and campaign in turns', async (t) => {
  const timeouts = [1, 3, 4, 5].map((id) => {
    const node = new NodeUnderTest({ id, voters: [1, 2, 3, 4, 5] });
    node.raw.step({ type: 'MsgHeartbeat', from: 2, to: id, term: 1, commit: 0, context: '' });
    let ticks = 0;
    for (; node.raw.role === 'follower'; ticks++) node.raw.tick(1, SLOW);
    return ticks;
  });
  t.same(timeouts, [14, 16, 18, 20]);
});

t.test('a check of the quorum comes with a heartbeat', async (t) => {
  const node = leader({ checkQuorum: true });
  t.same(beats(node, 8, SLOW), [2, 3]);
  t.same(beats(node, 2, SLOW), [2, 3]);
});

t.test('a round for a read replaces a heartbeat, unless it leaves out a learner', async (t) => {
  for (const learners of [[], [4]]) {
    const node = leader({ learners });
    beats(node, SLOW - 1, SLOW);
    node.raw.readIndex('read');
    node.settle();
    t.same(beats(node, 1, SLOW), learners.length === 0 ? [] : [2, 3, 4]);
  }
});
