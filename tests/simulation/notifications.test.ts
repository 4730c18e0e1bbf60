/** Notifications in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('warnings and their ends arrive, although leaders change and one receiver never answers', async (t) => {
  holds(t, 'notifications', ['default', 'hostile', 'elections'], { warningsSent: 20, endsSent: 5, warningsFolded: 1 });
});
