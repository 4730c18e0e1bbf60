/** Volumes move between pools, at rest and under a real QEMU whose monitor writes to them. It needs root. */
import { randomBytes } from 'node:crypto';
import { chmod, chown, mkdtemp, open, readdir, readFile, readlink, rm, statfs, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exec } from '@n3x/agent/base/exec';
import { processIdentity } from '@n3x/agent/base/process-identity';
import { findDisk, isOnCopy } from '@n3x/agent/drivers/guests/guest-disks';
import { withControl } from '@n3x/agent/drivers/guests/guest-pause';
import { type DiskGuest, diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { findStorageDaemon } from '@n3x/agent/drivers/microvm/storage-daemon';
import { LivePoolCopy } from '@n3x/agent/drivers/storage/pool-moves/live-pool-copy';
import { PoolMover } from '@n3x/agent/drivers/storage/pool-moves/pool-mover';
import { LoopStore } from '@n3x/agent/drivers/storage/pools/blocks/test-loop-store';
import { LiveCopies } from '@n3x/agent/drivers/storage/snapshots/live-copies';
import { writeStamp } from '@n3x/agent/drivers/storage/volumes/stamp';
import { VolumeStore } from '@n3x/agent/drivers/storage/volumes/volume-store';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { keptGuest } from '../snapshots/kept-guests.ts';
import { loopDisk, tool } from './loop-disk.ts';

const MIB = 1_048_576;
const NOBODY = 65_534;
const WAIT_MS = 120_000;
const UID = 'v1-0';
const GUEST = { name: 'db', isCached: false };

t.setTimeout(20 * 60_000);
const disks = { slow: await loopDisk('ext4', 128, '-b', '4096', '-m', '0'), fast: await loopDisk('xfs', 320) };
t.teardown(() => Promise.all(Object.values(disks).map((disk) => disk.remove())));
for (const { path } of Object.values(disks)) await chmod(dirname(path), 0o755);

const failureOf = (work: Promise<void>) => work.catch((error: unknown) => error);

/** A host with the pools `slow`, `fast` and `thin`. Its volume has 32 MiB, of which 8 are data, and is in `first`. */
async function hostOf(t: Test, first = 'slow', name = 'data') {
  const slow = await mkdtemp(join(disks.slow.path, 'pool-'));
  const fast = await mkdtemp(join(disks.fast.path, 'pool-'));
  const paths = { slow, fast, thin: join(fast, 'thin') };
  const loops = await LoopStore.pool(t, paths.thin);
  for (const path of [slow, fast, loops.store.place]) await chmod(path, 0o755);
  const pools = Object.entries(paths).map(([pool, path]) => ({ name: pool, path }));
  const store = new VolumeStore({ pools, exec, own: (path) => chown(path, NOBODY, NOBODY) });
  const driverOf = store.driver.bind(store);
  store.driver = (pool) => (pool === 'thin' ? loops.pool : driverOf(pool));
  const volume = (pool: string) => ({ uid: UID, name, pool, sizeMib: 32, fsType: 'none' }) as const;
  const image = (pool: string) => join(store.pool(pool), UID, 'volume.img');
  const expected = Buffer.concat([randomBytes(8 * MIB), Buffer.alloc(24 * MIB)]);
  await store.create(volume(first));
  {
    await using file = await open(image(first), 'r+');
    await file.write(expected.subarray(0, 8 * MIB));
  }
  let guest: DiskGuest | undefined;
  const link = join(fast, 'data.img');
  const newMover = () =>
    new PoolMover({
      store,
      copies: new LiveCopies({ log: () => undefined, fatal: () => undefined }),
      guests: () => ({ hold: (_name, work) => work(guest) }),
      linkOf: async () => link,
      onChange: () => undefined,
    });
  const mover = newMover();
  t.teardown(async () => {
    await guest?.end();
    await mover.discard(volume('slow'));
    for (const path of [slow, fast]) await rm(path, { recursive: true });
  });
  let written = 0;
  const host = {
    store,
    mover,
    newMover,
    volume,
    image,
    link,
    loops,
    expected,
    async start(file = image(first)): Promise<DiskGuest> {
      guest = await diskGuest([file], ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']);
      return guest;
    },
    async startServed(): Promise<DiskGuest> {
      guest = await keptGuest(fast, store, [{ ...volume(first), writer: 0 }], 'cloud-hypervisor');
      return guest;
    },
    /** One more write, which is not aligned with the blocks of a copy. */
    async write(): Promise<void> {
      const offset = ((++written * 7_919) % 2_000) * 5_120;
      await guest?.write(0, offset, 1_024, 1 + (written % 251));
      expected.fill(1 + (written % 251), offset, offset + 1_024);
    },
    async whileWriting(work: () => Promise<unknown>): Promise<void> {
      let isOver = false;
      const writeAll = async () => {
        while (!isOver) await host.write();
      };
      const finish = () => {
        isOver = true;
      };
      await Promise.all([writeAll(), work().finally(finish)]);
    },
    copy: (from: string, pool: string, move: number) =>
      mover.copy({ type: 'copyToPool', volume: volume(from), pool, move, ...(guest && { guest: GUEST }) }),
    switch: (from: string, move: number) =>
      mover.switch({ type: 'switch', volume: volume(from), move, ...(guest && { guest: GUEST }) }),
    /** Each image as `POOL MOVE`, and each copy as `copy in POOL`. */
    async found(): Promise<string[]> {
      const { volumes, copies } = await store.list(() => undefined);
      return [
        ...volumes.map(({ pool, move = 0 }) => `${pool} ${move}`),
        ...copies.map(({ pool }) => `copy in ${pool}`),
      ];
    },
    async has(pool: string): Promise<void> {
      await tool('dd', `if=${image(pool)}`, 'iflag=nocache', 'count=0', 'status=none');
      t.ok((await readFile(image(pool))).equals(expected), `${pool} has all ${written} writes`);
    },
    async isTidy(successors: number): Promise<void> {
      const nodes = JSON.stringify(await guest?.ask('query-named-block-nodes', { flat: true }));
      t.same(await guest?.ask('query-jobs'), []);
      t.equal(nodes.match(/"node-name":"n3x-/g)?.length ?? 0, successors);
      t.match(await guest?.ask('query-status'), { running: true });
    },
  };
  return host;
}

for (const [from, to] of [
  ['slow', 'thin'],
  ['thin', 'fast'],
] as const) {
  await t.test(`a volume at rest moves from ${from} to ${to}, and keeps its holes`, async (t) => {
    const host = await hostOf(t, from);
    await host.copy(from, to, 5);
    t.same(await host.found(), [`${from} 0`, `copy in ${to}`]);
    await host.switch(from, 5);
    t.same((await host.found()).sort(), [`${from} 0`, `${to} 5`].sort());
    await host.has(to);
    t.ok(((await host.store.find(host.volume(to)))?.usedBytes ?? Infinity) < 10 * MIB);
  });
}

await t.test('a start of its VM ends the copy of a volume at rest', async (t) => {
  const host = await hostOf(t);
  await host.copy('slow', 'fast', 5);
  host.mover.starts(UID);
  t.match(await failureOf(host.switch('slow', 5)), { reason: /^(Cancelled|CopyBroken)$/ });
  await until('the copy is gone', WAIT_MS, async () => (await host.found()).join() === 'slow 0');
});

await t.test('a guest writes through moves between files and devices, and lets go of each old image', async (t) => {
  const host = await hostOf(t);
  const guest = await host.start();
  let from = 'slow';
  for (const [at, to] of ['fast', 'thin', 'slow'].entries()) {
    await host.whileWriting(() => host.copy(from, to, 5 + at));
    await host.write();
    await host.switch(from, 5 + at);
    await host.write();
    await host.has(to);
    await host.isTidy(1);
    t.equal(await readlink(host.link), host.image(to));
    t.equal((await withControl(guest, (control) => findDisk(control, guest, host.image(to))))?.device, 'vd0');
    if (to === 'thin') t.ok((await host.loops.store.writtenBytes(dirname(host.image(to)))) < 20 * MIB, 'no zeros');
    await host.store.remove(host.volume(from));
    t.notMatch(await tool('ls', '-l', `/proc/${guest.pid}/fd`), /deleted/);
    t.same(
      (await readdir(dirname(host.image(to)))).filter((name) => /copy|switch/.test(name)),
      [],
    );
    from = to;
  }
});

await t.test('the storage daemon of a guest moves its disk, and lets go of each old image', async (t) => {
  const host = await hostOf(t);
  const guest = await host.startServed();
  const daemon = await findStorageDaemon(`/proc/${guest.pid}/cwd`);
  let from = 'slow';
  for (const [at, to] of ['fast', 'thin', 'slow'].entries()) {
    await host.copy(from, to, 5 + at);
    await host.write();
    await host.switch(from, 5 + at);
    await host.write();
    await host.has(to);
    await host.store.remove(host.volume(from));
    t.notMatch(await tool('ls', '-l', `/proc/${daemon}/fd`), /img \(deleted/);
    t.equal(((await guest.ask('query-named-block-nodes')) as unknown[]).length, 3, 'an outlet, a disk and its file');
    from = to;
  }
});

await t.test('the variables of UEFI move with the size that their guest sees', async (t) => {
  const host = await hostOf(t, 'slow', 'n3x-efi');
  const guest = await host.start(`${host.image('slow')},size=${16 * MIB}`);
  for (const [at, [from, to]] of (
    [
      ['slow', 'fast'],
      ['fast', 'slow'],
    ] as const
  ).entries()) {
    await host.copy(from, to, 5 + at);
    await host.switch(from, 5 + at);
    await host.write();
    await host.has(to);
    t.equal((await withControl(guest, (control) => findDisk(control, guest, host.image(to))))?.bytes, 16 * MIB);
    await host.store.remove(host.volume(from));
  }
});

await t.test('a target that fills fails the move, and no write of the guest', async (t) => {
  const host = await hostOf(t, 'fast');
  const guest = await host.start();
  await host.copy('fast', 'slow', 5);
  const { bavail, bsize } = await statfs(disks.slow.path);
  await tool('fallocate', '-l', String(bavail * bsize - MIB), join(host.store.pool('slow'), 'filler'));
  await guest.write(0, 16 * MIB, 8 * MIB, 7);
  host.expected.fill(7, 16 * MIB, 24 * MIB);
  await t.rejects(host.switch('fast', 5));
  await until('the copy is gone', WAIT_MS, async () => (await host.found()).join() === 'fast 0');
  await host.write();
  await host.has('fast');
  await host.isTidy(0);
  t.match(await failureOf(host.copy('fast', 'slow', 6)), { reason: 'DiskFull', retriable: false });
});

await t.test('a copy that lacks a write fails the move, and trims do not', async (t) => {
  const host = await hostOf(t);
  const guest = await host.start();
  const { check } = LivePoolCopy.prototype;
  let beforeCheck = async (): Promise<unknown> => {
    await guest.write(0, 20 * MIB, 4_096, 9);
    await using copy = await open(join(await host.store.directory(host.volume('fast'), 'copy'), 'volume.img'), 'r+');
    const hasArrived = async () => (await copy.read(Buffer.alloc(1), 0, 1, 20 * MIB)).buffer[0] === 9;
    await until('the write has arrived', WAIT_MS, hasArrived);
    return await copy.write(Buffer.alloc(512), 0, 512, 20 * MIB);
  };
  t.capture(LivePoolCopy.prototype, 'check', async function (this: LivePoolCopy, signal) {
    await beforeCheck();
    await check.call(this, signal);
  });
  t.match(await failureOf(host.copy('slow', 'fast', 5)), { reason: 'CopyBroken', retriable: false });
  host.expected.fill(9, 20 * MIB, 20 * MIB + 4_096);
  t.same(await host.found(), ['slow 0']);
  await host.has('slow');
  await host.isTidy(0);
  beforeCheck = async () => {
    await guest.write(0, MIB, MIB, 5);
    return await guest.ask('human-monitor-command', { 'command-line': `qemu-io vd0 "discard -q ${MIB + 4_096} 200k"` });
  };
  for (const [at, to] of ['fast', 'thin'].entries()) await t.resolves(host.copy('slow', to, 6 + at));
});

await t.test('a discard ends the job, and leaves the guest on its disk', async (t) => {
  const host = await hostOf(t);
  await host.start();
  await host.copy('slow', 'fast', 5);
  await host.mover.discard(host.volume('fast'));
  await host.write();
  t.same(await host.found(), ['slow 0']);
  await host.has('slow');
  await host.isTidy(0);
});

for (const hasPivoted of [true, false]) {
  await t.test(
    `n3xd and its script die ${hasPivoted ? 'after' : 'before'} the pivot, and the next one settles that`,
    async (t) => {
      const host = await hostOf(t);
      const guest = await host.start();
      await host.copy('slow', 'fast', 5);
      await host.write();
      const copy = await host.store.directory(host.volume('fast'), 'copy');
      await writeStamp(copy, { format: 1, uid: UID, name: 'data', sizeMib: 32, fsType: 'none', epoch: 0, move: 5 });
      const names = { vm: 'db', pid: guest.pid, process: await processIdentity(guest.pid), node: 'n3x-disk-5' };
      const record = { ...names, link: host.link, copy, volume: dirname(host.image('fast')), resumes: true };
      await writeFile(join(copy, 'switch.json'), JSON.stringify(record));
      await guest.ask('stop');
      if (hasPivoted) await guest.ask('job-complete', { id: 'n3x-copy-0' });
      if (hasPivoted)
        await until('the pivot', WAIT_MS, async () => /concluded/.test(JSON.stringify(await guest.ask('query-jobs'))));
      t.equal(await withControl(guest, isOnCopy), hasPivoted);
      await host.newMover().discard(host.volume('fast'));
      t.equal(await withControl(guest, isOnCopy), false);
      t.same(await host.found(), hasPivoted ? ['slow 0', 'fast 5'] : ['slow 0']);
      t.match(await guest.ask('query-status'), { running: true });
      await host.write();
      await host.has(hasPivoted ? 'fast' : 'slow');
    },
  );
}
