import type { Planned } from '@n3x/core/api/collection-routes';
import t from 'tap';
import { planText } from './plan-text.ts';

t.test('a hint that several objects share is said once, and a warning for each', async (t) => {
  const notes = { notes: ['there is no KVM', 'it has no disk'], noteCodes: ['Emulated', 'NoDisk'] };
  const objects = ['a', 'b', 'c'].map(
    (name): Planned => ({
      kind: 'vm',
      name,
      action: 'create',
      drift: false,
      restarts: false,
      fields: [],
      placements: [],
      ...notes,
    }),
  );
  const text = planText({ objects }, (_, words) => words);
  t.same(text.match(/there is no KVM.*/g), ['there is no KVM (also for b, c)']);
  t.equal(text.match(/it has no disk/g)?.length, 3);
});
