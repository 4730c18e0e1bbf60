/** Hosts with a changed record. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

const PROFILES = ['calm', 'calm', 'default', 'hostile'];

t.test('a host that differs is named and repaired, also a leader, and across a power cut', async (t) => {
  holds(
    t,
    'divergence',
    PROFILES,
    { leadersAltered: 1, divergencesNamed: 3, resyncs: 3, resyncsInterrupted: 1 },
    40_000,
  );
});

t.test('so are agents behind relays', async (t) => {
  holds(t, 'relay-divergence', PROFILES, { divergencesNamed: 5, resyncs: 5 }, 40_000);
});
