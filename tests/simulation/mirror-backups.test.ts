/** Backups, images and restores on mirrors, in simulated clusters. */
import t from 'tap';
import { holds } from './holds.ts';

t.setTimeout(30 * 60_000);

t.test('mirrors are copied and filled, while their hosts, links and disks fail', async (t) => {
  const counts = ['mirrorsFromImages', 'mirrorsFromSnapshots', 'mirrorsFromBackups', 'restoredInPlace'];
  const least = Object.fromEntries([...counts, 'mirrorsCopiedLive', 'mirrorsCopiedStopped'].map((name) => [name, 1]));
  holds(t, 'mirror-backups', ['released', 'calm', 'calm', 'default', 'calm'], least, 40_000);
});
