/** One run in which users make copies of guests that have their own MACs, addresses and folders. */
import t from 'tap';
import { holds } from '../holds.ts';

t.test('a copy never collides with its original', async (t) => {
  holds(t, 'twins', ['default'], { twinStarts: 1, copiesStopped: 1 }, 30_000);
});
