/** Paths that cannot be volumes, and disks that are full or missing. Each gets one line, and no data is lost. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { assertNoMounts } from '../../../base/mounts.ts';
import { changePlacesRecord } from '../../microvm/places-file.ts';
import { checkArrival } from './attach.ts';
import { measurePlaces } from './measure.ts';
import { DataHost, MARKER } from './test-host.ts';
import { IMAGE, SHARE, wiki } from './test-wiki.ts';

t.setTimeout(600_000);

const BOTH = [IMAGE, SHARE];

/** A script that leaves 256 KiB free in the file system of a directory. */
function fill(directory: string): string {
  return `dd if=/dev/zero of=${directory}/filler bs=256K 2>/dev/null || true; truncate -s -256K ${directory}/filler`;
}

async function refuses(t: Test, work: Promise<unknown>, reason: string, words: RegExp): Promise<void> {
  await t.rejects(work, { reason, message: new RegExp(`^(?=.*$).*?(?:${words.source})`) });
}

/** Only checks a place, as n3xd does before it takes one over. */
function check(host: DataHost, path: string, type: 'share' | 'image' = 'share') {
  return measurePlaces(host.host.layout, host.store.pools, 'wiki', [{ type, path }]);
}

await t.test('what is no plain file or folder is refused', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh('ln -s var.img link.img; mknod device.img b 7 250; mkdir nas; mount -t tmpfs none nas; touch nas/disk.img');
  for (const [type, path, words] of [
    ['image', 'link.img', /is a link: stop the VM and put the data itself at/],
    ['image', 'device.img', /is a block device/],
    ['image', 'none.img', /does not exist: start the VM once/],
    ['image', 'nas/disk.img', /is in memory/],
    ['share', 'nas', /is in memory/],
    ['share', 'var.img', /is of another file type/],
  ] as const)
    await refuses(t, check(host, path, type), 'NotAdoptable', words);
});

await t.test("the host's system and n3x's own directories are refused, also through a link", async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh('ln -s / root; ln -s /home home; mkdir real; ln -s real theirs; chown -h 71 theirs', host.outside);
  for (const path of ['/', '/home', ...['root', 'home', 'root/home'].map((name) => join(host.outside, name))])
    await refuses(t, check(host, path), 'NotAdoptable', /belongs to the host's system: share a folder that is only/);
  for (const path of [join(host.root, 'vms'), host.pool])
    await refuses(t, check(host, path), 'NotAdoptable', /where n3x keeps the data of other guests/);
  await t.rejects(check(host, join(host.outside, 'theirs')), { message: /is a link that is not root's/ });
});

await t.test('a folder with a mount point in it is neither taken over, copied nor moved', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const [, share] = host.moveOutside();
  const data = host.data(host.outside);
  const mount = 'mount -t tmpfs none persist/db/empty; echo inner >persist/db/empty/file';
  host.sh(mount, host.outside);
  await refuses(t, host.adopt(share), 'NotAdoptable', /contains the mount point \S+\/empty, whose files no copy/);
  host.sh('umount persist/db/empty', host.outside);
  await host.adopt(share, { isInPlace: true });
  host.sh(mount, host.outside);
  const words = /empty is a mount point in the folder/;
  await refuses(t, host.host.snapshot({ type: 'take', id: 's1', volumes: [share] }), 'Unsupported', words);
  // The move is refused when the folder is read, so it stays at its path for the guest's return.
  await host.leave();
  await refuses(t, host.store.remove(share), 'Unsupported', words);
  t.equal(host.sh('cat persist/db/empty/file; umount persist/db/empty', host.outside), 'inner');
  t.equal(host.data(host.outside), data);
});

const AS_SUBVOLUME = 'mv persist old; btrfs -q subvolume create persist; cp -aT old persist; rm -r old';

for (const [what, makeFolder, fix, free, words] of [
  [
    'a subvolume in it',
    AS_SUBVOLUME,
    'btrfs -q subvolume create persist/.snapshots',
    'mv persist/.snapshots .',
    /snapshots is a subvolume.*: move it out of/,
  ],
  ['an immutable file', AS_SUBVOLUME, 'chattr +i persist/tool', 'chattr -i persist/tool', /immutable.*chattr/],
  ['an immutable subvolume', AS_SUBVOLUME, 'chattr +i persist', 'chattr -i persist', /immutable.*chattr/],
  ['an immutable directory', 'true', 'chattr +i persist', 'chattr -i persist', /immutable.*chattr/],
] as const) {
  await t.test(`with ${what}, a folder stays whole at its path, and its restore waits`, async (t) => {
    const host = await DataHost.create(t, { vms: 'btrfs' });
    const [, share] = host.moveOutside();
    host.sh(makeFolder, host.outside);
    await host.adopt(share, { isInPlace: true });
    const before = host.data(host.outside);
    await host.host.snapshot({ type: 'take', id: 's1', volumes: [share] });
    host.sh(`echo newer >persist/file; ${fix}`, host.outside);
    const newer = host.data(host.outside);
    const restored = { ...share, uid: 'v9-0' };
    await host.host.volume({ type: 'restore', volume: restored, from: { snapshot: 's1', uid: share.uid } });
    await refuses(t, host.start([restored]), 'Unsupported', words);
    await host.start([share]);
    t.equal(host.data(host.outside), newer);
    host.sh(free, host.outside);
    await host.start([restored]);
    t.equal(host.data(host.outside), before);
  });
}

await t.test('a subvolume in a folder that n3x has made outlasts its volume', async (t) => {
  const host = await DataHost.create(t, { vms: 'btrfs' });
  const [, share] = host.moveOutside();
  await host.adopt(share, { isInPlace: true });
  await host.host.snapshot({ type: 'take', id: 's1', volumes: [share] });
  const restored = { ...share, uid: 'v9-0' };
  await host.host.volume({ type: 'restore', volume: restored, from: { snapshot: 's1', uid: share.uid } });
  await host.start([restored]);
  host.sh('btrfs -q subvolume create persist/own; echo theirs >persist/own/file', host.outside);
  await host.leave();
  await host.store.remove(restored);
  t.equal(host.sh('cat .*.kept/persist/own/file', host.outside), 'theirs');
});

await t.test('an empty folder in place of a disk that is not mounted never counts as the data', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const disk = join(host.root, 'persist.disk');
  const mount = `mount ${disk} ${host.outside}`;
  const unmount = `umount ${host.outside}; mkdir -p ${host.outside}/persist`;
  host.sh(`truncate -s 100M ${disk}; mkfs.ext4 -q ${disk}; ${mount}`);
  const [, share] = host.moveOutside();
  const data = host.data(host.outside);
  const path = join(host.outside, 'persist');
  await changePlacesRecord(host.host.layout, 'wiki', { seen: [{ path, mount: host.outside }] });
  host.sh(unmount);
  await refuses(t, host.adopt(share), 'NotAdoptable', /persist, which is not mounted: mount it$/);
  host.sh(mount);
  await host.adopt(share, { isInPlace: true });
  for (const state of ['placed', 'parked']) {
    host.sh(unmount);
    await refuses(t, host.start([share]), 'VolumeMissing', /volume persist of wiki is not at \S+\/persist/);
    await refuses(t, host.host.snapshot({ type: 'take', id: 's1', volumes: [share] }), 'VolumeMissing', /is not at/);
    host.sh(mount);
    await host.start([share]);
    t.equal(host.data(host.outside), data, state);
    await host.leave();
  }
});

await t.test('a folder that another guest uses is only taken over as shared', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const [, share] = host.moveOutside();
  const data = host.data(host.outside);
  const { layout } = host.host;
  const path = join(host.outside, 'persist');
  await layout.create('blog', { ...MARKER, uid: 'b' });
  const arriving = { ...share, uid: 'v9-0' };
  await host.store.create(arriving);
  for (const theirs of [path, join(path, 'db'), host.outside]) {
    await changePlacesRecord(layout, 'blog', { places: [{ type: 'share', path: theirs }] });
    await refuses(t, host.adopt(share, { isExclusive: true }), 'NotAdoptable', /also used by the microVM blog: run/);
    await refuses(t, host.start([arriving]), 'VolumeMissing', /is used by the microVM blog on this host/);
  }
  await host.adopt({ ...share, declared: { path, isShared: true } });
  t.equal(host.data(host.outside), data);
});

await t.test('two volumes never have the same files', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  await host.adopt(SHARE);
  const inner = { ...SHARE, uid: 'v6-0', declared: { path: 'persist/db' } };
  await refuses(t, host.adopt(inner), 'NotAdoptable', /overlaps \S+\/persist, which is the volume v5-1/);
});

await t.test('a folder that a program of the host writes to needs a choice', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const file = openSync(join(host.directory, 'persist/db/table'), 'a');
  const writer = spawn('sleep', ['600'], { stdio: ['ignore', file, 'ignore'] });
  const ended = once(writer, 'exit');
  closeSync(file);
  t.teardown(() => void writer.kill());
  await refuses(t, host.adopt(SHARE), 'NotAdoptable', /also written by the program sleep .*--shared.*--exclusive/);
  await t.resolves(host.adopt(SHARE, { isExclusive: true }));
  writer.kill();
  await ended;
});

await t.test('files that the host has mounted elsewhere are neither taken over nor deleted', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  host.sh(`mkdir ${host.root}/sync; mount --bind persist/db ${host.root}/sync`);
  await refuses(t, host.adopt(SHARE), 'NotAdoptable', /is also mounted at \S+\/sync: run/);
  await t.rejects(assertNoMounts(host.directory), { message: /still mounted at \S+\/sync: unmount that first/ });
  host.sh(`umount ${host.root}/sync`);
  await t.resolves(host.adopt(SHARE));
});

await t.test('without room for a copy, the data keeps its form, and nothing is left', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4', pool: 'ext4' });
  const data = host.data();
  host.sh(fill(`${host.pool}/..`));
  await refuses(t, host.adopt(IMAGE), 'DiskFull', /^the copy needs \d MiB, and the pool has 0/);
  t.same([host.data(), host.sh(`ls -A ${host.pool}`)], [data, '']);
  await host.adopt(SHARE, { isInPlace: true });
  await refuses(t, host.host.snapshot({ type: 'take', id: 's1', volumes: [SHARE] }), 'DiskFull', /folder persist/);
  t.equal(host.sh(`ls -A ${host.pool}/snapshots`), '');
  await refuses(t, host.leave(), 'DiskFull', /make room there$/);
  await host.start([SHARE]);
  t.equal(host.data(), data);

  host.sh(`rm ${host.pool}/../filler`);
  await host.adopt(IMAGE);
  await host.start(BOTH);
  host.sh(fill('../..'));
  await refuses(t, host.release(IMAGE), 'DiskFull', /^the copy needs/);
  await host.start(BOTH);
  t.equal(host.data(), data);
});

await t.test('a folder whose path has no room stays in its pool', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4', pool: 'ext4' });
  const [, share] = host.outsideVolumes;
  const data = host.data();
  await host.adopt(SHARE, { isInPlace: true });
  await host.leave();
  host.sh(`mv var.img ${host.outside}; ${fill('../..')}`);
  const arriving = wiki([share], { made: { runner: '/nix/store/runner', pins: [] } });
  await refuses(t, checkArrival(host.host, arriving), 'DiskFull', /^the folder \S+ needs \d+ MiB/);
  await refuses(t, host.start([share]), 'DiskFull', /make room there$/);
  t.equal(host.sh('ls', host.outside), 'var.img');
  host.sh('rm ../../filler');
  await host.start([share]);
  t.same([host.data(host.outside), host.sh('ls -A', host.outside)], [data, 'persist\nvar.img']);
});

await t.test('a helper that ends early counts as failed, whatever its exit code', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  await host.adopt(SHARE);
  host.precede(t, 'unshare', 'exit 0');
  await refuses(t, host.host.snapshot({ type: 'take', id: 's1', volumes: [SHARE] }), 'HostError', /was interrupted/);
  t.notOk(await host.host.volumes.snapshots.has('s1'));
});
