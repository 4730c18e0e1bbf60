import { execFileSync } from 'node:child_process';
import { mkdir, open, readdir, rm, stat, symlink, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ARCHIVE_BYTES } from '@n3x/core/history/archive';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { steadyMeter } from '../../drivers/usage/test-meter.ts';
import { HistoryFiles } from './history-files.ts';
import { Sampler } from './sampler.ts';

async function filesOf(t: Test) {
  const directory = join(await scratch(t), 'usage');
  const logged: string[] = [];
  const start = () => new HistoryFiles(directory, { log: (_level, event) => void logged.push(event) });
  return { directory, logged, start, files: start() };
}

const ago = (minutes: number) => Date.now() - minutes * 60_000;

/** The peaks of the last hour without its gaps, and the problems. */
async function seen(files: HistoryFiles, name = 'host') {
  const { archive, problems } = await files.read(name);
  const peaks = archive.view(3600, Date.now()).steps.flatMap(({ figures }) => figures[0]?.peak ?? []);
  return [...peaks, ...problems];
}

t.test('samples show at once, reach the disk only with a save, and outlast a restart', async (t) => {
  const { directory, files, start } = await filesOf(t);
  files.record('host', ago(20), [1]);
  files.record('host', ago(10), [2]);
  t.same(await seen(files), [1, 2]);
  await t.rejects(readdir(directory), { code: 'ENOENT' });
  await files.save();
  const next = start();
  next.record('host', ago(5), [3]);
  t.same(await seen(next), [1, 2, 3]);
  for (let days = 1; days < 70; days++) {
    next.record('host', ago(days * 1440 + 77 * days), [4]);
    await next.save();
  }
  t.ok((await stat(join(directory, 'host'))).size <= ARCHIVE_BYTES);
});

t.test('a short, damaged or deleted file is a gap, and takes new samples', async (t) => {
  const { directory, files } = await filesOf(t);
  const path = join(directory, 'host');
  files.record('host', ago(30), [1]);
  await files.save();
  const harms = [
    () => truncate(path, 13),
    () => writeFile(path, 'x'.repeat(2 * ARCHIVE_BYTES)),
    () => rm(directory, { recursive: true }),
  ];
  for (const [at, harm] of harms.entries()) {
    await harm();
    files.record('host', ago(20 - at), [at + 2]);
    await files.save();
    t.same(await seen(files), [at + 2]);
  }
});

t.test('a full disk is reported once, and the minutes in memory are saved when it has room', async (t) => {
  const { directory, files, logged, start } = await filesOf(t);
  await mkdir(directory);
  await symlink('/dev/full', join(directory, 'host'));
  files.record('host', ago(20), [1]);
  files.record('pool-a', ago(20), [5]);
  await files.save();
  await files.save();
  t.match(await seen(files), { 0: 1, 1: /^cannot save its history: .*(ENOSPC|no space)/, length: 2 });
  t.same(logged, ['history.notSaved']);
  t.same(await seen(start(), 'pool-a'), [5], 'one file does not hold up the others');
  await rm(join(directory, 'host'));
  await files.save();
  t.same([await seen(files), await seen(start())], [[1], [1]]);
});

t.test('while the disk hangs, samples go on and readers get them', async (t) => {
  const { directory, files } = await filesOf(t);
  await mkdir(directory);
  // Opening a pipe without a writer keeps its thread, as a dead disk does.
  execFileSync('mkfifo', [join(directory, 'host')]);
  files.record('host', ago(20), [1]);
  const readers = Array.from({ length: 50 }, () => seen(files));
  files.record('host', ago(10), [2]);
  t.ok((await stat(directory)).isDirectory(), 'threads are left for other work');
  for (const found of await Promise.all(readers))
    t.match(found, [1, 2, /^cannot read its history: the disk took longer/]);
  await using _writer = await open(join(directory, 'host'), 'w');
  await rm(join(directory, 'host'));
  t.same(await seen(files), [1, 2]);
});

t.test('the sampler records rates by uid, and nothing after a stall', async (t) => {
  const recorded: unknown[] = [];
  const web = { name: 'web', uid: 'a/b' };
  const [first, second] = await steadyMeter(() => [web, { name: 'arriving', uid: 'c' }]).interval();
  const samples = [first, second, { ...second, atMs: second.atMs + 300_000 }];
  const sampler = new Sampler({
    files: { record: (name, _atMs, values) => void recorded.push([name, ...values]) },
    meter: { sample: async () => samples.shift() ?? first },
    pools: async () => [{ name: 'fast', sizeBytes: 100, freeBytes: 30 }],
    vms: () => [web, { name: 'off', uid: 'd' }],
  });
  for (const wallMs of [5000, 15_000, 315_000]) await sampler.take(wallMs);
  t.same(recorded, [
    ['pool-fast', 70, 100],
    ['host', 1, 4, 1, 2 ** 30, 2 ** 33],
    ['vm-a%2Fb', 0.5, 2 ** 27, 100, 200, 300, 400],
    ['pool-fast', 70, 100],
  ]);
});
