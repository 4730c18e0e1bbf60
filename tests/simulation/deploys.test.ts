/** Hosts hand their guests over in any order, without a quorum, and from old generations. */
import t from 'tap';
import { holds } from './holds.ts';

t.test('no guest goes back unasked, each keeps its data, and all end as declared', async (t) => {
  const least = {
    deployedBuilds: 30,
    deployRollbacks: 1,
    oldGenerations: 1,
    movedBlocks: 3,
    deploysWithoutQuorum: 3,
    startsWithMovedPlaces: 1,
  };
  holds(t, 'deploys', ['calm', 'blackouts', 'crashing', 'default', 'blackouts', 'hostile'], least, 40_000);
});
