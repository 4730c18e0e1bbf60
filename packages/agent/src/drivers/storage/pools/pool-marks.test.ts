import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { VolumeStore } from '../volumes/volume-store.ts';
import { MARK_FILE, PoolMarks } from './pool-marks.ts';

const directory = await scratch(t);

t.test('a pool is known again, and nothing is made where its disk is not mounted', async (t) => {
  const pool = { name: 'fast', path: join(directory, 'fast') };
  const own = join(directory, 'data');
  await new PoolMarks(own).check(pool);
  await new PoolMarks(own).check(pool);
  await rename(pool.path, `${pool.path}.unmounted`);
  await mkdir(pool.path);
  const missing = {
    reason: 'PoolMissing',
    message: `the pool fast that this host used before is missing from ${pool.path}: mount its disk. If the disk was replaced permanently, delete ${own}/fast.json`,
  };
  await t.rejects(new PoolMarks(own).check(pool), missing);
  const store = new VolumeStore({ pools: [pool], exec, own: async () => undefined, marks: new PoolMarks(own) });
  const volume = { uid: 'v5-0', name: 'data', pool: 'fast', sizeMib: 16, fsType: 'ext4' as const };
  await t.rejects(store.create(volume), missing);
  t.equal(await store.find(volume), undefined);
  await rm(pool.path, { recursive: true });
  await rename(`${pool.path}.unmounted`, pool.path);
  await store.create(volume);
  t.match(await store.find(volume), { uid: 'v5-0' });
});

t.test('no VM is made again where the disk with the directory of microVMs is not mounted', async (t) => {
  const path = join(directory, 'microvms');
  const own = join(directory, 'own');
  const marks = new PoolMarks(own);
  const pool = { name: 'default', path: join(path, '.volumes') };
  await Promise.all([marks.checkStateDirectory(path), marks.check(pool), marks.checkStateDirectory(path)]);
  await Promise.all([marks.checkStateDirectory(path), marks.check(pool)]);
  await rename(path, `${path}.unmounted`);
  await mkdir(path);
  const message = /^the directory of microVMs that this host used before is missing from .*: mount its disk/;
  await t.rejects(new PoolMarks(own).checkStateDirectory(path), { reason: 'PoolMissing', message });
  await rm(path, { recursive: true });
  await rename(`${path}.unmounted`, path);
  await new PoolMarks(own).checkStateDirectory(path);
});

t.test('a disk of another host or pool is not this one, until somebody says so', async (t) => {
  const one = new PoolMarks(join(directory, 'one'));
  const other = new PoolMarks(join(directory, 'other'));
  const pool = { name: 'slow', path: join(directory, 'slow') };
  await one.check(pool);
  await other.check(pool);
  await writeFile(join(pool.path, MARK_FILE), JSON.stringify({ format: 1, id: 'a'.repeat(32) }));
  await t.rejects(one.check(pool), {
    reason: 'PoolMissing',
    message: /that this host used before was replaced by another one in/,
  });
  await rm(join(directory, 'one', 'slow.json'));
  await one.check(pool);
  await writeFile(join(pool.path, MARK_FILE), '{');
  await t.rejects(one.check(pool), { reason: 'PoolMissing', message: /cannot read the pool mark/ });
});
