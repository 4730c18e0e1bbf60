/** Stopped VMs that release their room, in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('more VMs than fit take turns, through power cuts, drains and failovers', async (t) => {
  holds(
    t,
    'reservations',
    ['calm', 'crashing', 'blackouts', 'hostile'],
    { roomReleased: 20, roomRegained: 10, startsThatWait: 2, startsElsewhere: 1, shrunkWhileStopped: 1 },
    60_000,
  );
});
