/** Images and folders as volumes, in the VM's directory and outside of it, on real file systems. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { setAsideIn } from '../../../base/set-aside.ts';
import { describeFolder } from '../folders/test-describe.ts';
import { LoopStore } from '../pools/blocks/test-loop-store.ts';
import { DataHost } from './test-host.ts';
import { IMAGE, SHARE } from './test-wiki.ts';

t.setTimeout(600_000);

const BOTH = [IMAGE, SHARE];
const INODES = "{ stat -L -c %i var.img; find persist -printf '%i %p\\n'; } | sort";

/** The paths of all that `host orphans` lists as set aside. */
async function keptIn(host: DataHost): Promise<string[]> {
  const lists = await Promise.all([host.pool, host.otherPool, join(host.directory, '..')].map(setAsideIn));
  return lists.flat().map(({ path }) => path);
}

function snapshotFiles(host: DataHost, id: string): string {
  return describeFolder(join(host.pool, 'snapshots', id, SHARE.uid, 'tree/files'));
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

await t.test('a guest starts while the volumes that it has given back are removed', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const data = host.data();
  for (const volume of BOTH) await host.adopt(volume);
  await host.start(BOTH);
  for (const volume of BOTH) await host.release(volume);
  const withPaths = host.store.withPaths.bind(host.store);
  let found = 0;
  t.capture(host.store, 'withPaths', async (among) => {
    const listed = await withPaths(among);
    found += listed.length;
    for (const volume of BOTH) await host.store.remove(volume);
    return listed;
  });
  await host.start([]);
  t.not(found, 0, 'the start has found them');
  t.equal(host.data(), data);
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

await t.test('with a pool of block devices, both forms have the same data', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const { pool } = await LoopStore.pool(t, host.pool);
  host.store.driver = () => pool;
  const data = host.data();
  for (const volume of BOTH) await host.adopt(volume);
  await host.start(BOTH);
  t.same([host.sh('stat -L -c %F var.img persist'), host.data()], ['block special file\ndirectory', data]);
  for (const volume of BOTH) await host.release(volume);
  for (const volume of BOTH) await host.store.remove(volume);
  t.same([host.sh('stat -c %F var.img'), host.data()], ['regular file', data]);
});

for (const isOutside of [false, true]) {
  const where = `${isOutside ? 'outside' : 'in'} the VM's directory`;
  const create = async (t: Test) => {
    const host = await DataHost.create(t, { vms: 'ext4', pool: 'xfs' });
    const volumes = isOutside ? host.moveOutside() : BOTH;
    const at = isOutside ? host.outside : host.directory;
    const before = { data: host.data(at), inodes: host.sh(INODES, at) };
    for (const volume of volumes) await host.adopt(volume, { isInPlace: true });
    return { host, volumes, at, before, now: () => ({ data: host.data(at), inodes: host.sh(INODES, at) }) };
  };

  await t.test(`${where}, data is taken over and given back where it lies`, async (t) => {
    const { host, volumes, before, now } = await create(t);
    t.same(now(), before, 'taken over');
    t.ok(Number(host.sh(`du -sk ${host.pool} | cut -f1`)) < 100, 'the pool has no copy');
    await host.stop();
    await host.start(volumes);
    t.same(now(), before, 'restarted');
    for (const volume of volumes) await host.release(volume);
    for (const volume of volumes) await host.store.remove(volume);
    await host.start([]);
    t.same([now(), host.sh(`ls -A ${host.pool}`), await keptIn(host)], [before, '', []], 'given back');
  });

  await t.test(`${where}, data leaves its path with the VM, and returns with it`, async (t) => {
    const { host, volumes, at, before, now } = await create(t);
    await host.leave();
    t.equal(host.sh('ls -d var.img persist 2>/dev/null || true', at), '');
    // As the tmpfiles rules of the host do.
    host.sh('mkdir -p persist/db', at);
    await host.start(volumes);
    t.same([now().data, await keptIn(host)], [before.data, []]);
    if (isOutside) t.same([now(), host.sh('ls -A', at)], [before, 'persist\nvar.img'], 'without a copy');
  });

  await t.test(`${where}, the original outlasts its volume`, async (t) => {
    const { host, volumes, at, before } = await create(t);
    await host.leave();
    for (const volume of volumes) await host.store.remove(volume);
    for (const path of await keptIn(host)) host.sh(`mv ${path}/* .`, at);
    t.equal(host.data(at), before.data);
  });

  await t.test(`${where}, what lies in the way of a volume is set aside and listed`, async (t) => {
    const { host, volumes, at, before } = await create(t);
    await host.leave();
    host.sh('mkdir persist; echo theirs >persist/file; echo image >var.img', at);
    await host.start(volumes);
    const kept = (await keptIn(host)).join(' ');
    t.same([host.data(at), host.sh(`find ${kept} -type f | xargs cat | sort`)], [before.data, 'image\ntheirs']);
  });

  await t.test(`${where}, a volume changes its pool at rest`, async (t) => {
    const { host, volumes: first, at, before, now } = await create(t);
    let volumes = first;
    for (const [pool, move] of [
      ['other', 20],
      ['default', 21],
    ] as const) {
      for (const volume of volumes) {
        await host.host.volume({ type: 'copyToPool', volume, pool, move });
        await host.host.volume({ type: 'switch', volume: { ...volume, pool }, move });
        await host.host.volume({ type: 'remove', volume, isSuperseded: true });
      }
      volumes = volumes.map((volume) => ({ ...volume, pool }));
      await host.start(volumes);
      t.equal(host.data(at), before.data, `to ${pool}`);
      if (isOutside) t.same(now(), before, 'without a copy');
      // The second move finds them parked.
      await host.leave();
    }
    t.same([host.sh(`ls -A ${host.otherPool}`), await keptIn(host)], ['', []]);
  });
}

await t.test('a folder that n3x has made goes with its volume', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4', pool: 'xfs' });
  const [, share] = host.outsideVolumes;
  await host.store.create(share);
  await host.start([share]);
  host.sh('echo new >persist/file', host.outside);
  await host.leave();
  await host.store.remove(share);
  t.equal(host.sh(`find ${host.outside} ${host.pool} -mindepth 1`), '');
});

for (const [what, vms, make] of [
  ['subvolume', 'btrfs', 'btrfs -q subvolume create persist'],
  ['mount point', 'ext4', 'truncate -s 200M ../../own; mkfs.ext4 -q ../../own; mkdir persist; mount ../../own persist'],
] as const) {
  await t.test(`a ${what} stays, and only its content is exchanged`, async (t) => {
    const host = await DataHost.create(t, { vms });
    const [, share] = host.moveOutside();
    const folder = join(host.outside, 'persist');
    host.sh(`mv persist old; ${make}; cp -aT old persist; rm -r old`, host.outside);
    const files = describeFolder(folder);
    const device = host.sh(`stat -c %d ${folder}`);
    await host.adopt(share, { isInPlace: true });
    await host.host.snapshot({ type: 'take', id: 's1', volumes: [share] });
    await host.leave();
    t.equal(host.sh(`ls ${folder}`), '');
    await host.start([share]);
    t.equal(describeFolder(folder), files, 'it has returned');

    host.sh('echo newer >persist/file; setfattr -n user.newer -v 1 persist', host.outside);
    const newer = describeFolder(folder);
    const restored = { ...share, uid: 'v9-0' };
    await host.host.volume({ type: 'restore', volume: restored, from: { snapshot: 's1', uid: share.uid } });
    await host.start([restored]);
    t.same([describeFolder(folder), host.sh(`stat -c %d ${folder}`)], [files, device], 'it is rolled back');
    await host.store.remove(share);
    t.same(
      (await keptIn(host)).map((path) => describeFolder(join(path, 'persist'))),
      [newer],
    );

    await host.leave();
    host.sh('echo theirs >persist/file', host.outside);
    await host.start([restored]);
    t.equal(describeFolder(folder), files);
    t.equal(
      host.sh(`cat ${(await keptIn(host)).map((path) => `${path}/persist/file`).join(' ')} | sort`),
      'newer\ntheirs',
    );
  });
}

await t.test('a folder with compressed and huge sparse files gets a snapshot', async (t) => {
  const host = await DataHost.create(t, { vms: 'btrfs' });
  host.sh('chattr +c persist/db persist/db/table; truncate -s 100G persist/lastlog; ln persist/lastlog persist/again');
  await host.adopt(SHARE);
  t.equal((await host.store.find(SHARE))?.sizeMib, 1);
  host.sh('truncate -s 1G persist/lastlog');
  await host.host.snapshot({ type: 'take', id: 's1', volumes: [SHARE] });
  t.equal(host.sh(`stat -c '%s %b %h' ${host.pool}/snapshots/s1/${SHARE.uid}/tree/files/again`), `${2 ** 30} 0 2`);
});

await t.test('a shared folder is only in the snapshots that ask for it, and a restore leaves it alone', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const [, own] = host.moveOutside();
  const folder = join(host.outside, 'persist');
  const share = { ...own, declared: { path: folder, isShared: true } } as const;
  const files = describeFolder(folder);
  await host.adopt(share, { isInPlace: true });
  await host.host.snapshot({ type: 'take', id: 's1', volumes: [share] });
  await host.host.snapshot({ type: 'take', id: 's2', volumes: [share], withShared: true });
  t.same([snapshotFiles(host, 's1').includes('./'), snapshotFiles(host, 's2')], [false, files]);
  const restore = (volume: typeof own, snapshot: string) =>
    host.host.volume({ type: 'restore', volume, from: { snapshot, uid: share.uid } });
  await t.rejects(restore({ ...own, uid: 'v8-0' }, 's1'), { message: /^the snapshot s1 has no files of persist/ });

  host.sh('echo newer >persist/file', host.outside);
  const newer = describeFolder(folder);
  // Without a cluster, each volume would count as one that must leave its path.
  host.store.vacates = () => false;
  const restored = { ...share, uid: 'v9-0' };
  await restore(restored, 's2');
  await host.start([restored]);
  await host.leave();
  for (const volume of [share, restored]) await host.store.remove(volume);
  t.equal(describeFolder(folder), newer);
  t.same(
    (await keptIn(host)).map((path) => describeFolder(join(path, 'persist'))),
    [files],
  );
});

for (const isUsedUp of [false, true]) {
  await t.test(`borrowed files ${isUsedUp ? 'use their snapshot up' : 'never change their snapshot'}`, async (t) => {
    const host = await DataHost.create(t, { vms: 'ext4' });
    const { snapshots } = host.host.volumes;
    const data = host.data();
    for (const volume of BOTH) await host.adopt(volume);
    for (const id of ['s1', 's2']) await host.host.snapshot({ type: 'take', id, volumes: BOTH });
    const content = (id: string) =>
      snapshotFiles(host, id) + host.sh(`sha256sum <${host.pool}/snapshots/${id}/${IMAGE.uid}/volume.img`);
    const before = content('s1');
    const restored = BOTH.map((volume, at) => ({ ...volume, uid: `v9-${at}` }));
    for (const [at, volume] of restored.entries()) {
      const from = { snapshot: 's2', uid: `v5-${at}` };
      await host.host.volume({ type: 'restore', volume, from, mayUseUp: true });
    }
    const image = host.sh(`stat -c %i ${host.pool}/snapshots/s2/${IMAGE.uid}/volume.img`);
    for (const [at, volume] of isUsedUp ? restored.entries() : []) {
      const found = await host.store.find(volume);
      if (found !== undefined) await snapshots.useUp({ snapshot: 's2', uid: `v5-${at}` }, found);
    }
    await host.start(restored);
    t.same([host.data(), host.sh('stat -L -c %i var.img') === image], [data, isUsedUp]);
    host.sh(
      'echo newer | tee -a var.img persist/db/table persist/tool; chmod 600 persist/pipe; chown -h 5 persist/link',
    );
    t.same([content('s1'), (await snapshots.has('s2')) && content('s2')], [before, !isUsedUp && before]);
  });
}

await t.test('data is set aside with its path, and empty folders are not', async (t) => {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const nested = { ...SHARE, declared: { path: 'storage/var/lib' } };
  await host.store.create(nested);
  host.sh('mkdir -p storage/var; mv persist storage/var/lib');
  await host.start([nested]);
  await host.leave();
  host.sh('mkdir -p storage/var/lib/ssh');
  await host.start([nested]);
  t.match(host.sh('ls -d ../.wiki@*/* ../.wiki@*/storage/var/lib/tool'), /^\S+\/storage\n\S+\/tool$/);
});
