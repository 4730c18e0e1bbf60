/** Standby hosts in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

/** Long enough for a failover each. */
const LOSSES = { faults: 'at 12s power n1 for 10s\nat 23s power n2 for 10s\nat 34s power n3 for 10s' };

t.test('failovers go to hosts that hold the runner, also when some hosts are full', async (t) => {
  holds(t, 'standby', [LOSSES, 'default'], { failoversToReady: 3, holdsRefused: 1 }, 45_000);
});

t.test('runners follow moves, new hosts and replicas', async (t) => {
  holds(t, 'standby-moves', ['leases', LOSSES, LOSSES], { failoversToReady: 1, runnersFromPeers: 1 }, 45_000);
  holds(t, 'standby-replicas', ['calm'], { runnersHeld: 6 }, 45_000);
});

t.test('what an agent forges reaches no other host', async (t) => {
  holds(
    t,
    'standby-agents',
    ['default', 'leases', LOSSES],
    { forgedClaims: 1, buildsOfAgents: 1, failoversToReady: 1 },
    45_000,
  );
  holds(t, 'vouching', ['calm', 'calm', 'calm', 'default', 'default'], { forgedClaims: 1, buildsOfAgents: 1 }, 45_000);
});
