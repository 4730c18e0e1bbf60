import { once } from 'node:events';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Level } from 'level';
import t from 'tap';
import { exec, execDetached, execPiped } from './exec.ts';

const LIST = ['ls', '-l', '/proc/self/fd/'] as const;

t.test('no program inherits the files of the database', async (t) => {
  const directory = t.testdir();
  const database = new Level(join(directory, 'db'));
  await database.put('a', 'b');
  t.teardown(() => database.close());
  t.match((await exec(['ls', '-l', `/proc/${process.pid}/fd/`], { timeoutMs: 60_000 })).stdout, '/db/LOCK');

  await using file = await open(join(directory, 'list'), 'w+');
  const child = await execDetached(LIST, { cwd: '/', env: process.env, stdio: [file.fd, file.fd, file.fd] });
  child.ref();
  await once(child, 'exit');
  const lists = [
    await readFile(join(directory, 'list'), 'utf8'),
    (await exec(LIST, { timeoutMs: 60_000 })).stdout,
    await text(execPiped(LIST).stdout),
  ];
  for (const list of lists) {
    t.match(list, ' 2 -> ');
    t.notMatch(list, '/db/');
  }
  t.match(await exec(['no-such-program'], { timeoutMs: 60_000 }), { spawnError: 'ENOENT' });
});
