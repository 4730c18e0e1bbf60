import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { runQueue } from './queue.ts';

t.test('jobs start in order, as soon as there is room', async (t) => {
  const ends: (() => void)[] = [];
  const job = (atOnce: number) => ({ atOnce, run: () => new Promise<void>((end) => ends.push(end)) });
  const all = runQueue([4, 4, 4, 4, 3, 3, 3, 3].map(job));
  const started: number[] = [];
  for (let at = 0; at < 8; at++) {
    await turn();
    started.push(ends.length);
    ends[at]?.();
  }
  await all;
  t.same(started, [4, 4, 5, 6, 7, 8, 8, 8]);
});
