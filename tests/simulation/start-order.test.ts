/** The start order in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('VMs start in their order and stop in reverse, through power cuts, shutdowns and failovers', async (t) => {
  holds(
    t,
    'start-order',
    ['blackouts', 'power-offs', 'one-by-one', 'shutdowns', 'crashing', 'calm', 'shutdowns', 'shutdowns'],
    { orderedStarts: 27, lateStarts: 2, orderedStops: 2, orderedShutdowns: 1 },
    120_000,
  );
});
