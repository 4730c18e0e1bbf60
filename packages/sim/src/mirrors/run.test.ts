/** Simulated mirrors keep their rules, and the checker finds planted bugs. `N3X_MIRROR_SEEDS` plays more seeds. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import t from 'tap';
import { MIRROR_BUGS } from './bugs.ts';
import { playMirror } from './run.ts';

const SEEDS = Number(process.env['N3X_MIRROR_SEEDS'] ?? 12);
const BROKEN_RULE = /lacks acknowledged writes|reached the data|does not write to a whole mirror/;
t.setTimeout(1_800_000);

for (const engine of ['drbd', 'rbd'] as const) {
  await t.test(`${engine}: no acknowledged write is lost`, async (t) => {
    let [writes, takeovers] = [0, 0];
    for (let seed = 1; seed <= SEEDS; seed++) {
      try {
        const run = playMirror(engine, seed);
        writes += run.acknowledged;
        takeovers += run.takeovers;
      } catch (error) {
        t.fail(`seed ${seed}: ${error}`);
      }
    }
    t.ok(takeovers > SEEDS / 2 && writes > 10 * SEEDS, `${writes} writes survived ${takeovers} takeovers`);
  });
}

for (const bug of MIRROR_BUGS) {
  const thread = new Worker(new URL('search-thread.ts', import.meta.url), { workerData: { bug, seeds: 500 } });
  const [found] = await once(thread, 'message');
  t.match(found, BROKEN_RULE, `${bug.summary} (${found})`);
}
