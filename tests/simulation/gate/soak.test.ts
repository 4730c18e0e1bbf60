/** Every profile once, with fixed seeds. These are the first runs of `../soak.test.ts`, which has every workload. */
import { PROFILES } from '@n3x/sim/profiles/profile';
import t from 'tap';
import { everyWorkload, soak } from '../soak.ts';

const pairs = everyWorkload(0);

for (const profile of Object.keys(PROFILES)) {
  await t.test(`profile ${profile}`, async (t) => {
    const at = pairs.findIndex((pair) => pair.profile === profile);
    const pair = pairs[at];
    if (pair === undefined) throw new Error(`no workload has its turn with the profile ${profile}`);
    soak(t, at + 1, pair);
  });
}
