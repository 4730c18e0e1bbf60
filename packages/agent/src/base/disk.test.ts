import { execFileSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { open, readdir, readFile, registerDisk, rm } from './disk.ts';

t.test('calls that hang on one disk leave threads for all other paths', async (t) => {
  const root = t.testdir({ dead: {}, 'dead-not': { file: 'one' }, sound: { file: 'two' } });
  for (const name of ['dead', 'sound']) registerDisk(join(root, name));
  // Opening a FIFO blocks until it has a writer.
  const fifo = join(root, 'dead/fifo');
  execFileSync('mkfifo', [fifo]);
  const hanging = Array.from({ length: 40 }, () => open(fifo));
  const texts = await Promise.all(['dead-not', 'sound'].map((name) => readFile(join(root, name, 'file'), 'utf8')));
  t.same(texts, ['one', 'two']);
  const writer = openSync(fifo, 'r+');
  for (const file of await Promise.all(hanging)) await file.close();
  closeSync(writer);
});

t.test('rm empties a directory only on request, and follows no link', async (t) => {
  const link = t.fixture('symlink', '../kept');
  const root = t.testdir({ gone: { inner: { file: '' }, link }, kept: { file: '' } });
  registerDisk(root);
  await t.rejects(rm(join(root, 'kept')), { code: 'EISDIR' });
  await rm(join(root, 'gone'), { recursive: true });
  t.same(await readdir(root, { recursive: true }), ['kept', 'kept/file']);
  await t.rejects(rm(join(root, 'gone'), { recursive: true }), { code: 'ENOENT' });
});
