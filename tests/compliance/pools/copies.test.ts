/** Copies by ranges between real pools. N3X_COPY_RUNS sets the number of random histories for each pair of pools. */
import { randomBytes } from 'node:crypto';
import { readdir, rm, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { readReceipt, TRUST_MS, writeReceipt } from '@n3x/agent/drivers/storage/copy/copy-receipt';
import * as fc from 'fast-check';
import t from 'tap';
import { type Attempt, CopyHosts, type CopyPool, VOLUME } from './copy-hosts.ts';
import { loopDisk, tool } from './loop-disk.ts';

const KIB = 1_024;
const MIB = 1_048_576;
const RUNS = Number(process.env['N3X_COPY_RUNS'] ?? 3);
const COPY = `.${VOLUME.uid}.copy`;
const disks = {
  xfs: await loopDisk('xfs'),
  btrfs: await loopDisk('btrfs'),
  ext4: await loopDisk('ext4', 128),
  small: await loopDisk('ext4', 8),
};
const XFS = disks.xfs.path;
t.teardown(async () => {
  for (const disk of Object.values(disks)) await disk.remove();
});

function punch(pool: CopyPool, offset: number, length: number): Promise<string> {
  return tool('fallocate', '--punch-hole', `--offset=${offset}`, `--length=${length}`, pool.image());
}

/** A volume of `mib` with random data, whose snapshot s1 both hosts have. */
async function replicated(hosts: CopyHosts, mib: number): Promise<void> {
  await hosts.source.create(mib * MIB);
  await hosts.source.write(0, randomBytes(mib * MIB));
  await hosts.source.take('s1');
  await hosts.fetch('s1');
}

const edit = fc.record({
  kind: fc.constantFrom('write', 'write', 'write', 'zeros', 'hole', 'grow'),
  at: fc.nat(999),
  length: fc.oneof(
    fc.integer({ min: 1, max: 9_000 }),
    fc.nat(2_000).map((kib) => (kib + 1) * KIB),
  ),
});
const round = fc.record({
  edits: fc.array(edit, { maxLength: 6 }),
  /** Each broken attempt may see another base: none, the last snapshot, or the one before. */
  cuts: fc.array(fc.tuple(fc.nat(3 * MIB), fc.constantFrom(1, 1, 2, 99)), { maxLength: 2 }),
  back: fc.constantFrom(1, 1, 1, 2, 99),
});

/** Changes a volume of `bytes`, and returns its new size. `at` is in thousandths of the volume. */
async function applyEdit(
  pool: CopyPool,
  bytes: number,
  { kind, at, length }: { kind: string; at: number; length: number },
): Promise<number> {
  if (kind === 'grow') {
    const grown = bytes + Math.min(length, MIB);
    await truncate(pool.image(), grown);
    return grown;
  }
  const offset = Math.floor((bytes * at) / 1_000);
  const within = Math.min(length, bytes - offset);
  if (kind === 'hole') await punch(pool, offset, within);
  else await pool.write(offset, kind === 'write' ? randomBytes(within) : Buffer.alloc(within));
  return bytes;
}

function ignoreCut(error: unknown): void {
  if (!/the connection was cut/.test(String(error))) throw error;
}

for (const [from, to] of [
  ['xfs', 'btrfs'],
  ['btrfs', 'xfs'],
  ['ext4', 'xfs'],
  ['xfs', 'ext4'],
] as const) {
  t.test(`from ${from} to ${to}, every snapshot and the volume arrive byte for byte`, async (t) => {
    const hosts = await CopyHosts.start(t, disks[from].path, disks[to].path);
    const { source, target } = hosts;
    const history = fc.property(fc.array(round, { minLength: 3, maxLength: 4 }), async (rounds) => {
      for (const pool of [source, target]) await pool.empty();
      let bytes = 5 * MIB + 512;
      await source.create(bytes);
      await source.write(MIB, randomBytes(3 * MIB));
      for (const [index, { edits, cuts, back }] of rounds.entries()) {
        for (const one of edits) bytes = await applyEdit(source, bytes, one);
        const id = `s${100 + index}`;
        const isLast = index === rounds.length - 1;
        if (!isLast) await source.take(id);
        const attempt = (options: Attempt) => (isLast ? hosts.copy(options) : hosts.fetch(id, options));
        for (const [cutAfter, older] of cuts) {
          await attempt({ cutAfter, base: `s${100 + index - older}` }).catch(ignoreCut);
        }
        await attempt({ base: `s${100 + index - back}` });
        if (!(await (isLast ? hosts.isSame(VOLUME.uid, COPY) : hosts.isSame(id)))) throw new Error(`${id} differs`);
        if (hosts.lines.some(({ event }) => event === 'copy.baseDiffered')) throw new Error('a false alarm');
      }
    });
    await t.resolves(fc.assert(history, { numRuns: RUNS, endOnFailure: true }));
  });
}

t.test('holes are neither read nor sent, and only changes follow', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS);
  const { source, target } = hosts;
  // Reading a terabyte would never end.
  const bytes = 1_048_576 * MIB;
  const far = 900_000 * MIB;
  await source.create(bytes);
  for (const offset of [0, far]) await source.write(offset, randomBytes(4 * MIB));
  await source.take('s1');
  t.match(await hosts.fetch('s1', { base: 's0' }), { way: 'full', sentBytes: 8 * MIB, imageBytes: bytes });
  t.equal(target.progressed.at(-1), bytes);
  t.equal(await hosts.fetch('s1'), undefined, 'what is whole is not fetched again');
  await source.write(8 * KIB, randomBytes(4 * KIB));
  await punch(source, far, 2 * MIB);
  await truncate(source.image(), 2 * bytes);
  await source.write(bytes + MIB, randomBytes(8 * KIB));
  t.match(await hosts.copy({ base: 's1' }), { way: 'changes', sentBytes: 12 * KIB });
  t.equal(hosts.pace.passedBytes, 8 * MIB + 12 * KIB, 'the speed limit sees all of it');
  await target.store.accept(VOLUME, 40);
  t.match(await target.store.find(VOLUME), { epoch: 7, bytes: 2 * bytes });
  t.same((await readdir(join(target.path, VOLUME.uid))).sort(), ['changes.json', 'stamp.json', 'volume.img']);
  const data = (pool: CopyPool) => pool.driver.data(join(pool.path, VOLUME.uid));
  t.same(await data(target), await data(source), 'new holes are holes');
});

t.test('the target of a replica does not survey its image, and its holes still match', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS);
  const { source, target } = hosts;
  await source.create(8 * MIB);
  await source.write(0, randomBytes(4 * MIB));
  await source.take('s1');
  await hosts.fetch('s1');
  await source.write(0, randomBytes(4 * KIB));
  await punch(source, 2 * MIB, 2 * MIB);
  await source.write(6 * MIB, Buffer.alloc(MIB + 64 * KIB));
  await source.take('s2');
  const surveys = t.capture(target.driver, 'data', target.driver.data);
  t.match(await hosts.fetch('s2', { base: 's1' }), { way: 'changes', sentBytes: 4 * KIB });
  t.same(surveys(), []);
  t.ok(await hosts.isSame('s2'));
  t.same(await target.driver.data(join(target.path, 's2')), [{ offset: 0, length: 2 * MIB }]);
});

t.test('an image with more ranges than one answer has arrives', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS);
  await hosts.source.create(20 * MIB);
  await hosts.source.write(0, Buffer.concat(Array(2_560).fill(Buffer.alloc(8 * KIB).fill('x', 0, 4 * KIB))));
  await tool('fallocate', '--dig-holes', hosts.source.image());
  t.match(await hosts.copy(), { sentBytes: 10 * MIB });
  t.ok(await hosts.isSame(VOLUME.uid, COPY));
});

t.test('a pool that cannot tell changes compares, and a base that the source lacks means a full copy', async (t) => {
  const hosts = await CopyHosts.start(t, disks.ext4.path, XFS);
  await replicated(hosts, 2);
  await hosts.source.write(5, Buffer.from('new'));
  await hosts.source.take('s2');
  t.match(await hosts.fetch('s2', { base: 's1' }), { way: 'compared', sentBytes: 64 * KIB });
  await rm(join(hosts.source.path, 's2'), { recursive: true });
  t.match(await hosts.copy({ base: 's2' }), { way: 'full', sentBytes: 2 * MIB });
});

t.test('images may be block devices', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS);
  const devices: string[] = [];
  t.teardown(async () => void (await tool('losetup', '--detach', ...devices)));
  for (const { driver } of [hosts.source, hosts.target]) {
    driver.open = async (directory) => {
      devices.unshift((await tool('losetup', '--find', '--show', join(directory, 'volume.img'))).trim());
      return devices[0] ?? '';
    };
  }
  await replicated(hosts, 4);
  t.ok(await hosts.isSame('s1'));
  await hosts.source.write(5, randomBytes(MIB));
  await punch(hosts.source, 2 * MIB, MIB);
  await punch(hosts.source, 4 * MIB - 8 * KIB, 4 * KIB);
  t.match(await hosts.copy({ base: 's1' }), { way: 'changes' });
  t.ok(await hosts.isSame(VOLUME.uid, COPY));
  await hosts.source.take('s2');
  await t.rejects(hosts.fetch('s2', { base: 's1', cutAfter: MIB / 2 }), /the connection was cut/);
  for (const name of ['s1', 's2.part']) await hosts.target.write(4 * MIB, randomBytes(MIB), name);
  t.match(await hosts.fetch('s2', { base: 's1' }), { way: 'full' });
  t.ok(await hosts.isSame('s2'), 'a base or an earlier attempt that is larger than the image leaves no tail');
});

t.test('an interrupted copy continues, and mends what it had', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS);
  await hosts.source.create(8 * MIB);
  await hosts.source.write(0, randomBytes(8 * MIB));
  let looks = 0;
  hosts.refusal = () => (++looks > 16 ? 'the move was given up' : undefined);
  const message = 'host n1 refuses to send volume v5-0: the move was given up';
  await t.rejects(hosts.copy(), { reason: 'CopyRefused', retriable: true, message });
  const [copy] = (await hosts.target.store.list(() => undefined)).copies;
  t.match(copy, { isWhole: false, copiedBytes: 6 * MIB });
  await hosts.target.write(10, Buffer.from('damaged'), COPY);
  hosts.refusal = () => undefined;
  t.match(await hosts.copy(), { sentBytes: 2 * MIB + 64 * KIB });
  t.ok(await hosts.isSame(VOLUME.uid, COPY));
});

t.test('an error in a base does not live on', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS);
  const { source, target } = hosts;
  await replicated(hosts, 4);
  const next = async (id: string, base: string, isForMove = false) => {
    await source.take(id);
    const logged = await hosts.fetch(id, { base, isForMove });
    t.ok(await hosts.isSame(id));
    return { ...logged, warned: hosts.lines.some(({ event }) => event === 'copy.baseDiffered') };
  };
  t.match(await next('s2', 's1'), { way: 'changes', sentBytes: 0, warned: false });
  await target.write(0, randomBytes(MIB), 's2');
  t.match(await next('s3', 's2'), { way: 'compared', warned: true }, 'samples find a large error at once');
  await target.write(3 * MIB, Buffer.from('rot'), 's3');
  const receipt = await readReceipt(join(target.path, 's3'));
  if (receipt === undefined) throw new Error('no receipt');
  await writeReceipt(join(target.path, 's3'), {
    ...receipt,
    compared: { atMs: Date.now() - TRUST_MS.snapshot, copies: 1 },
  });
  t.match(await next('s4', 's3'), { way: 'compared', sentBytes: 64 * KIB, warned: true }, 'a week finds a small one');
  t.match(await next('s5', 's4'), { way: 'changes', warned: false });
  t.match(await next('s6', 's5', true), { way: 'compared', sentBytes: 0, warned: false }, 'so does a move');
});

t.test('a full pool is named, before the copy or during it', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, disks.small.path);
  await hosts.source.create(12 * MIB);
  await hosts.source.write(0, randomBytes(12 * MIB));
  await hosts.source.take('s1');
  const before =
    /^pool default of this host has \d MiB free, but needs up to 12 MiB for volume v5-0 of snapshot s1: free/;
  await t.rejects(hosts.fetch('s1'), { reason: 'DiskFull', retriable: true, message: before });
  hosts.target.driver.room = async () => ({ sizeBytes: 99 * MIB, freeBytes: 99 * MIB });
  await t.rejects(hosts.fetch('s1', { reserveMib: 90 }), { message: before }, 'the reserve is not free');
  await t.rejects(hosts.fetch('s1'), { reason: 'DiskFull', message: /^pool default of this host became full during/ });
  await t.rejects(stat(hosts.target.image('s1')), { code: 'ENOENT' });
});

t.test('a fetch leaves the room of volumes, and counts a clone that is a full copy', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, disks.ext4.path);
  await hosts.source.create(12 * MIB);
  await hosts.source.write(0, randomBytes(12 * MIB));
  for (const id of ['s1', 's2']) await hosts.source.take(id);
  hosts.target.driver.room = async () => ({ sizeBytes: 99 * MIB, freeBytes: 99 * MIB });
  const refused = {
    reason: 'DiskFull',
    message: /has 9 MiB free, but needs up to 1\d MiB .* keeps 90 MiB for its volumes/,
  };
  await t.rejects(hosts.fetch('s1', { promisedMib: 90 }), refused);
  await hosts.fetch('s1', { promisedMib: 80 });
  await t.rejects(hosts.fetch('s2', { base: 's1', promisedMib: 90 }), refused, 'although nothing has changed');
  await hosts.fetch('s2', { base: 's1', promisedMib: 80 });
  t.ok(await hosts.isSame('s2'));
});

t.test('refusals and aborts end a fetch, but slow disks do not', async (t) => {
  const hosts = await CopyHosts.start(t, XFS, XFS, 2_000);
  const refused = (why: string) => ({ message: `host n1 refuses to send volume v5-0 of snapshot s1: ${why}` });
  await t.rejects(hosts.fetch('s1'), refused('snapshot s1 is not on its disk'));
  await hosts.source.create(MIB);
  await hosts.source.take('s1');
  hosts.refusal = () => 'it is not a target';
  await t.rejects(hosts.fetch('s1'), refused('it is not a target'));
  const abort = new AbortController();
  hosts.refusal = () => void abort.abort();
  await t.rejects(hosts.fetch('s1', { signal: abort.signal }), { message: /this host is stopping its copies$/ });
  hosts.refusal = () => undefined;
  for (const { driver } of [hosts.source, hosts.target]) {
    const data = driver.data.bind(driver);
    driver.data = (directory) => setTimeout(2_500).then(() => data(directory));
  }
  t.match(await hosts.fetch('s1', { idleMs: 2_000 }), { way: 'full' });
});
