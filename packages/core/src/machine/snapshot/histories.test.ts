/** Random histories of a VM with data. The cluster of these tests checks all invariants after every entry. */
import * as fc from 'fast-check';
import t from 'tap';
import { SnapshotControl } from '../../control/snapshots.ts';
import { firstDifference } from '../invariants.ts';
import { ClusterState } from '../state/state.ts';
import { arbitraryPlacesHistory } from '../test-arbitrary-places.ts';
import { arbitraryDataHistory } from './test-arbitrary.ts';

t.test('a restarted host has the same state and decides the same, and the disks end up as the log says', async (t) => {
  await fc.assert(
    fc.property(fc.oneof(arbitraryDataHistory, arbitraryPlacesHistory), (play) => {
      const lab = play();
      const restored = ClusterState.fromRecords(lab.state.index, lab.state.records());
      const [before, after] = [lab.state, restored].map((state) =>
        new SnapshotControl().plan(state, 0, { wallMs: lab.wallMs + 1e6 }),
      );
      const difference = firstDifference(lab.state, restored);
      if (difference !== undefined) throw new Error(difference);
      if (JSON.stringify(before) !== JSON.stringify(after)) throw new Error('the decisions differ');
      for (const hostId of [1, 2, 3]) lab.reach(hostId, true);
      lab.settle();
      for (const [hostId, disk] of lab.snapshots) {
        const held = lab.all().filter(({ holders }) => holders.some((one) => one.hostId === hostId && !one.missing));
        const [wanted, found] = [held.map(({ id }) => id), [...disk.keys()]].map((ids) => ids.sort().join());
        if (wanted !== found) throw new Error(`host ${hostId} has ${found}, and the log says ${wanted}`);
      }
    }),
    { numRuns: 80 },
  );
  t.pass();
});
