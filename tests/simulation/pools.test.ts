/** Pools that fail or are full, in simulated clusters. */
import { chooseMutants } from '@n3x/sim/commands/mutants';
import t from 'tap';
import { finds } from './finds.ts';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('old images are removed when their pool is back', async (t) => {
  const profiles = ['calm', 'calm', 'default', 'calm', 'calm', 'calm'];
  holds(t, 'snapshot-pools', profiles, { poolsFailed: 3, removalsDelayed: 1 }, 30_000);
});

t.test('replicas leave pools that fail or are full', async (t) => {
  holds(
    t,
    'replica-pools',
    ['calm', 'default', 'calm', 'calm', 'calm', 'calm'],
    { failedHostsReplaced: 1, fullHostsReplaced: 1 },
    40_000,
  );
});

t.test('a VM whose stop was confirmed fails over from a silent host', async (t) => {
  const least = { failoversAfterStop: 1, refusedWhileRunning: 1 };
  holds(t, 'replica-stops', ['default', 'calm', 'calm', 'calm'], least, 30_000);
});

for (const mutation of chooseMutants(['unseen-counts-as-removed', 'stop-needs-no-confirmation'])) {
  t.test(mutation.name, (t) => finds(t, mutation));
}
