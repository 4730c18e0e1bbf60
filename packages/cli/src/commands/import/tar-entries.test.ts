import { execFileSync } from 'node:child_process';
import { Readable } from 'node:stream';
import t from 'tap';
import { ByteReader } from './byte-reader.ts';
import { nextTarEntry } from './tar-entries.ts';

t.test('a long path is whole in each format of tar', async (t) => {
  const folder = 'folder'.repeat(20);
  const directory = t.testdir({ [folder]: { 'disk.img': 'data' } });
  for (const format of ['ustar', 'gnu', 'pax']) {
    const archive = execFileSync('tar', [`--format=${format}`, '-cC', directory, `${folder}/disk.img`]);
    t.has(
      await nextTarEntry(new ByteReader(Readable.from([archive]))),
      { name: `${folder}/disk.img`, bytes: 4 },
      format,
    );
  }
});
