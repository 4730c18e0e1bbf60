/** Links that slow down gradually. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

for (const workload of ['congestion', 'relay-congestion']) {
  t.test(`${workload}: voters replace a slow leader in time, but only if that helps`, async (t) => {
    holds(t, workload, Array(6).fill('calm'), { slowLeadersReplaced: 1, leadersKept: 1 }, 50_000);
  });
}
