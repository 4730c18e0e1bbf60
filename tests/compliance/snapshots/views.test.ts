/** Views and dirty bitmaps of a real QEMU, on real file systems, and the layers that replicas make of them. */
import { chmod, open, readdir, readFile, rm, stat, statfs, truncate } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { readProcess } from '@n3x/agent/base/process-identity';
import { announceSize } from '@n3x/agent/drivers/guests/guest-disks';
import type { DiskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { readReceipt, writeReceipt } from '@n3x/agent/drivers/storage/copy/copy-receipt';
import * as fc from 'fast-check';
import t, { type Test } from 'tap';
import { until } from '../../e2e/until.ts';
import { loopDisk, tool } from '../pools/loop-disk.ts';
import { type ViewHost, ViewHosts } from './view-hosts.ts';

const MIB = 1_048_576;
const BLOCK = 4_096;
const SIZE = 48 * MIB;
const DAY_MS = 86_400_000;
/** Otherwise the kernel writes the tables of a new ext4 in the background. */
const QUIET = 'lazy_itable_init=0,lazy_journal_init=0';

t.setTimeout(20 * 60_000);
const disks = {
  ext4: await loopDisk('ext4', 700, '-b', '4096', '-m', '0'),
  xfs: await loopDisk('xfs', 1024),
  btrfs: await loopDisk('btrfs', 1024),
};
t.teardown(() => Promise.all(Object.values(disks).map((disk) => disk.remove())));
for (const { path } of Object.values(disks)) await chmod(dirname(path), 0o755);

/** Hosts whose volumes have a hole after each block, and so thousands of extents. */
async function aged(t: Test, type: keyof typeof disks, to: keyof typeof disks = type): Promise<ViewHosts> {
  const { path } = disks[type];
  const hosts = await ViewHosts.create(t, path, disks[to].path, SIZE / MIB);
  const script =
    'open(F, "+<", $ARGV[0]); for (0 .. 4999) { sysseek(F, $_ * 8192, 0); syswrite(F, pack("N", $_ + 1) x 1024) }';
  for (const at of [0, 1]) await tool('sh', '-ec', `perl -e '${script}' "$0"; sync "$0"`, hosts.image(at));
  return hosts;
}

async function has(host: ViewHost, id: string, contents: readonly Buffer[]): Promise<boolean> {
  for (const [at, content] of contents.entries()) if (!(await host.read(id, `v1-${at}`)).equals(content)) return false;
  return true;
}

/** The names of all that n3x has in a QEMU. */
async function leftIn(guest: DiskGuest): Promise<string[]> {
  const answers = await Promise.all(
    ['query-named-block-nodes', 'query-jobs', 'query-block-exports'].map((one) => guest.ask(one)),
  );
  return [...new Set(JSON.stringify(answers).match(/n3x-(?:view|slot|mark)[\w-]+/g))];
}

for (const type of ['ext4', 'xfs', 'btrfs'] as const) {
  await t.test(`${type}: a view keeps its moment without a pause, and its mark outlasts it and n3xd`, async (t) => {
    const hosts = await aged(t, type);
    const guest = await hosts.start();
    const before = await hosts.contents();
    await hosts.take('s1');
    const observed = await hosts.source.observed('s1');
    t.has(observed, { isWhole: true, isView: true, moment: { consistency: 'running' } });
    t.equal(observed?.moment?.pausedMs, undefined);
    await guest.write(0, 3 * BLOCK, BLOCK, 7);
    await hosts.restartDaemons();
    t.ok(await has(hosts.source, 's1', before));
    const view = await hosts.source.volumes.snapshots.partOrView({ snapshot: 's1', uid: 'v1-0' });
    await using reader = await view?.view?.open();
    const start = Buffer.alloc(MIB);
    await reader?.read([{ offset: 0, length: MIB }], start);
    t.ok(before[0]?.subarray(0, MIB).equals(start), 'also in one read of saved and unsaved blocks');
    t.equal(await hosts.source.volumes.snapshots.part({ snapshot: 's1', uid: 'v1-0' }), undefined, 'it is no image');
    await hosts.source.must({ type: 'release', id: 's1' });
    t.notHas(await hosts.source.observed('s1'), { isWhole: true });
    await t.rejects(hosts.source.read('s1', 'v1-0'), { message: /the snapshot has ended/ });
    await guest.io(0, `discard -q ${MIB} ${MIB}`);
    await hosts.take('s2');
    t.same(await hosts.source.changes('s1', 's2', 'v1-0'), [
      { offset: 3 * BLOCK, length: BLOCK },
      { offset: MIB, length: MIB },
    ]);
    t.same(await hosts.source.changes('s1', 's2', 'v1-1'), []);
    for (const id of ['s1', 's2']) await hosts.source.must({ type: 'drop', id });
    t.same([await leftIn(guest), await readdir(join(hosts.paths[0], 'snapshots'))], [[], []]);
  });

  await t.test(`${type}: a lasting snapshot beside a view has the moment before its clone`, async (t) => {
    const hosts = await aged(t, type);
    const guest = await hosts.start();
    const first = await hosts.contents();
    await hosts.take('s1');
    await guest.write(1, 0, MIB, 1);
    const second = await hosts.contents();
    const pool = hosts.source.volumes.store.driver('default');
    const clone = pool.clone.bind(pool);
    pool.clone = async (pair) => {
      for (const drive of [0, 1]) await guest.write(drive, 5 * BLOCK, 3 * MIB, 9);
      await guest.io(0, `write -q -z -u ${8 * MIB} ${MIB}`);
      await clone(pair);
    };
    await hosts.take('s2', {});
    await guest.write(0, 0, BLOCK, 3);
    t.ok(await has(hosts.source, 's1', first));
    await hosts.source.must({ type: 'drop', id: 's1' });
    t.same(await leftIn(guest), []);
    await hosts.stop();
    t.ok(await has(hosts.source, 's2', second), 'it outlives its guest');
    t.notOk((await hosts.contents())[0]?.equals(second[0] ?? Buffer.alloc(0)));
  });
}

await t.test('a replica is a layer, which goes into the file of its base', async (t) => {
  const hosts = await aged(t, 'xfs');
  const guest = await hosts.start();
  const imageOf = (id: string) => join(hosts.paths[1], 'snapshots', id, 'v1-0/volume.img');
  t.has(await hosts.round('s1'), { way: 'full' });
  const { ino } = await stat(imageOf('s1'));
  await guest.write(0, 0, BLOCK, 1);
  t.has(await hosts.round('s2', 's1'), { way: 'changes', sentBytes: BLOCK });
  const second = await hosts.contents();
  await guest.write(0, MIB, BLOCK, 2);
  await hosts.take('s3');
  await hosts.target.must(hosts.fetchOf('s3', 's2'));
  t.equal((await stat(imageOf('s2'))).ino, ino);
  t.ok(await has(hosts.target, 's3', await hosts.contents()));
  t.ok(await has(hosts.target, 's2', second), 'a base that is still needed keeps its data');
});

await t.test('on ext4, the replica of one changed block writes under 1 MiB', async (t) => {
  const from = await loopDisk('ext4', 400, '-b', '4096');
  const to = await loopDisk('ext4', 400, '-b', '4096', '-E', QUIET);
  t.teardown(() => Promise.all([from.remove(), to.remove()]));
  await chmod(dirname(from.path), 0o755);
  const hosts = await ViewHosts.create(t, from.path, to.path, SIZE / MIB);
  const guest = await hosts.start();
  // The aim is for one image. Each further one adds its own records, and their commits of the journal.
  hosts.both.pop();
  await guest.write(0, 0, SIZE, 7);
  await hosts.round('s1');
  /** The bytes that the target's disk has been given, with its journal. */
  const written = async () => {
    const script = 'sync -f "$0"; cat "/sys/dev/block/$(stat -c %Hd:%Ld "$0")/stat"';
    return Number((await tool('sh', '-ec', script, to.path)).trim().split(/\s+/)[6]) * 512;
  };
  for (const round of [2, 3, 4]) {
    await guest.write(0, round * MIB, BLOCK, round);
    const before = await written();
    await hosts.round(`s${round}`, `s${round - 1}`);
    t.has(hosts.target.received.at(-1), { way: 'changes', sentBytes: BLOCK });
    const bytes = (await written()) - before;
    t.ok(bytes < MIB, `${bytes} bytes`);
  }
  t.ok(await has(hosts.target, 's4', (await hosts.contents()).slice(0, 1)));
});

await t.test('a crash leads to a comparison', async (t) => {
  const hosts = await aged(t, 'xfs');
  const guest = await hosts.start();
  await hosts.round('s1');
  await guest.write(0, 0, BLOCK, 1);
  await hosts.stop();
  await hosts.start();
  t.has(await hosts.round('s2', 's1'), { way: 'compared' });
  t.ok(await has(hosts.target, 's2', await hosts.contents()));
});

await t.test('a host that returns after a failover begins with its old volume', async (t) => {
  const hosts = await aged(t, 'xfs');
  const guest = await hosts.start();
  await hosts.round('s1');
  const replica = await hosts.contents();
  await guest.write(0, 0, BLOCK, 1);
  await hosts.stop();
  await hosts.target.must(hosts.fetchOf('s1', undefined));
  await tool('sh', '-ec', `cd "$0"/snapshots; cp -a s1 s2; sed -i 's/"s1"/"s2"/' s2/snapshot.json`, hosts.paths[1]);
  await hosts.source.must(hosts.fetchOf('s2', 's1'));
  t.has(hosts.source.received[0], { way: 'compared', sentBytes: BLOCK });
  t.ok(await has(hosts.source, 's2', replica));
});

await t.test('rounds compare a slice each, and find a rotten block within a week', async (t) => {
  const hosts = await aged(t, 'xfs');
  await hosts.start();
  await hosts.round('s1');
  const directoryOf = (id: string) => join(hosts.paths[1], 'snapshots', id, 'v1-0');
  const age = async (id: string, days: number) => {
    const receipt = await readReceipt(directoryOf(id));
    const { doneBytes = 0 } = receipt?.compared?.slices ?? {};
    const compared = { atMs: 0, copies: 0, slices: { sinceMs: Date.now() - days * DAY_MS, doneBytes } };
    if (receipt !== undefined) await writeReceipt(directoryOf(id), { ...receipt, compared });
    return doneBytes;
  };
  {
    await using file = await open(join(directoryOf('s1'), 'volume.img'), 'r+');
    await file.write('rot', SIZE - 100);
  }
  await age('s1', 3.5);
  // The samples of a round may find it by chance.
  t.capture(Math, 'random', () => 0);
  t.has(await hosts.round('s2', 's1'), { way: 'changes' });
  t.equal((await hosts.target.observed('s2'))?.comparedPercent, 25, 'of both volumes');
  t.equal(Math.round((await age('s2', 100)) / MIB), SIZE / MIB / 2);
  await hosts.take('s3');
  await hosts.target.must(hosts.fetchOf('s3', 's2', 0));
  t.equal(Math.round((await age('s3', 7)) / MIB), SIZE / MIB / 2 + 1, 'a late comparison keeps its time limit');
  t.has(await hosts.round('s4', 's3'), { way: 'compared' });
  t.ok(await has(hosts.target, 's4', await hosts.contents()));
});

await t.test('a view gives way to a growth, and to a pool that loses its reserve', async (t) => {
  const hosts = await aged(t, 'ext4', 'xfs');
  const guest = await hosts.start();
  await hosts.take('s1');
  await truncate(hosts.image(0), SIZE + MIB);
  await announceSize(guest, hosts.image(0), SIZE + MIB);
  t.has(await hosts.source.observed('s1'), { isWhole: false, isView: true });
  await guest.write(0, SIZE, BLOCK, 1);
  await hosts.take('s2');
  t.same(await hosts.source.changes('s1', 's2', 'v1-0'), [{ offset: SIZE, length: BLOCK }]);
  t.has(await hosts.source.observed('s1'), { isWhole: false }, 'the next view does not bring it back');
  const { bavail, bsize } = await statfs(hosts.paths[0]);
  const filler = join(hosts.paths[0], 'filler');
  await tool('fallocate', '-l', String(bavail * bsize - 8 * MIB), filler);
  t.has(await hosts.source.observed('s2'), { isWhole: false, isView: true });
  await rm(filler);
});

await t.test('a trim passes a view, and the view takes no space for holes', async (t) => {
  const hosts = await ViewHosts.create(t, disks.ext4.path, disks.xfs.path, SIZE / MIB);
  const guest = await hosts.start();
  await guest.write(0, 0, 8 * MIB, 1);
  const before = await hosts.contents();
  const freeMib = async () => {
    await tool('sync', '-f', hosts.paths[0]);
    return ((await statfs(hosts.paths[0])).bavail * BLOCK) / MIB;
  };
  const atFirst = await freeMib();
  await hosts.take('s1');
  await guest.io(0, `discard -q 0 ${4 * MIB}`);
  await guest.io(0, `write -q -z -u ${8 * MIB} ${40 * MIB}`);
  await guest.io(1, `discard -q 0 ${SIZE}`);
  t.equal(Math.round(((await stat(hosts.image(0))).blocks * 512) / MIB), 4);
  t.ok(atFirst - (await freeMib()) < 2, 'the old data takes the place of what was trimmed');
  t.ok(await has(hosts.source, 's1', before));

  const { view } = (await hosts.source.volumes.snapshots.partOrView({ snapshot: 's1', uid: 'v1-0' })) ?? {};
  await view?.keepOnly([{ offset: 7 * MIB, length: MIB }]);
  await guest.write(0, 4 * MIB, 4 * MIB, 2);
  t.ok((await freeMib()) - atFirst > 1, 'it has freed and not saved what is no longer needed');
  await view?.confirm();
  await using reader = await view?.open();
  const read = async (offset: number) => {
    const byte = Buffer.alloc(1);
    await reader?.read([{ offset, length: 1 }], byte);
    return byte[0];
  };
  t.equal(await read(7 * MIB), 1);
  await t.rejects(read(5 * MIB), { message: /the snapshot has ended/ }, 'it never shows newer data instead');
});

await t.test('a view has all of a volume whose guest has not learnt of its growth', async (t) => {
  const hosts = await aged(t, 'ext4', 'xfs');
  await hosts.start();
  await truncate(hosts.image(0), SIZE + MIB);
  await hosts.round('s1');
  t.ok(await has(hosts.target, 's1', await hosts.contents()));
});

await t.test('on ext4, the view of a stopped VM is its file, until that changes', async (t) => {
  const hosts = await aged(t, 'ext4', 'xfs');
  await hosts.take('s1');
  t.ok(await has(hosts.source, 's1', await hosts.contents()));
  await hosts.source.must({ type: 'release', id: 's1' });
  await hosts.take('s2');
  t.same(await hosts.source.changes('s1', 's2', 'v1-0'), []);
  await (await hosts.start()).write(0, 0, BLOCK, 1);
  await t.rejects(hosts.source.read('s2', 'v1-0'), { message: /the snapshot has ended/ });
  await hosts.stop();
  await hosts.take('s3');
  t.equal(await hosts.source.changes('s2', 's3', 'v1-0'), undefined);
  t.notOk((await readFile(join(hosts.paths[0], 'snapshots/s3/v1-0/view.json'), 'utf8')).includes('qemu'));
});

await t.test('on ext4, a stopped VM needs no room for its backup', async (t) => {
  const hosts = await aged(t, 'ext4', 'xfs');
  const { bavail, bsize } = await statfs(hosts.paths[0]);
  await tool('fallocate', '-l', String(bavail * bsize - 8 * MIB), join(hosts.paths[0], 'filler'));
  await hosts.take('s1');
  t.ok(await has(hosts.source, 's1', await hosts.contents()));
});

const CHANGE = fc.record({
  verb: fc.constantFrom('write -q -P 5', 'write -q -P 6', 'write -q -z', 'write -q -z -u', 'discard -q'),
  drive: fc.nat(1),
  sector: fc.nat((SIZE - 3 * MIB) / 512),
  sectors: fc.constantFrom(1, 8, 9, 300, 4096),
});
type Change = typeof CHANGE extends fc.Arbitrary<infer T> ? T : never;
const WRITE: Change = { verb: 'write -q -P 5', drive: 0, sector: 0, sectors: 1 };
const ROUND = fc.record({
  before: fc.array(CHANGE, { maxLength: 4 }),
  during: fc.array(CHANGE, { maxLength: 4 }),
  fault: fc.constantFrom('none', 'none', 'guest before', 'guest during', 'stopped', 'n3xd', 'cut', 'base stays'),
});

for (const type of ['ext4', 'xfs', 'btrfs'] as const) {
  // On ext4, the view of a stopped guest is its file, and so ends with the first write after the start.
  const ending = type === 'ext4' ? ['guest during', 'stopped'] : ['guest during'];
  await t.test(`${type}: each replica equals its source, whatever crashes`, async (t) => {
    const hosts = await aged(t, type);
    await hosts.start();
    await hosts.round('s1');
    let base = 's1';
    let count = 1;
    const change = async (changes: readonly Change[]) => {
      for (const { verb, drive, sector, sectors } of changes)
        if (hosts.guest) await hosts.guest.io(drive, `${verb} ${sector * 512} ${sectors * 512}`);
    };
    for (const { before, during, fault } of await fc.sample(ROUND, {
      numRuns: fc.readConfigureGlobal().numRuns === undefined ? 14 : 100,
    })) {
      const id = `s${++count}`;
      await change(before);
      if (fault === 'guest before' || fault === 'stopped') await hosts.stop();
      if (fault === 'guest before') await hosts.start();
      const moment = await hosts.contents();
      await hosts.take(id);
      if (fault === 'guest during') await hosts.stop();
      if (hosts.guest === undefined) await hosts.start();
      await change([WRITE, ...during]);
      if (fault === 'cut' || fault === 'n3xd') {
        hosts.target.cutAfter = 100_000;
        await hosts.target.act(hosts.fetchOf(id, base));
        hosts.target.cutAfter = Infinity;
      }
      if (fault === 'n3xd') await hosts.restartDaemons();
      const { ok } = await hosts.target.act(hosts.fetchOf(id, base));
      t.equal(ok, !ending.includes(fault), `${id}: ${fault}`);
      await hosts.source.must({ type: 'release', id });
      if (ok && fault === 'base stays') t.ok(await has(hosts.target, id, moment));
      for (const host of [hosts.source, hosts.target]) await host.must({ type: 'drop', id: ok ? base : id });
      if (ok) t.ok(await has(hosts.target, id, moment));
      if (ok) base = id;
    }
  });
}

await t.test('QEMU survives views that begin and end in any order while writes are in flight', async (t) => {
  const hosts = await aged(t, 'ext4', 'xfs');
  const guest = await hosts.start();
  const burst = async () => {
    for (let at = 0; at < 8; at++) await guest.io(at % 2, `aio_write -q -P 7 ${at * 4 * MIB} ${8 * MIB}`);
  };
  for (let round = 0; round < 6; round++) {
    const ids = [`s${2 * round + 1}`, `s${2 * round + 2}`];
    for (const id of ids) await Promise.all([burst(), hosts.take(id)]);
    for (const id of round % 2 === 0 ? ids : ids.reverse())
      await Promise.all([burst(), hosts.source.must({ type: 'drop', id })]);
  }
  for (const drive of [0, 1]) await guest.io(drive, 'aio_flush');
  t.same(await leftIn(guest), []);
  t.notMatch(JSON.stringify(await guest.ask('query-blockstats')), /"failed_wr_operations":[1-9]/);
  await hosts.take('s20');
  await guest.ask('quit');
  await until('QEMU ends', 60_000, async () => (await readProcess(guest.pid)) === undefined);
});
