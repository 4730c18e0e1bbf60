/** Live migrations in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('no guest executes twice or loses a write, whatever meets its move', async (t) => {
  const least = { liveHandOvers: 20, liveGivenUp: 5, liveFaultsAtLetGo: 1, liveFaultsAtWhole: 1 };
  holds(t, 'live', ['default', 'hostile', 'elections', 'leases', 'calm'], least, 40_000);
});
