/** Changes that wait in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('changes wait through migrations and failovers, while hosts lose daemons and links', async (t) => {
  holds(
    t,
    'pending',
    ['calm', 'calm', 'crashing', 'default'],
    { pendingTaken: 10, pendingCarried: 5, fencesOn: 10, fencesOff: 10, runningRestores: 3 },
    90_000,
  );
});
