import t from 'tap';
import { Window } from './window.ts';

/** Offers changes of 1 kB to a leader. `applied` gives an agent's report, or nothing for a silent agent. */
function burst(agents: number, applied: (id: number, last: number, second: number) => number | undefined) {
  const window = new Window(0);
  const seconds: { entries: number; isCongested: boolean }[] = [];
  let last = 0;
  for (let second = 0; second < 30; second++) {
    const before = last;
    for (let tick = 0; tick < 20; tick++) {
      for (let left = 10; left > 0 && window.admits(1_000); left--) last++;
      for (let id = 1; id <= agents; id++) {
        const index = applied(id, last, second);
        if (index !== undefined) window.reported(id, index, last);
      }
      window.tick(second * 1_000 + tick * 50, last);
    }
    seconds.push({ entries: last - before, isCongested: window.isCongested });
  }
  return seconds;
}

t.test('while most agents lag, users get a few kB/s, and their full rate once the agents have caught up', async (t) => {
  const seconds = burst(40, (id, last, second) => (id <= 21 && second < 25 ? second : last));
  const late = seconds.slice(5, 25);
  t.ok(late.every(({ isCongested }) => isCongested));
  t.ok(late.reduce((sum, { entries }) => sum + entries, 0) <= 20 * 2);
  t.same(seconds.at(-1), { entries: 200, isCongested: false });
});

t.test('a minority, a few agents and lost agents do not count as congestion', async (t) => {
  const isEver = (...args: Parameters<typeof burst>) => burst(...args).some(({ isCongested }) => isCongested);
  t.notOk(isEver(40, (id, last, second) => (id <= 20 ? second : last)));
  t.notOk(isEver(8, (_id, _last, second) => second));
  t.notOk(isEver(40, (id, last, second) => (id <= 30 && second >= 10 ? undefined : last)));
});
