import t from 'tap';
import { type TestHost, TestWorld } from './test-world.ts';

t.test('under load, a follower applies entries with its tick, unless a client waits there', async (t) => {
  const world = new TestWorld();
  world.run(2_000);
  world.join(2);
  world.join(3);
  const { leader } = world;
  const follower = world.host(leader.id === 2 ? 3 : 2);
  const write = (host: TestHost) => {
    const set = { at: String(leader.loop.state.index) };
    return host.commands.has(world.command(host, { type: 'annotate', kind: 'host', name: 'h1', set }));
  };
  const lagAfterBurst = () => {
    world.run(50);
    for (let at = 0; at < 10; at++) t.ok(write(leader));
    return leader.loop.state.index - follower.loop.state.index;
  };
  t.same([lagAfterBurst(), lagAfterBurst(), lagAfterBurst(), lagAfterBurst()], [0, 0, 10, 10]);
  follower.loop.handle({ type: 'tick', nowMs: world.nowMs, wallMs: world.nowMs });
  t.equal(follower.publishedIndex, leader.loop.state.index, 'watchers get what a tick applies before the next flush');
  t.ok(write(follower), 'a write there needs no tick');
  write(leader);
  follower.loop.handle({ type: 'read', id: 1_000, deadlineMs: world.nowMs + 1_000 });
  world.settle();
  t.same(follower.reads.get(1_000), { type: 'ready', index: leader.loop.state.index }, 'nor does a read');
  world.run(50);
  t.equal(lagAfterBurst(), 0, 'one quiet tick ends the load');
});

t.test('under load, the followers commit within a tick while the disk of the leader hangs', async (t) => {
  const world = new TestWorld({ loadPerTick: 0 });
  world.run(2_000);
  world.join(2);
  world.join(3);
  const { leader } = world;
  leader.isDiskStuck = true;
  const follower = world.host(leader.id === 2 ? 3 : 2);
  const ids = ['a', 'b', 'c'].map((at) =>
    world.command(follower, { type: 'annotate', kind: 'host', name: 'h1', set: { at } }),
  );
  world.run(50);
  for (const id of ids) t.match(follower.commands.get(id), { result: { ok: true } });
});
