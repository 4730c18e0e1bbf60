/** Every workload under every profile, with the seed of this round. */
import { PROFILES } from '@n3x/sim/profiles/profile';
import { WORKLOADS } from '@n3x/sim/workloads/workloads';
import t from 'tap';
import { coversAll, mustSettle, type Pair, soak } from '../../simulation/soak.ts';

const SEED = Number(process.env['N3X_SEED'] ?? 1);

const done: Pair[] = [];
for (const profile of Object.keys(PROFILES)) {
  await t.test(`profile ${profile}`, async (t) => {
    const pairs = Object.keys(WORKLOADS).map((workload) => ({ profile, workload }));
    for (const pair of pairs.filter(mustSettle)) done.push(soak(t, SEED + done.length, pair));
  });
}

await t.test('all were run', async (t) => coversAll(t, done));
