/** Volumes that move between the pools of their hosts, in simulated clusters. */
import { chooseMutants } from '@n3x/sim/commands/mutants';
import t from 'tap';
import { finds } from './finds.ts';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('volumes move with and without a guest, while daemons die and hosts lose power', async (t) => {
  const least = { movedLive: 3, movedStill: 3, poolMovesEnded: 1, switchesRepeated: 1 };
  holds(t, 'pool-moves', ['calm', 'calm', 'default'], least, 30_000);
});

t.test('replicas and failovers follow them', async (t) => {
  holds(t, 'replica-pool-moves', ['calm', 'default'], { movedLive: 3 }, 30_000);
});

for (const mutation of chooseMutants(['switches-without-leave', 'switch-is-cancelled'])) {
  t.test(mutation.name, (t) => finds(t, mutation));
}
