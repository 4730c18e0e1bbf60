/** Shaped hosts in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('shaping ends in time, also without a leader or a daemon, and while clocks jump', async (t) => {
  holds(t, 'shaping', ['default', 'hostile', 'clocks', 'calm'], { shapingsBegun: 10, shapingsExpiredAlone: 1 });
});
