import { SeededRandom } from '@n3x/core/base/random';
import type { ObservedCopy } from '@n3x/core/ports/volumes';
import t from 'tap';
import { SimulatedVolumes } from './simulated-volumes.ts';
import { Timeline } from './timeline.ts';

t.test('a whole copy stays whole when it is asked for again', async (t) => {
  const timeline = new Timeline();
  const source = { content: 7, sizeMib: 64, epoch: 3, base: undefined };
  const volumes = new SimulatedVolumes(
    timeline,
    new SeededRandom(1),
    () => undefined,
    () => source,
  );
  let seen: readonly ObservedCopy[] = [];
  const port = volumes.attach({
    observed: (_volumes, copies) => {
      seen = copies;
    },
    done: () => undefined,
  });
  const volume = { uid: 'v1-0', name: 'data', pool: 'default', sizeMib: 64, fsType: 'ext4' } as const;
  for (const token of [1, 2]) {
    port.perform(token, { type: 'copy', volume, move: 5, sourceId: 2 });
    timeline.run(timeline.nowMs + 10_000, () => undefined);
    t.match(seen, [{ uid: 'v1-0', isWhole: true }], `after request ${token}`);
  }
});
