import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { Watcher } from './watcher.ts';

/** A watcher whose looks end when the test says so. */
function manual(pollMs?: number) {
  const polls: PromiseWithResolvers<number>[] = [];
  const reports: number[] = [];
  const errors: unknown[] = [];
  const watcher = new Watcher<number>({
    inspect: () => {
      const inspect = Promise.withResolvers<number>();
      polls.push(inspect);
      return inspect.promise;
    },
    report: (found) => reports.push(found),
    onError: (error) => errors.push(error),
    ...(pollMs === undefined ? {} : { pollMs }),
  });
  const answer = async (found: number | Error): Promise<void> => {
    while (polls.length === 0) await turn();
    const inspect = polls.shift();
    if (found instanceof Error) inspect?.reject(found);
    else inspect?.resolve(found);
    await turn();
  };
  return { watcher, polls, reports, errors, answer };
}

t.test('all who ask during a look wait for one more', async (t) => {
  const { watcher, polls, reports, answer } = manual();
  const ended: string[] = [];
  for (const name of ['a', 'b', 'c']) void watcher.observe().then(() => ended.push(name));
  t.equal(polls.length, 1);
  await answer(1);
  t.same([ended, reports, polls.length], [['a'], [1], 1]);
  await answer(2);
  t.same([ended, reports, polls.length, watcher.isInspecting], [['a', 'b', 'c'], [1, 2], 0, false]);
});

t.test('it polls, reports only changes, and outlives errors', async (t) => {
  const { watcher, reports, errors, answer } = manual(1);
  void watcher.start();
  const broken = new Error('broken');
  for (const found of [1, 1, broken, broken, 1, broken, 2]) await answer(found);
  t.same(
    [reports, errors],
    [
      [1, 2],
      [broken, broken],
    ],
  );
  void watcher.observeAndReport();
  await answer(2);
  t.same(reports, [1, 2, 2]);
  void watcher.stop();
});

t.test('after a stop it neither looks nor reports, until it starts again', async (t) => {
  const { watcher, polls, reports, answer } = manual();
  void watcher.start();
  const waiting = watcher.observe();
  const stopped = watcher.stop();
  await answer(1);
  await Promise.all([waiting, stopped]);
  t.same([reports, polls], [[], []]);
  void watcher.start();
  await answer(1);
  t.same(reports, [1]);
});
