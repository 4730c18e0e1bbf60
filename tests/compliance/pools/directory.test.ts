import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exec } from '@n3x/agent/base/exec';
import { DirectoryPool } from '@n3x/agent/drivers/storage/pools/directory-pool';
import { IMAGE_FILE } from '@n3x/agent/drivers/storage/pools/pool-driver';
import t from 'tap';
import { loopDisk, tool } from './loop-disk.ts';
import { poolChecks } from './suite.ts';

const MIB = 1_048_576;
const REFLINKS = { snapshots: 'instant', changes: true } as const;
const COPIES = { snapshots: 'copy', changes: false } as const;

for (const [type, can] of [
  ['btrfs', REFLINKS],
  ['xfs', REFLINKS],
  ['ext4', COPIES],
] as const) {
  t.test(`a directory on ${type}`, async (t) => {
    const { path, remove } = await loopDisk(type);
    t.teardown(remove);
    const driver = () => new DirectoryPool(path, exec);
    t.equal((await driver().abilities()).backend, type);
    for (const { name, run } of poolChecks({ path, driver, can, knowsHoles: true })) await t.resolves(run(), name);

    const from = await mkdtemp(join(path, 'a'));
    const to = await mkdtemp(join(path, 'b'));
    await writeFile(join(from, IMAGE_FILE), randomBytes(MIB));
    await driver().snapshot([{ from, to }]);
    const same = async () => (await readFile(join(from, IMAGE_FILE))).equals(await readFile(join(to, IMAGE_FILE)));
    t.ok(await same(), 'an image of an older build has snapshots');
    if (!can.changes) return;
    await tool('fallocate', '--punch-hole', '-o', '65536', '-l', '8192', join(from, IMAGE_FILE));
    t.same(await driver().changes(to, from), [{ offset: 65_536, length: 8192 }], 'a trim is a change');
    if (type !== 'btrfs') return;
    await tool('chattr', '+C', to);
    await t.resolves(driver().snapshot([{ from, to }]), 'also in a directory with NOCOW');
    await driver().create(from, MIB);
    t.match(await tool('lsattr', join(from, IMAGE_FILE)), /^\S*C/, 'a new image has NOCOW');
  });
}

t.test('XFS without reflinks is found by the trial', async (t) => {
  const { path, remove } = await loopDisk('xfs', 320, '-m', 'reflink=0');
  t.teardown(remove);
  t.match(await new DirectoryPool(path, exec).abilities(), { ...COPIES, note: /made without reflinks/ });
});

t.test('an image that is kept apart from its snapshot stays writable in a full pool', async (t) => {
  const { path, remove } = await loopDisk('xfs');
  t.teardown(remove);
  const from = await mkdtemp(join(path, 'a'));
  const to = await mkdtemp(join(path, 'b'));
  const data = Buffer.concat([randomBytes(MIB + 1)], 4 * MIB);
  await writeFile(join(from, IMAGE_FILE), data, { flush: true });
  await new DirectoryPool(path, exec).snapshot([{ from, to, isApart: true }]);
  await t.rejects(tool('dd', 'if=/dev/zero', `of=${path}/filler`, 'bs=64K'), /No space left/);
  await t.resolves(writeFile(join(from, IMAGE_FILE), randomBytes(4 * MIB), { flag: 'r+', flush: true }));
  t.ok(data.equals(await readFile(join(to, IMAGE_FILE))));
});

t.test('an image on a btrfs with two disks keeps its checksums', async (t) => {
  const { path, remove } = await loopDisk('btrfs');
  const second = join(dirname(path), 'second.img');
  await tool('truncate', '-s', '512M', second);
  const device = (await tool('losetup', '--find', '--show', second)).trim();
  t.teardown(() => tool('losetup', '--detach', device).finally(remove));
  const driver = new DirectoryPool(path, exec);
  const old = await mkdtemp(join(path, 'a'));
  await driver.create(old, MIB);
  await tool('btrfs', 'device', 'add', device, path);
  await tool('chattr', '+C', path);
  const fresh = await mkdtemp(join(path, 'b'));
  await driver.create(fresh, MIB);
  t.notMatch(await tool('lsattr', join(fresh, IMAGE_FILE)), /^\S*C/);
  for (const from of [old, fresh]) await t.resolves(driver.snapshot([{ from, to: await mkdtemp(join(path, 'c')) }]));
});
