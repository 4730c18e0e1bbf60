import t from 'tap';
import { Attempts } from './attempts.ts';

t.test('the delay grows only for the same purpose in the same lane', async (t) => {
  const attempts = new Attempts([10, 25]);
  const next = (lane: string, purpose: string): number | undefined => {
    attempts.record(lane, purpose, 100, {});
    return attempts.get(lane)?.notBeforeMs;
  };
  t.same([next('a', 'x'), next('a', 'x'), next('a', 'x'), next('b', 'x'), next('a', 'y')], [110, 120, 125, 110, 110]);
  t.same(
    [109, 110].map((nowMs) => attempts.isWaiting('a', 'y', nowMs)),
    [true, false],
  );
  t.notOk(attempts.isWaiting('a', 'x', 100));
  attempts.forget((lane) => lane === 'a');
  t.same([...attempts.keys()], ['b']);
});

t.test('progress starts the count again, and a final failure ends it', async (t) => {
  const attempts = new Attempts();
  const counts = [5, 5, 6, 6].map((copiedBytes) => {
    attempts.record('a', 'copy', 0, { copiedBytes });
    return attempts.get('a')?.attempts;
  });
  t.same(counts, [1, 2, 1, 2]);
  attempts.record('a', 'copy', 0, { retriable: false });
  t.ok(attempts.isWaiting('a', 'copy', Number.MAX_SAFE_INTEGER));
});
