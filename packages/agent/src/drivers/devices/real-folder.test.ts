import fs from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { registerDisk } from '../../base/disk.ts';
import { realFolder } from './real-folder.ts';

t.test('looks at dead folders take few threads, and leave the other folders of a root alone', async (t) => {
  const top = await fs.realpath(t.testdir({ srv: { sound: {} } }));
  const root = join(top, 'srv');
  registerDisk(root);
  const server = Promise.withResolvers<void>();
  const { realpath } = fs;
  let hanging = 0;
  t.teardown(() => void Reflect.set(fs, 'realpath', realpath));
  Reflect.set(fs, 'realpath', async (path: string) => {
    if (path.endsWith('/dead')) {
      hanging += 1;
      await server.promise;
    }
    return await realpath(path);
  });
  const inspect = (path: string) => realFolder(join(top, path), [root]);
  const looks = Array.from({ length: 20 }, (_, at) => [inspect('srv/dead'), inspect(`${at}/dead`)]).flat();
  t.equal(await inspect('srv/sound'), join(root, 'sound'));
  t.equal(hanging, 3);
  server.resolve();
  await Promise.all(looks);
  await fs.mkdir(join(root, 'dead'));
  t.equal(await inspect('srv/dead'), join(root, 'dead'), 'no result is kept');
});
