import t from 'tap';
import { backoffDelay } from './backoff.ts';

t.test('the delay doubles from one second to a minute', async (t) => {
  t.same(
    [0, 1, 2, 3, 6, 7, 5000].map((attempts) => backoffDelay(attempts)),
    [1000, 1000, 2000, 4000, 32_000, 60_000, 60_000],
  );
});

t.test('or between other limits', async (t) => {
  t.same(
    [1, 2, 3].map((attempts) => backoffDelay(attempts, [300, 1000])),
    [300, 600, 1000],
  );
});
