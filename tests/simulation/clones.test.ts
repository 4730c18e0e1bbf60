/** Clones and renames in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('clones get the data of their source, and a renamed VM runs once', async (t) => {
  const least = { clones: 5, clonesFromSnapshots: 1, renames: 1, renamesWhileRunning: 5 };
  holds(t, 'clones', ['default', 'calm', 'calm', 'slow-disks'], least, 30_000);
});
