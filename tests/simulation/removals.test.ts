/** Hosts that the others refuse, in simulated clusters. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(10 * 60_000);

for (const workload of ['removals', 'relay-removals']) {
  t.test(`${workload}: a removed host starts no VM, and a new host stays a member`, async (t) => {
    holds(t, workload, ['calm', 'default', 'lossy'], { refusedWithVms: 3, toldOfRemoval: 2 }, 50_000);
  });
}
