import { mkdir, open, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { UsedVolumes, unlinkOthers } from './used-volumes.ts';

t.test('the kernel tells which images are open, and the links tell the rest', async (t) => {
  const root = await scratch(t);
  const layout = {
    directory: () => join(root, 'db'),
    path: (_: string, file: string) => join(root, 'db', file),
    readFile: async () => undefined,
  };
  const image = (directory: string) => join(root, directory, 'volume.img');
  await mkdir(layout.directory(), { mode: 0o755 });
  for (const [name, directory] of Object.entries({ data: 'v5-0', log: 'v5-1@0123abcd', mine: 'other' })) {
    await mkdir(join(root, directory));
    await writeFile(image(directory), '');
    await symlink(image(directory), layout.path('db', `${name}.img`));
  }
  await using _disk = await open(layout.path('db', 'data.img'));
  const used = new UsedVolumes(layout);
  const data = { uid: 'v5-0', name: 'data' };
  const log = { uid: 'v5-1', name: 'log' };
  t.same(await used.of('db', undefined, ''), [data, log]);
  t.same(await used.of('db', process.pid, ''), [{ ...data, isOpen: true }, log]);
  await rm(layout.path('db', 'data.img'));
  used.forget();
  t.same(await used.of('db', process.pid, ''), [{ uid: 'v5-0', name: 'v5-0', isOpen: true }, log]);
  await unlinkOthers(layout, 'db', [data]);
  t.same(await readdir(layout.directory()), ['mine.img'], 'only links to volumes are removed');
});
