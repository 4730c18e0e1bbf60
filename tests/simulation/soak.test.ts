/** Every workload once and every profile at least once, with fixed seeds. The nightly suite runs all pairs with new ones. */
import t from 'tap';
import { coversAll, everyWorkload, type Pair, soak } from './soak.ts';

t.setTimeout(30 * 60_000);

const done: Pair[] = [];
for (const [at, pair] of everyWorkload(0).entries()) {
  await t.test(`workload ${pair.workload}, profile ${pair.profile}`, async (t) => {
    done.push(soak(t, at + 1, pair));
  });
}

await t.test('all were run', async (t) => coversAll(t, done));
