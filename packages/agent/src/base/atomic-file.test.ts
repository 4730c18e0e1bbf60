import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { replaceFile, writeFileAtomically } from './atomic-file.ts';
import { scratch } from './test-scratch.ts';

t.test('a second writer leaves the temporary file of the first alone', async (t) => {
  const directory = await scratch(t);
  const path = join(directory, 'file');
  await replaceFile(path, 0o600, async (file) => {
    await writeFileAtomically(path, 'second', 0o600);
    await writeFileAtomically(path, 'third', 0o600);
    await file.writeFile('first');
  });
  t.equal(await readFile(path, 'utf8'), 'first');

  await writeFile(join(directory, '.file.tmp'), 'left by a crash');
  await writeFileAtomically(path, 'later', 0o600);
  t.same(await readdir(directory), ['file']);
});
