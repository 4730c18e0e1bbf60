/** Installs in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('only named disks are wiped, while machines and boot servers lose power', async (t) => {
  holds(
    t,
    'installs',
    ['default', 'hostile', 'elections', 'calm'],
    { wipes: 10, installsDone: 3, installsCut: 3 },
    40_000,
  );
});
