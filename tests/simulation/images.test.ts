/** Images in simulated clusters. `docs/internals/simulation.md` says how to run more seeds. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('volumes and CD-ROMs get their images, and failures leave no files', async (t) => {
  const least = {
    imagesMade: 5,
    imagesFromVms: 1,
    imagesFailed: 1,
    imagesCopied: 5,
    volumesFromImages: 2,
    startsWithCdrom: 1,
  };
  holds(t, 'images', ['default', 'hostile', 'elections'], least);
  holds(t, 'image-losses', ['default'], { imagesMade: 1 });
});
