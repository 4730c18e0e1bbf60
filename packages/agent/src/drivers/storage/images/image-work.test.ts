import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { namesIn } from '../../../base/files.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import { makeImage } from './image-work.ts';

const MIB = 1_048_576;

/** A pool that others fill right after the first look at its room. */
class FillingPool extends DirectoryPool {
  #freeBytes = 1024 * MIB;

  override async room() {
    const freeBytes = this.#freeBytes;
    this.#freeBytes = 9 * MIB;
    return { sizeBytes: 1024 * MIB, freeBytes };
  }
}

t.test('the copy of a disk ends when the pool reaches its reserve, and leaves nothing', async (t) => {
  const root = t.testdir();
  const volume = join(root, 'volume');
  const directory = join(root, 'image');
  await Promise.all([mkdir(volume), mkdir(directory)]);
  await writeFile(join(volume, 'volume.img'), Buffer.alloc(96 * MIB, 1));
  const place = { id: 'base', isOwn: true, pool: 'default', directory, driver: new FillingPool(root, exec) };
  const work = { place, reserveBytes: 10 * MIB, signal: new AbortController().signal, onProgress: () => undefined };
  const snapshots = { part: async () => ({ directory: volume, driver: new DirectoryPool(root, exec) }) };
  const action = { source: { type: 'snapshot' } } as Parameters<typeof makeImage>[1];
  const making = makeImage(work, action, snapshots, () => Promise.reject(new Error('no upload')));
  t.match(await making.catch((error: unknown) => error), { reason: 'DiskFull' });
  t.same(await namesIn(directory), []);
});
