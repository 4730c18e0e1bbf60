/** How images get into a real repository and back, through a mount and through a stage. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { open, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { lastStep, listStored } from '@n3x/agent/backups/catalog';
import { type ByteAddress, readBackup } from '@n3x/agent/backups/download';
import { PIECE_BYTES } from '@n3x/agent/backups/piece-list';
import { sampleImage, sampleManifest } from '@n3x/agent/backups/test-backups';
import { type Upload, upload } from '@n3x/agent/backups/upload';
import { union } from '@n3x/agent/drivers/storage/copy/ranges';
import root, { type Test } from 'tap';
import { must, run } from '../../hosts/run-command.ts';
import { packsOf, SLOW_MS } from '../backup-tools.ts';
import { until } from '../cluster.ts';
import { startServer } from './servers.ts';
import { MIB, openVault, replaceRestic, withEachRestic } from './vault.ts';

const GIB = 1024 * MIB;
const DAY_MS = 86_400_000;
const BLOCK = 4096;
const server = await startServer(root, 'directory');

/** A VM with a block of random data at each offset of its sparse volume. */
async function vmWith(t: Test, sizeMib: number, offsets: readonly number[]) {
  const vault = await openVault(t, server);
  const blocks = new Map(offsets.map((offset) => [offset, randomBytes(BLOCK)]));
  const writes = [...blocks].map(([offset, data]) => ({ offset, data }));
  const image = await sampleImage(join(vault.home, 'image'), sizeMib, writes);
  const manifest = sampleManifest(sizeMib);
  const rangesOf = (starts: Iterable<number>) =>
    union(
      Array.from(starts, (offset) => ({ offset, length: BLOCK })),
      [],
    );
  let order = 0;

  /** Writes a block, or makes it a hole. */
  const write = async (offset: number, isHole = false): Promise<void> => {
    const data = isHole ? Buffer.alloc(BLOCK) : randomBytes(BLOCK);
    await using file = await open(image.path, 'r+');
    await file.write(data, 0, BLOCK, offset);
    if (isHole) blocks.delete(offset);
    else blocks.set(offset, data);
  };

  /** With `changed`, the pool names only the data inside these blocks, as it may. `reads` has the size of each read. */
  const save = async ({ changed, days = 0, ...more }: Partial<Upload> & { changed?: number[]; days?: number } = {}) => {
    const reads: number[] = [];
    const changes = changed && { changes: rangesOf(changed), data: rangesOf(changed.filter((at) => blocks.has(at))) };
    const made = await upload({
      restic: vault.restic,
      stage: join(vault.home, 'stage'),
      manifest: { ...manifest, atMs: manifest.atMs + days * DAY_MS },
      facts: { cluster: 'c', schedule: null, order: ++order },
      snapshot: 's1',
      images: async (sinceBase) => [{ ...image, data: rangesOf(blocks.keys()), ...(sinceBase && changes) }],
      count: (bytes) => reads.push(bytes),
      ...more,
    });
    return { ...made, reads };
  };

  /** Whether a backup has exactly the present blocks, from an offset on. */
  const isCurrent = async (id: string, from?: ByteAddress): Promise<boolean> => {
    const found = new Map<number, Buffer>();
    const piece = (_: number, start: number, data: Buffer): void => {
      for (let at = 0; at < data.length; at += BLOCK) {
        const block = data.subarray(at, at + BLOCK);
        if (!block.equals(Buffer.alloc(BLOCK))) found.set(start + at, Buffer.from(block));
      }
    };
    await readBackup(vault.restic, id, { piece }, from);
    const wanted = [...blocks].filter(([offset]) => offset >= (from?.offset ?? 0));
    return found.size === wanted.length && wanted.every(([offset, data]) => found.get(offset)?.equals(data));
  };
  const wholeIds = async () =>
    (await listStored(vault.restic)).stored.flatMap(({ id, isWhole }) => (isWhole ? id : []));
  return { ...vault, image, manifest, write, save, isCurrent, wholeIds };
}

/** A `count` that fails like an image that is gone, at this read. */
function failingAt(read: number): Upload['count'] {
  let reads = 0;
  return () => {
    if (++reads >= read) throw new Error('the image is gone');
  };
}

for (const isStaged of [false, true]) {
  const way = isStaged ? 'staged' : 'mounted';
  withEachRestic(`${way}: a second backup reads the changes, and plain restic restores it`, async (t) => {
    const vm = await vmWith(t, 81, [0, 20 * MIB + BLOCK, 40 * MIB, 81 * MIB - BLOCK]);
    const first = await vm.save({ isStaged, stepBytes: 3 * BLOCK });
    t.ok(first.hasSteps);
    await vm.write(20 * MIB);
    await vm.write(40 * MIB, true);
    await vm.write(60 * MIB);
    const parent = { id: first.id, base: 's1' };
    const changed = [20 * MIB, 40 * MIB, 60 * MIB];
    // restic finds the latest backup by its time.
    const second = await vm.save({ isStaged, snapshot: 's2', parent, changed, days: 1 / 1440 });
    t.same(second.reads, [2 * BLOCK, BLOCK]);
    t.ok(await vm.isCurrent(second.id));
    t.ok(await vm.isCurrent(second.id, { position: 0, offset: 60 * MIB }));

    const guide = await readFile(new URL('../../../docs/guides/backups.md', import.meta.url), 'utf8');
    const recipe = /```\n(test -f[^`]+)```/.exec(guide)?.[1]?.replace('20480M', '81M');
    const [, selection = ''] = /^restic restore (.+) --target/m.exec(guide) ?? [];
    const plain = ['--no-cache', '--repo', vm.path, '--password-file', vm.target.settings.keyFile];
    const out = join(vm.home, 'out');
    await must(['restic', ...plain, 'restore', ...selection.split(' '), '--target', out]);
    await must(['env', '-C', out, 'sh', '-ec', `${recipe}`]);
    t.equal((await run(['cmp', vm.image.path, join(out, 'data.img')])).code, 0);
    t.equal(JSON.parse(await readFile(join(out, 'vm.json'), 'utf8')).format, 2);
  });
}

withEachRestic('an unchanged backup stores no folder of pieces again, and a restore starts anywhere', async (t) => {
  const offsets = [0, 1, 2, 31, 32, 33, 70].flatMap((gib) =>
    Array.from({ length: 30 }, (_, at) => gib * GIB + at * PIECE_BYTES),
  );
  const vm = await vmWith(t, 71 * 1024, offsets);
  const first = await vm.save();
  const second = await vm.save({ snapshot: 's2', parent: { id: first.id, base: 's1' }, changed: [] });
  t.same(second.reads, []);
  t.ok(second.addedBytes < 8192, `${second.addedBytes} bytes are less than one folder`);
  const { total_size: bytes } = JSON.parse((await vm.restic.run(['stats', '--json', second.id])).stdout);
  t.ok(bytes > offsets.length * BLOCK, 'restic takes no two pieces for one file');
  t.match((await vm.restic.run(['snapshots', '--json', second.id])).stdout, '"paths":["/proc/self/cwd"]');
  t.ok(await vm.isCurrent(second.id, { position: 0, offset: 2 * GIB + 5 * PIECE_BYTES }));
});

withEachRestic('a failed backup leaves only steps, and the next attempt goes on after them', async (t) => {
  const offsets = Array.from({ length: 10 }, (_, at) => at * PIECE_BYTES);
  const vm = await vmWith(t, 40, offsets);
  await t.rejects(vm.save({ stepBytes: 4 * BLOCK, count: failingAt(10) }), { message: 'the image is gone' });
  t.same(await vm.wholeIds(), []);
  t.match(await lastStep(vm.restic, vm.manifest), { number: 2 });
  const first = await vm.save();
  t.equal(first.reads.length, 2);
  t.ok(await vm.isCurrent(first.id));
  t.equal(await lastStep(vm.restic, vm.manifest), undefined);

  // The step gets a block that is gone again in the next snapshot, whose changes do not name it.
  const parent = { id: first.id, base: 's1' };
  const changed = [BLOCK, PIECE_BYTES, 2 * PIECE_BYTES];
  for (const offset of changed) await vm.write(offset);
  await t.rejects(vm.save({ snapshot: 's2', parent, changed, stepBytes: 3 * BLOCK, count: failingAt(3) }));
  await vm.write(BLOCK, true);
  const third = await vm.save({ snapshot: 's3', parent, changed: changed.slice(1) });
  t.ok(await vm.isCurrent(third.id));
  t.equal(third.reads.length, 3);
  t.ok(third.addedBytes < first.addedBytes + 8 * BLOCK);
  t.same((await vm.wholeIds()).sort(), [first.id, third.id].sort());
});

withEachRestic('changes that the pool has missed are found within a month, a slice each day', async (t) => {
  const vm = await vmWith(t, 4 * 1024, [0, GIB, 2 * GIB]);
  const first = await vm.save();
  await vm.write(GIB + BLOCK);
  const second = await vm.save({ snapshot: 's2', parent: { id: first.id, base: 's1' }, changed: [], days: 1 });
  t.same(second.reads, [PIECE_BYTES]);
  t.ok(await vm.isCurrent(second.id));
  for (const gib of [0, 2, 3]) await vm.write(gib * GIB + BLOCK);
  const third = await vm.save({ snapshot: 's3', parent: { id: second.id, base: 's2' }, changed: [], days: 30 });
  t.equal(third.reads.length, 3);
  t.ok(await vm.isCurrent(third.id));
});

for (const isStaged of [false, true]) {
  withEachRestic(`${isStaged ? 'staged' : 'mounted'}: what the repository has lost is stored again`, async (t) => {
    const vm = await vmWith(
      t,
      8,
      Array.from({ length: 64 }, (_, at) => at * BLOCK),
    );
    const first = await vm.save({ isStaged });
    // The largest pack has the piece and the list. The unchanged second backup must not need the first one's list.
    await vm.write(PIECE_BYTES);
    const parent = { id: first.id, base: 's1' };
    const second = await vm.save({ isStaged, snapshot: 's2', parent, changed: [PIECE_BYTES] });
    await rm((await packsOf(vm.path))[0] ?? '');
    await vm.restic.run(['rebuild-index']);
    await t.rejects(vm.isCurrent(second.id), { code: 'N3X_CORRUPT' });
    const third = await vm.save({ isStaged, snapshot: 's3', parent: { id: second.id, base: 's2' }, changed: [] });
    t.ok(await vm.isCurrent(third.id));
    t.same((await vm.wholeIds()).sort(), [first.id, second.id, third.id].sort());
  });
}

withEachRestic('a restic that ignores its interrupt cannot finish without a piece', async (t) => {
  const vm = await vmWith(t, 8, [0, PIECE_BYTES]);
  await replaceRestic(t, `trap '' INT; restic "$@"`);
  await t.rejects(vm.save({ count: failingAt(1) }), { message: 'the image is gone' });
  t.same((await listStored(vm.restic)).stored, []);
});

/** The processes below `pid`, with their command lines. */
async function programsOf(pid: number): Promise<{ pid: number; line: string }[]> {
  const pids = (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8')).split(' ').filter(Boolean).map(Number);
  const lineOf = (one: number) => readFile(`/proc/${one}/cmdline`, 'utf8').catch(() => '');
  return await Promise.all(pids.map(async (one) => ({ pid: one, line: await lineOf(one) })));
}

for (const fault of ['a cancel', 'the death of the relay', 'the death of the daemon'] as const) {
  withEachRestic(`${fault} ends a restic that waits for a hanging image`, async (t) => {
    const { home, target, restic } = await openVault(t, server);
    await writeFile(join(home, 'target.json'), JSON.stringify(target));
    const daemon = spawn(process.execPath, [join(import.meta.dirname, 'hanging-upload.ts'), home]);
    t.teardown(() => void daemon.kill('SIGKILL'));
    let said = '';
    daemon.stdout.on('data', (chunk) => (said += chunk));
    await until('the image hangs', SLOW_MS, async () => said.includes('hangs'));
    const programs = await programsOf(daemon.pid ?? 0);
    const relay = programs.find(({ line }) => line.startsWith('dd\0'));
    t.ok(programs.some(({ line }) => line.includes('\0backup\0')));
    if (fault === 'the death of the relay') process.kill(relay?.pid ?? Number.NaN, 'SIGKILL');
    else daemon.kill(fault === 'a cancel' ? 'SIGUSR2' : 'SIGKILL');
    const hasThreads = async ({ pid }: { pid: number }) => {
      const threads = await readdir(`/proc/${pid}/task`).catch(() => []);
      return threads.length > 1 || /\) [^Z] /.test(await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => ''));
    };
    await until('its programs have ended', SLOW_MS, async () => {
      return !(await Promise.all(programs.map(hasThreads))).includes(true);
    });
    if (fault !== 'the death of the daemon') await until('it has failed', SLOW_MS, async () => said.includes('failed'));
    t.same((await listStored(restic)).stored, []);
  });
}
