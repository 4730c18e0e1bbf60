import t from 'tap';
import { HANDSHAKE_TURN_MS, HandshakeQueue } from './handshake-queue.ts';

/** A host at which `count` connections arrive together. */
function crowded(count: number, arePeersSlow = false, addressOf = (id: number) => id) {
  const clock = { nowMs: 0, idleMs: 0 };
  const begun: number[] = [];
  const refused: number[] = [];
  const gone = new Set<number>();
  const queue = new HandshakeQueue<number>({
    nowMs: () => clock.nowMs,
    idleMs: () => clock.idleMs,
    addressOf,
    isOver: (id) => gone.has(id) || (!arePeersSlow && begun.includes(id)),
    begin: (id) => begun.push(id),
    refuse: (id) => refused.push(id),
  });
  for (let id = 0; id < count; id++) queue.add(id, false);
  const run = (ms: number, idleShare: number) => {
    for (let passed = 0; passed < ms; passed += HANDSHAKE_TURN_MS) {
      clock.nowMs += HANDSHAKE_TURN_MS;
      clock.idleMs += HANDSHAKE_TURN_MS * idleShare;
      queue.run();
    }
  };
  return { queue, begun, refused, gone, run };
}

t.test('a few connections begin at once, and the others as idle time earns them, oldest first', async (t) => {
  for (const [idleShare, more] of [
    [1, 200],
    [0.25, 50],
    [0, 4],
  ] as const) {
    const { begun, run } = crowded(500);
    t.equal(begun.length, 8);
    run(2_000 + (idleShare === 0 ? HANDSHAKE_TURN_MS : 0), idleShare);
    t.same(begun, [...Array(8 + more).keys()], `idle for a share of ${idleShare}`);
  }
});

t.test('a long rest earns no flood of handshakes', async (t) => {
  const { queue, begun, run } = crowded(0);
  run(60_000, 1);
  for (let id = 0; id < 100; id++) queue.add(id, false);
  t.equal(begun.length, 8);
});

t.test('no handshake begins for a peer that has given up, or soon would', async (t) => {
  const { queue, begun, refused, gone, run } = crowded(500);
  for (let id = 8; id < 400; id++) gone.add(id);
  run(HANDSHAKE_TURN_MS, 1);
  t.same(begun.slice(8), [400, 401]);
  run(2_500, 0);
  t.ok(queue.isEmpty);
  t.equal(begun.length + refused.length, 500);
  t.ok(begun.length < 20);
});

t.test('slow peers get few handshakes at a time, and silent ones keep their places for 3 s', async (t) => {
  const { queue, begun, gone, run } = crowded(100, true);
  run(1_000, 1);
  t.equal(begun.length, 8);
  gone.add(3);
  run(1_000, 1);
  t.equal(begun.length, 9);
  for (let id = 100; id < 200; id++) queue.add(id, false);
  run(1_000, 1);
  t.equal(begun.length, 16);
});

t.test('a server passes a full queue, and others are refused', async (t) => {
  const { queue, begun, refused } = crowded(8 + 1_024);
  queue.add(-1, true);
  queue.add(-2, false);
  t.same([begun.at(-1), refused], [-1, [-2]]);
});

t.test('silent connections from one address keep no other peer waiting', async (t) => {
  const { queue, begun, refused } = crowded(100, true, (id) => (id < 100 ? 0 : id));
  queue.add(100, false);
  t.same(begun, [0, 1, 2, 3, 100]);
  queue.clear();
  t.same([refused.length, queue.isEmpty], [96, true]);
});
