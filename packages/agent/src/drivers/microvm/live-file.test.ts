import { mkdir, stat } from 'node:fs/promises';
import t from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { Layout } from './layout.ts';
import { LIVE_FILE, readLive, updateLive } from './live-file.ts';

t.test('the record is replaced only when it changes', async (t) => {
  const directory = await scratch(t);
  const layout = new Layout({ stateDir: directory, gcrootsDir: directory, owner: undefined });
  await mkdir(layout.directory('web'));
  const inode = async () => (await stat(layout.path('web', LIVE_FILE))).ino;
  await updateLive(layout, 'web', { unserved: { one: 'why' } });
  const first = await inode();
  await updateLive(layout, 'web', { unserved: { one: 'why' }, transfer: undefined });
  t.equal(await inode(), first);
  await updateLive(layout, 'web', { unserved: { two: 'why' } });
  t.same(await readLive(layout, 'web'), { unserved: { two: 'why' } });
});
