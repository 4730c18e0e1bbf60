import t from 'tap';
import { Overload } from './overload.ts';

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
