/** Updates without a reboot in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('guests switch, go back, reboot and migrate, while their hosts lose daemons and links', async (t) => {
  holds(
    t,
    'switches',
    ['calm', 'calm', 'crashing', 'default'],
    { switchesKept: 20, switchesFailed: 5, switchReboots: 3, switchedMoves: 3, switchTimers: 1 },
    150_000,
  );
});
