/** Guests that ignore their power button, in simulated clusters. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('a guest with data survives the stops that it ignores, through crashes of n3xd', async (t) => {
  holds(t, 'ignored-stops', ['calm', 'crashing'], { stopsIgnored: 10, stopsThatKilled: 2, workGivenUp: 1 }, 60_000);
});
