/** Applies of random files: on one state, and racing in simulated clusters. */

import assert from 'node:assert/strict';
import { SeededRandom } from '@n3x/core/base/random';
import { runToEnd } from '@n3x/core/base/steps';
import { planCollection } from '@n3x/core/collection/plan';
import { commandSchema } from '@n3x/core/machine/command';
import { checkInvariants } from '@n3x/core/machine/invariants';
import { SampleCluster } from '@n3x/core/machine/sample';
import { COLLECTIONS, randomFiles } from '@n3x/sim/workloads/collections';
import * as fc from 'fast-check';
import t from 'tap';
import { holds } from './holds.ts';

t.test('a plan changes nothing, a failed apply leaves no trace, and a second apply has nothing to do', async (t) => {
  let applies = 0;
  let uids = 0;
  const context = { uid: () => `u${uids++}`, sees: () => true, refusal: () => undefined };
  const history = (seed: number): void => {
    const random = new SeededRandom(seed);
    const cluster = new SampleCluster();
    const { state } = cluster;
    const objects = () => [...state.objects()].filter(({ kind }) => kind !== 'request');
    for (let round = 0; round < 12; round++) {
      const name = COLLECTIONS[random.below(2)] ?? '';
      const request = randomFiles(random, name, state);
      const before = objects();
      const { view, command } = runToEnd(planCollection(state, name, request, context));
      if (view.objects.some(({ action }) => action === 'refuse')) continue;
      const last = { kind: 'vm', name: 'none', owns: false, steps: [{ type: 'vmDelete', name: 'none' }] };
      const failed = cluster.apply(commandSchema.parse({ ...command, items: [...command.items, last] }));
      assert.equal(failed.ok || failed.error.code, 'N3X_NOT_FOUND');
      assert.deepEqual([objects(), cluster.last.objectChanges, checkInvariants(state)], [before, [], []]);
      assert.equal(cluster.apply(commandSchema.parse(command)).ok, true);
      assert.deepEqual(checkInvariants(state), []);
      assert.equal(runToEnd(planCollection(state, name, request, context)).writes, false);
      applies += 1;
    }
  };
  await fc.assert(fc.property(fc.nat(), history), { numRuns: 30 });
  t.ok(applies > 100, `${applies} applies`);
});

t.test('racing applies do what they have shown, or nothing', async (t) => {
  const least = { applies: 42, outdatedPlans: 14, appliesTakenBack: 1, pruned: 14, volumesApplied: 7 };
  holds(t, 'collections', ['calm', 'default', 'flaky', 'calm', 'default', 'calm', 'calm'], least);
});
