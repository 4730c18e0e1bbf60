import { chmod, lstat, mkdir, readdir, readFile, readlink, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import { measurePools } from './pool-sizes.ts';
import { VolumeStore } from './volume-store.ts';

const VOLUME = { uid: 'v5-0', name: 'data', pool: 'default', sizeMib: 16, fsType: 'ext4' as const };

function storeIn(directory: string, run = exec): VolumeStore {
  const pools = [{ name: 'default', path: join(directory, 'pool') }];
  return new VolumeStore({ pools, exec: run, own: async () => undefined });
}

t.test('a volume is made once, sparse, with its file system and a stamp', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  t.equal(await store.find(VOLUME), undefined);
  await store.create(VOLUME);
  const found = await store.find(VOLUME);
  t.match(found, { uid: 'v5-0', epoch: 0, stamp: { name: 'data', sizeMib: 16, fsType: 'ext4' } });
  const image = join(directory, 'pool/v5-0', IMAGE_FILE);
  const { size, mode } = await stat(image);
  t.equal(mode & 0o007, 0, 'closed to other users of the host');
  t.equal(size, 16 * 1_048_576);
  t.ok((found?.usedBytes ?? size) < size, 'it takes less than its size');
  t.equal((await readFile(image)).subarray(0x438, 0x43a).toString('hex'), '53ef', 'an ext4');
  await writeFile(image, 'written', { flag: 'r+' });
  await store.create(VOLUME);
  t.equal((await readFile(image)).subarray(0, 7).toString(), 'written', 'what is there stays');
  t.same(await readdir(join(directory, 'pool')), ['v5-0']);
  t.match(await store.list(() => t.fail('all can be read')), {
    volumes: [{ uid: 'v5-0', pool: 'default', epoch: 0 }],
    copies: { length: 0 },
  });
});

t.test('an image that every user could read is closed', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  await store.create(VOLUME);
  const image = join(directory, 'pool/v5-0', IMAGE_FILE);
  await chmod(image, 0o644);
  await store.sweep();
  t.equal((await stat(image)).mode & 0o777, 0o640);
});

t.test('stamps only rise, and survive', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  const attached = { ...VOLUME, writer: 0 };
  await t.rejects(store.stamp(attached, 3), { reason: 'VolumeMissing', message: /is gone/ });
  await store.create(VOLUME);
  await store.stamp(attached, 7);
  await store.stamp(attached, 5);
  t.match(await storeIn(directory).find(VOLUME), { epoch: 7 });
});

t.test('what n3x did not make is never overwritten', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  await mkdir(join(directory, 'pool/v5-0'), { recursive: true });
  await writeFile(join(directory, 'pool/v5-0', IMAGE_FILE), 'precious');
  await t.rejects(store.create(VOLUME), {
    reason: 'VolumeUnstamped',
    message: /v5-0 exists without the stamp of volume v5-0, .*: move it away/,
  });
  t.equal(await store.find(VOLUME), undefined, 'and it is no volume');
  const link = join(directory, 'data.img');
  await writeFile(link, 'precious');
  await t.rejects(store.link(link, '/somewhere'), {
    reason: 'VolumeUnstamped',
    message: /is an image that n3x did not create/,
  });
  t.equal(await readFile(link, 'utf8'), 'precious');
});

t.test('an image is linked, and a link of before replaced', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  const link = join(directory, 'data.img');
  await store.link(link, '/one');
  await store.link(link, '/one');
  await store.link(link, '/two');
  t.ok((await lstat(link)).isSymbolicLink());
  t.equal(await readlink(link), '/two');
});

t.test('a failed creation is reported and leaves nothing that looks like a volume', async (t) => {
  const directory = await scratch(t);
  const failing = storeIn(directory, async () => ({
    code: 1,
    signal: null,
    stdout: '',
    timedOut: false,
    stderr: 'mkfs.ext4: No space left on device',
  }));
  await t.rejects(failing.create(VOLUME), { reason: 'DiskFull', message: /No space left/ });
  t.equal(await failing.find(VOLUME), undefined);
  const missing = storeIn(directory, async () => ({
    code: null,
    signal: null,
    stdout: '',
    stderr: '',
    timedOut: false,
    spawnError: 'ENOENT',
  }));
  await t.rejects(missing.create(VOLUME), {
    reason: 'FileSystemFailed',
    message: /cannot run mkfs\.ext4 \(ENOENT\): install it on this host/,
  });
  await storeIn(directory).create(VOLUME);
  t.match(await storeIn(directory).find(VOLUME), { uid: 'v5-0' });
});

t.test('removal leaves nothing', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  await store.create(VOLUME);
  await store.remove(VOLUME);
  await store.remove(VOLUME);
  t.same(await readdir(join(directory, 'pool')), []);
  t.throws(() => store.pool('fast'), { reason: 'PoolMissing', message: /this host has no pool fast, only default/ });
});

t.test('a volume with a damaged or missing stamp is reported as unreadable', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  await store.create(VOLUME);
  await writeFile(join(directory, 'pool/v5-0/stamp.json'), 'not json');
  const told: string[] = [];
  t.same(await store.list((uid) => told.push(uid)), { volumes: [], copies: [], unreadable: ['v5-0'] });
  t.same(told, ['v5-0']);
  await rm(join(directory, 'pool/v5-0/stamp.json'));
  t.same(await store.list(() => undefined), { volumes: [], copies: [], unreadable: ['v5-0'] });
  await rm(join(directory, 'pool/v5-0', IMAGE_FILE));
  t.same(await store.list(() => undefined), { volumes: [], copies: [] }, 'without its image it is missing');
});

t.test('pools are measured, and a missing pool has size 0', async (t) => {
  const directory = await scratch(t);
  const lines: string[] = [];
  const journal = { log: (_: string, event: string) => void lines.push(event), fatal: () => undefined };
  const pools = [
    { name: 'default', path: join(directory, 'made') },
    { name: 'fast', path: join(directory, 'not-mounted') },
  ];
  const [own, fast] = await measurePools(pools, journal);
  t.ok((own?.sizeMib ?? 0) > 0);
  t.match(fast, { name: 'fast', sizeMib: 0, can: { snapshots: 'none', note: 'its directory does not exist' } });
  t.same(lines, ['volume.poolMissing']);
});

t.test('a half-filled volume is no volume, and stays only for the same source', async (t) => {
  const directory = await scratch(t);
  const store = storeIn(directory);
  const seen: (number | undefined)[] = [];
  const breakOff = (source: string, offset?: number, code = 'EIO') =>
    t.rejects(
      store.fill(VOLUME, source, async (image) => {
        seen.push(image?.durable?.offset);
        if (offset !== undefined) await image?.note?.({ offset, bytes: offset });
        throw Object.assign(new Error('it broke off'), { code });
      }),
      { code },
    );
  const left = () => readdir(join(directory, 'pool'));
  await breakOff('one');
  t.same(await left(), [], 'nothing was durable');
  await breakOff('one', 5);
  t.same([await left(), await store.find(VOLUME)], [['.v5-0.new'], undefined]);
  await breakOff('one');
  await breakOff('other', 7);
  await breakOff('other', 9, 'ENOSPC');
  t.same([seen, await left()], [[undefined, undefined, 5, undefined, 7], []]);
  await breakOff('one', 5);
  await store.sweep();
  t.same(await left(), [], 'no job waits for it');
});
