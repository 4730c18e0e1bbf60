import t from 'tap';
import { Overload } from './overload.ts';
import { TestWorld } from './test-world.ts';

function host() {
  const events: string[] = [];
  const overload = new Overload(50, { log: (_level, event) => void events.push(event) });
  let nowMs = 0;
  const tick = (count: number, gapMs: number): boolean => {
    for (let left = count; left > 0; left--) {
      nowMs += gapMs;
      overload.tick(nowMs);
    }
    return overload.isOn;
  };
  tick(1, 50);
  return { tick, events };
}

t.test('a host is overloaded while most of its ticks are missing, and logs that once', async (t) => {
  const { tick, events } = host();
  t.notOk(tick(1_000, 100), 'half of them are enough');
  t.ok(tick(1_000, 300));
  t.ok(tick(40, 50), 'two punctual seconds do not end it');
  t.notOk(tick(40, 50), 'however long it has lasted, four do');
  t.same(events, ['loop.overloaded', 'loop.overloadOver']);
});

t.test('one pause is no overload, but one after another is', async (t) => {
  const { tick } = host();
  t.notOk(tick(1, 3_600_000));
  t.notOk(tick(100, 50));
  t.notOk(tick(1, 5_000));
  t.ok(tick(1, 5_000));
});

/** Three servers, and an agent that gets no feeds. The renewals of the second server say whether it is overloaded. */
function starvedAgent(isOverloaded: boolean) {
  const world = new TestWorld({ directHosts: 3 });
  for (const id of [2, 3]) world.join(id);
  world.join(4, { role: 'agent' });
  world.run(10_000);
  const send = world.send.bind(world);
  world.send = (from, to, message) => {
    if (message.type === 'leaseRenew' && from === 2 && isOverloaded) send(from, to, { ...message, isOverloaded });
    else if (message.type !== 'feed') send(from, to, message);
  };
  world.must({ type: 'annotate', kind: 'host', name: 'h1', set: { note: 'new' } });
  const isReachableAfter = (ms: number) => {
    world.run(ms);
    return world.leader.loop.state.host(4)?.reachable;
  };
  return { world, isReachableAfter };
}

t.test('an agent without feeds is not given up for a minute while a relay is overloaded', async (t) => {
  t.same([7_000, 3_000].map(starvedAgent(false).isReachableAfter), [true, false]);
  t.same([59_000, 3_000].map(starvedAgent(true).isReachableAfter), [true, false]);
});

t.test('a server that was overloaded before it was lost excuses nobody', async (t) => {
  const { world, isReachableAfter } = starvedAgent(true);
  t.equal(isReachableAfter(20_000), true);
  world.host(2).connected = false;
  t.equal(isReachableAfter(6_000), false);
});
