/** Images and shares as volumes, on real file systems that are full, busy or unusual. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import t from 'tap';
import { assertNoMounts } from '../../../base/mounts.ts';
import { LoopStore } from '../pools/blocks/test-loop-store.ts';
import { mountPointOf } from '../volumes/share-mounts.ts';
import { hasMountedShare, shareProblem } from './attach.ts';
import { contentBytes, measurePlaces } from './measure.ts';
import { DataHost, IMAGE, SHARE } from './test-host.ts';

t.setTimeout(600_000);

const MIB = 1_048_576;
const fill = (folder: string) => `dd if=/dev/zero of=${folder}/filler bs=256K 2>/dev/null || true`;

async function runningOnShare(host: DataHost): Promise<void> {
  await host.adopt(SHARE);
  await host.start([SHARE]);
}

await t.test('on one file system, an image is not copied in either direction', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const inode = host.sh('stat -c %i var.img');
  await host.adopt(IMAGE);
  await host.start([IMAGE]);
  t.equal(host.sh('test -L var.img; stat -L -c %i var.img'), inode);
  await host.release(IMAGE);
  await host.store.remove(IMAGE);
  t.equal(host.sh("stat -c '%i %h' var.img"), `${inode} 1`);
});

for (const flag of ['+C', '-C']) {
  await t.test(`between subvolumes of btrfs, an image with ${flag} shares its blocks`, async (t) => {
    const host = await DataHost.create(t, { vms: 'btrfs' });
    host.sh(`rmdir ${host.pool}; btrfs -q subvolume create ${host.pool}`);
    host.sh(`mv var.img old; touch var.img; chattr ${flag} var.img; cat old >>var.img; rm old; sync -f .`);
    const blocks =
      "sync -f .; filefrag -v $(realpath var.img) | grep '^ *0:' | cut -d: -f3; lsattr $(realpath var.img) | cut -d' ' -f1";
    const before = host.sh(blocks);
    await host.adopt(IMAGE);
    await host.start([IMAGE]);
    t.equal(host.sh(blocks), before);
    await host.release(IMAGE);
    t.equal(host.sh(blocks), before);
  });
}

await t.test('in a pool of block devices, both forms have the same data', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const { pool } = await LoopStore.pool(t, host.pool);
  host.store.driver = () => pool;
  const data = host.data();
  for (const volume of [IMAGE, SHARE]) await host.adopt(volume);
  await host.start([IMAGE, SHARE]);
  t.same([host.sh('stat -L -c %F var.img'), host.data()], ['block special file', data]);
  t.equal(await mountPointOf((await host.store.find(SHARE))?.image ?? ''), join(host.directory, 'persist'));
  for (const volume of [IMAGE, SHARE]) await host.release(volume);
  for (const volume of [IMAGE, SHARE]) await host.store.remove(volume);
  t.same([host.sh('stat -c %F var.img'), host.data()], ['regular file', data]);
});

await t.test('a share with compressed and huge sparse files is taken over', async (t) => {
  const host = await DataHost.create(t, { vms: 'btrfs' });
  host.sh('chattr +c persist/db persist/db/table; truncate -s 100G persist/lastlog; ln persist/lastlog persist/again');
  t.ok((await contentBytes(join(host.directory, 'persist'))) < 8 * MIB);
  await runningOnShare(host);
  t.equal(host.sh('stat -c %s persist/lastlog'), String(100 * 1024 * MIB));
});

await t.test('what is no plain file or folder is refused, and stays', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh('ln -s var.img link.img; mknod device.img b 7 250; mkdir nas; mount -t tmpfs none nas; touch nas/disk.img');
  for (const [type, path, message] of [
    ['image', 'link.img', /is a link: stop the VM and put the data itself at/],
    ['image', 'device.img', /is a block device/],
    ['image', 'none.img', /does not exist: start the VM once/],
    ['image', 'nas/disk.img', /has the separate file system \S+\/nas/],
    ['share', 'nas', /has the separate file system \S+\/nas/],
    ['share', 'var.img', /is of another file type/],
  ] as const) {
    await t.rejects(measurePlaces(host.host.layout, 'wiki', [{ type, path }]), { reason: 'NotAdoptable', message });
  }
});

await t.test('without room for the copy, the data keeps its form, and nothing is left', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4', pool: 'ext4' });
  const data = host.data();
  host.sh(`${fill(`${host.pool}/..`)}; truncate -s -256K ${host.pool}/../filler`);
  for (const volume of [IMAGE, SHARE])
    await t.rejects(host.adopt(volume), { reason: 'DiskFull', message: /^the copy needs \d MiB, and the pool has 0/ });
  t.same([host.data(), host.sh(`ls -A ${host.pool}`)], [data, '']);

  host.sh(`rm ${host.pool}/../filler`);
  for (const volume of [IMAGE, SHARE]) await host.adopt(volume);
  await host.start([IMAGE, SHARE]);
  host.sh(`${fill('../..')}; truncate -s -256K ../../filler`);
  for (const volume of [IMAGE, SHARE]) await t.rejects(host.release(volume), { message: /^the copy needs/ });
  await host.start([IMAGE, SHARE]);
  t.equal(host.data(), data);
});

await t.test('a share that has outgrown its volume is not taken over in part', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh('head -c 40M /dev/urandom >persist/large');
  const data = host.data();
  await t.rejects(host.adopt(SHARE), { message: /No space left on device/ });
  t.same([host.data(), host.sh(`ls -A ${host.pool}`)], [data, '']);
});

await t.test('a copy that ends early counts as failed, whatever its exit code', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  await runningOnShare(host);
  const data = host.data();
  await t.test('as after a shutdown', async (t) => {
    host.precede(t, 'unshare', 'exit 0');
    await t.rejects(host.release(SHARE), { message: /the work was interrupted/ });
  });
  await host.start([SHARE]);
  t.equal(host.data(), data);
});

await t.test('a share without a free inode starts, grows and goes back', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  await runningOnShare(host);
  host.sh('mkdir persist/many; cd persist/many; seq 5000 | xargs touch 2>/dev/null || true');
  const count = 'ls persist/many | wc -l';
  const files = host.sh(count);
  t.equal(host.sh('stat -f -c %d persist'), '0');
  await host.stop();
  await host.start([SHARE]);
  await host.release(SHARE);
  t.equal(host.sh(count), files);
  await host.store.grow({ ...SHARE, sizeMib: 256 });
  await host.start([SHARE]);
  t.equal(host.sh(`touch persist/more; ${count}`), files);
});

await t.test('a full pool is reported, and leaves no file with wrong content', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4', pool: 'xfs' });
  const data = host.data();
  await runningOnShare(host);
  const problem = () => shareProblem(host.host.layout, 'wiki');
  t.equal(await problem(), undefined);
  host.sh(`head -c 8M /dev/urandom >../new; sync -f persist; ${fill(`${host.pool}/..`)}`);
  host.sh('cp ../new persist/new; ! sync -f persist 2>/dev/null; ! touch persist/next 2>/dev/null');
  t.match(await problem(), /share persist no longer accepts writes: check that its pool has free space/);
  host.sh(`rm ${host.pool}/../filler`);
  await host.start([SHARE]);
  t.equal(await problem(), undefined);
  t.equal(host.sh('[ ! -s persist/new ] || cmp ../new persist/new; rm -f persist/new'), '');
  t.equal(host.data(), data);
});

await t.test('a process of the host in a share does not keep the guest from starting', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  await runningOnShare(host);
  const shell = spawn('sleep', ['600'], { cwd: join(host.directory, 'persist') });
  t.teardown(() => shell.kill());
  await t.rejects(host.stop(), { message: new RegExp(`end the processes of the host that use it: ${shell.pid}$`) });
  t.ok(await hasMountedShare(host.host.layout, 'wiki'));
  await host.start([SHARE]);
  t.equal(await shareProblem(host.host.layout, 'wiki'), undefined);
  shell.kill();
  await once(shell, 'exit');
  await host.stop();
  t.notOk(await hasMountedShare(host.host.layout, 'wiki'));
  t.match(await shareProblem(host.host.layout, 'wiki'), /runs without the volume of its share persist/);
});

await t.test('files that the host has mounted elsewhere are neither taken over nor deleted', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh(`mkdir ${host.root}/sync; mount --bind persist/db ${host.root}/sync`);
  await t.rejects(host.adopt(SHARE), { message: /is also mounted at \S+\/sync, which would keep the old files/ });
  await t.rejects(assertNoMounts(host.directory), { message: /still mounted at \S+\/sync: unmount that first/ });
  host.sh(`umount ${host.root}/sync`);
  await t.resolves(host.adopt(SHARE));
});

await t.test('an original is set aside with its path, and empty folders are not', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const nested = { ...SHARE, declared: { path: 'storage/var/lib' } };
  host.sh('mkdir -p storage/var; mv persist storage/var/lib');
  await host.adopt(nested);
  await host.start([nested]);
  await host.stop();
  host.sh('mkdir -p storage/var/lib/ssh');
  await host.start([nested]);
  t.match(host.sh('ls -d ../.wiki@*/* ../.wiki@*/storage/var/lib/tool'), /^\S+\/storage\n\S+\/tool$/);
});
