/** Full copies of the volumes of a real QEMU on ext4, and everything that can interrupt them. */
import { chmod, chown, mkdtemp, readdir, readFile, rm, stat, statfs, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { readProcess } from '@n3x/agent/base/process-identity';
import { supportsViews } from '@n3x/agent/drivers/guests/disk-bitmaps';
import { SUCCESSOR_PREFIX, startSuccessor } from '@n3x/agent/drivers/guests/disk-mirrors';
import { announceSize } from '@n3x/agent/drivers/guests/guest-disks';
import { withControl } from '@n3x/agent/drivers/guests/guest-pause';
import { diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { SnapshotDriver } from '@n3x/agent/drivers/storage/snapshots/snapshot-driver';
import { VolumeDriver } from '@n3x/agent/drivers/storage/volume-driver';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import type { VolumeOutcome } from '@n3x/core/ports/volumes';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { loopDisk, tool } from '../pools/loop-disk.ts';
import { OK, volumeOf } from './subject.ts';

const MIB = 1_048_576;
const BLOCK = 4_096;
const NOBODY = 65_534;
const WAIT_MS = 120_000;
const journal = { log: () => undefined, fatal: () => undefined };

t.setTimeout(10 * 60_000);
const ext4 = await loopDisk('ext4', 256, '-b', '4096', '-m', '0');
const xfs = await loopDisk('xfs', 320);
t.teardown(() => Promise.all([ext4.remove(), xfs.remove()]));
for (const { path } of [ext4, xfs]) await chmod(dirname(path), 0o755);

type Hook = (() => Promise<unknown>) | undefined;

/** A host whose unprivileged QEMU has two volumes of 32 MiB. The second one is in `secondPool`. */
async function hostOf(t: Test, secondPool = 'default') {
  const slow = await mkdtemp(join(ext4.path, 'pool-'));
  const fast = await mkdtemp(join(xfs.path, 'pool-'));
  for (const path of [slow, fast]) await chmod(path, 0o755);
  const waiting = new Map<number, (outcome: VolumeOutcome) => void>();
  const onDone = (token: number, outcome: VolumeOutcome) => waiting.get(token)?.(outcome);
  const volumes = new VolumeDriver({
    pools: [
      { name: 'default', path: slow, reserveMib: 16 },
      { name: 'fast', path: fast },
    ],
    hostName: 'n1',
    journal,
    onDone,
    onObserved: () => undefined,
    own: (path) => chown(path, NOBODY, NOBODY),
    source: () => ({ name: 'n2', open: () => Promise.reject(new Error('nothing is fetched')) }),
  });
  const { store } = volumes;
  const both = [volumeOf('v1-0', 32), { ...volumeOf('v1-1', 32), pool: secondPool }] as const;
  for (const volume of both) await store.create(volume);
  const images = both.map(({ pool, uid }) => join(store.pool(pool), uid, 'volume.img'));
  const guest = await diskGuest(images, ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']);
  const jobs = async () => JSON.stringify(await guest.ask('query-jobs'));
  /** Each runs once: after the moment, before and after the copy of the first volume. */
  const hooks: { copying?: Hook; copied?: Hook } = {};
  const fire = async (name: keyof typeof hooks): Promise<void> => {
    const hook = hooks[name];
    hooks[name] = undefined;
    await hook?.();
  };
  const pool = store.driver('default');
  const clone = pool.clone.bind(pool);
  pool.clone = async (pair) => {
    await fire('copying');
    await clone(pair);
    await fire('copied');
  };
  const driver = new SnapshotDriver({
    volumes: store,
    snapshots: volumes.snapshots,
    journal,
    onDone,
    onObserved: () => undefined,
    guests: { hold: (_name, work) => work(guest) },
    copying: async () => (guest.notes.has('copying') ? [guest] : []),
    fetch: () => Promise.reject(new Error('nothing is fetched')),
  });
  t.teardown(async () => {
    await Promise.all([driver.close(), volumes.close(), guest.end()]);
    for (const path of [slow, fast]) await rm(path, { recursive: true });
  });
  const act = (action: SnapshotAction) =>
    new Promise<VolumeOutcome>((resolve) => {
      waiting.set(waiting.size, resolve);
      driver.perform(waiting.size - 1, action);
    });
  return {
    guest,
    images,
    hooks,
    act,
    driver,
    store,
    both,
    path: slow,
    take: (id = 's2') => act({ type: 'take', id, vm: 'db', volumes: both.map((one) => ({ ...one, writer: 0 })) }),
    copies: (id = 's2') => both.map(({ pool, uid }) => join(store.pool(pool), 'snapshots', id, uid, 'volume.img')),
    /** Takes all room of the pool but `leftMib`. */
    async fill(leftMib: number): Promise<void> {
      const { bavail, bsize } = await statfs(slow);
      await tool('fallocate', '-l', String(bavail * bsize - leftMib * MIB), join(slow, 'filler'));
    },
    /** Checks that the guest runs, that none of its writes has failed, and that only these snapshots are left. */
    async isTidy(...snapshots: string[]): Promise<void> {
      t.equal(await jobs(), '[]');
      t.notMatch(JSON.stringify(await guest.ask('query-named-block-nodes')), /name":"n3x-|mirror_top/);
      t.match(await guest.ask('query-status'), { running: true });
      t.notMatch(JSON.stringify(await guest.ask('query-blockstats')), /"failed_wr_operations":[1-9]/);
      t.same([...guest.notes], []);
      t.same((await readdir(join(slow, 'snapshots')).catch(() => [])).sort(), snapshots);
      t.notMatch((await readdir(join(slow, 'v1-0'))).join(), /snapshot/);
    },
  };
}

async function areEqual(ones: readonly string[], others: readonly string[]): Promise<boolean> {
  const [a, b] = await Promise.all([ones, others].map((paths) => Promise.all(paths.map((path) => readFile(path)))));
  return Buffer.concat(a ?? []).equals(Buffer.concat(b ?? []));
}

for (const secondPool of ['default', 'fast']) {
  await t.test(`two volumes have the moment before their copy, with the second in ${secondPool}`, async (t) => {
    const host = await hostOf(t, secondPool);
    const { guest } = host;
    const before = await Promise.all(host.images.map((image) => readFile(image)));
    // Write number n goes to the drive n % 2. They are scattered, and not aligned with the blocks of the copy.
    const write = (n: number) => [n % 2, 8 * MIB + ((n * 7_919) % 2_000) * 5_120, 1_024, 1 + (n % 251)] as const;
    let written = 0;
    let isOver = false;
    const writing = (async () => {
      while (!isOver) {
        // The monitor also writes while the machine is paused. A guest does not.
        if (JSON.stringify(await guest.ask('query-status')).includes('"running":false')) continue;
        await guest.write(...write(written));
        written += 1;
      }
    })();
    await until('the guest writes', WAIT_MS, async () => written > 20);
    let atCopy = 0;
    host.hooks.copying = () => {
      atCopy = written;
      return until('the guest writes during the copy', WAIT_MS, async () => written > atCopy + 20);
    };
    t.same(await host.take(), OK);
    const atEnd = written;
    await until('the guest writes on', WAIT_MS, async () => written > atEnd + 20);
    isOver = true;
    await writing;
    const copies = await Promise.all(host.copies().map((path) => readFile(path)));
    const writes = Array.from({ length: written }, (_, n) => write(n));
    const moment = writes.findLastIndex(([drive, offset, , value]) => copies[drive]?.[offset] === value) + 1;
    for (const [drive, offset, bytes, value] of writes.slice(0, moment))
      before[drive]?.fill(value, offset, offset + bytes);
    t.ok(moment > 20 && moment <= atCopy + 1, `the snapshot has ${moment} of ${written} writes`);
    t.ok(
      Buffer.concat(copies).equals(Buffer.concat(before)),
      'it has all writes before its last one, and nothing else',
    );
    for (const [at, path] of host.copies().entries()) {
      const copy = await stat(path);
      const image = await stat(host.images[at] ?? '');
      t.same([copy.mode & 0o777, copy.nlink], [0o440, 1]);
      if (at === 0) t.equal(copy.uid, 0, 'QEMU cannot open the copy again');
      t.ok(copy.blocks <= image.blocks + 64, 'it is sparse');
    }
    await host.isTidy('s2');
  });
}

await t.test('what the guest overwrites, zeroes or adds after the request is not in the snapshot', async (t) => {
  const host = await hostOf(t);
  const { guest } = host;
  await guest.write(0, 16 * MIB, 4 * MIB, 1);
  const before = await Promise.all(host.images.map((image) => readFile(image)));
  host.hooks.copying = async () => {
    await guest.write(0, 16 * MIB + 512, MIB, 2);
    await guest.ask('human-monitor-command', { 'command-line': `qemu-io vd0 "write -q -z -u ${18 * MIB} ${MIB}"` });
    await guest.write(0, 24 * MIB, 3 * MIB, 3);
  };
  host.hooks.copied = () => guest.write(1, 24 * MIB, BLOCK, 4);
  t.same(await host.take(), OK);
  t.ok(Buffer.concat(await Promise.all(host.copies().map((path) => readFile(path)))).equals(Buffer.concat(before)));
  await host.isTidy('s2');
});

await t.test('a QEMU without views gives one moment too, which is the end of the copy', async (t) => {
  const host = await hostOf(t);
  const { guest } = host;
  await guest.ask('object-add', { 'qom-type': 'iothread', id: 'io' });
  const hasViews = await withControl(guest, supportsViews);
  host.hooks.copied = () => guest.write(0, 24 * MIB, BLOCK, 4);
  t.same(await host.take(), OK);
  t.equal(await areEqual(host.copies(), host.images), !hasViews);
  await host.isTidy('s2');
});

await t.test('the copy leaves the reserve, and the room of the volumes', async (t) => {
  const host = await hostOf(t);
  await host.fill(48);
  const refusal = { reason: 'DiskFull', message: /keeps 16 MiB in reserve and \d\d MiB for its volumes/ };
  t.match(await host.take(), refusal);
  await rm(join(host.path, 'filler'));
  host.hooks.copying = () => host.fill(48);
  t.match(await host.take(), refusal, 'also when the room goes during the copy');
  t.equal(host.hooks.copying, undefined);
  await host.isTidy();
});

await t.test('a view that somebody else ends gives no snapshot', async (t) => {
  const host = await hostOf(t);
  host.hooks.copying = async () => {
    await host.guest.write(0, 0, BLOCK, 1);
    for (const { id } of (await host.guest.ask('query-block-exports')) as { id: string }[])
      await host.guest.ask('block-export-del', { id, mode: 'hard' });
  };
  t.match(await host.take(), { ok: false, message: /the snapshot (?:cannot be read|has ended)/ });
  await host.isTidy();
});

await t.test('a drop ends the copy, and the control socket is free during it', async (t) => {
  const host = await hostOf(t);
  let dropped: Promise<VolumeOutcome> | undefined;
  host.hooks.copying = async () => {
    t.match(await withControl(host.guest, (control) => control.execute('query-status')), { running: true });
    dropped = host.act({ type: 'drop', id: 's2' });
  };
  t.match(await host.take(), { reason: 'Cancelled' });
  t.same(await dropped, OK);
  await host.isTidy();
});

await t.test('a guest that ends leaves no snapshot', async (t) => {
  const host = await hostOf(t);
  host.hooks.copying = () => host.guest.end();
  t.match(await host.take(), { ok: false, message: /^db has stopped while its volumes were copied/ });
  t.same([await readdir(join(host.path, 'snapshots')), [...host.guest.notes]], [[], []]);
});

await t.test('a frozen guest stays frozen, and loses its views after its thaw', async (t) => {
  t.setTimeout(2 * WAIT_MS);
  const host = await hostOf(t);
  host.hooks.copying = async () => process.kill(host.guest.pid, 'SIGSTOP');
  t.match(await host.take(), { ok: false, message: /^db is frozen, as when its host has no lease/ });
  t.equal((await readProcess(host.guest.pid))?.state, 'T');
  process.kill(host.guest.pid, 'SIGCONT');
  t.same(await host.act({ type: 'drop', id: 's2' }), OK);
  await host.isTidy();
});

await t.test('the next n3xd removes the jobs of an earlier one', async (t) => {
  const host = await hostOf(t);
  const image = join(host.path, 'left');
  await writeFile(image, '');
  await truncate(image, 32 * MIB);
  await chown(image, NOBODY, NOBODY);
  await host.guest.note('copying', true);
  const options = { isDevice: false, isDirect: false, mayUseIoUring: false, isCut: false, way: 'fine' } as const;
  const volume = { name: 'data', image: host.images[0] ?? '' };
  await startSuccessor(host.guest, volume, { ...options, image, node: `${SUCCESSOR_PREFIX}1` });
  host.driver.start();
  await until('the jobs are removed', WAIT_MS, async () => host.guest.notes.size === 0);
  await host.isTidy();
});

await t.test('one guest gets two copies at a time, and a growth ends a copy', async (t) => {
  const host = await hostOf(t);
  await host.guest.write(1, 32 * MIB - BLOCK, BLOCK, 9);
  t.same(await Promise.all([host.take('s2'), host.take('s3')]), [OK, OK]);
  for (const id of ['s2', 's3']) t.ok(await areEqual(host.copies(id), host.images));
  host.hooks.copying = async () => {
    await host.store.grow({ ...host.both[0], sizeMib: 40 });
    await announceSize(host.guest, host.images[0] ?? '', 40 * MIB);
  };
  t.match(await host.take('s4'), { ok: false, message: /^the snapshot has ended/ });
  await host.isTidy('s2', 's3');
});

await t.test('a volume that QEMU does not have is refused', async (t) => {
  const host = await hostOf(t);
  const other = { ...volumeOf('v3-0'), writer: 0 };
  await host.store.create(other);
  const volumes = [{ ...host.both[0], writer: 0 }, other];
  t.match(await host.act({ type: 'take', id: 's2', vm: 'db', volumes }), { message: /has no drive with the volume/ });
  await host.isTidy();
});
