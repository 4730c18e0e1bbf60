/** The cost of backups and restores, beside plain restic, and with a volume of 2 TiB. */
import { randomBytes, randomInt } from 'node:crypto';
import { mkdir, open, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { readBackup } from '@n3x/agent/backups/download';
import { writeIntoImages } from '@n3x/agent/backups/image-writer';
import { PIECE_BYTES } from '@n3x/agent/backups/piece-list';
import type { Image } from '@n3x/agent/backups/pieces';
import { pooledFile, sampleManifest, testBackups } from '@n3x/agent/backups/test-backups';
import { type Upload, upload } from '@n3x/agent/backups/upload';
import { scratch } from '@n3x/agent/base/test-scratch';
import { union } from '@n3x/agent/drivers/storage/copy/ranges';
import type { ByteRange } from '@n3x/agent/drivers/storage/pools/pool-driver';
import { assert } from '@n3x/core/base/assert';
import { restics } from '../e2e/restic/programs.ts';
import { must } from '../hosts/run-command.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const MIB = 1_048_576;
const GIB = 1024 * MIB;
const BLOCK = 4096;
const DATA_MIB = Number(process.env['N3X_BACKUP_MIB'] ?? 4096);
const LARGE_GIB = 2048;
/** A smaller run also has fewer pieces in each GiB of the large volume. */
const LARGE_PIECES = Math.min(GIB / PIECE_BYTES, Math.ceil(DATA_MIB / 16));
const ROUNDS = 3;
const SLOW = { timeoutMs: 6 * 3_600_000 };

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const fromMs = performance.now();
  await work();
  return (performance.now() - fromMs) / 1000;
}

async function bytesIn(directory: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (entry.isFile()) bytes += (await stat(join(entry.parentPath, entry.name))).size;
  }
  return bytes;
}

/** The bytes that this process and its ended programs have written to disks. */
async function writtenBytes(): Promise<number> {
  return Number(/^write_bytes: (\d+)/m.exec(await readFile('/proc/self/io', 'utf8'))?.[1]);
}

/** Writes random data into ranges of an image, and syncs it. */
async function writeRandom(path: string, ranges: readonly ByteRange[]): Promise<void> {
  await using file = await open(path, 'r+');
  for (const { offset, length } of ranges) await file.write(randomBytes(length), 0, length, offset);
  await file.sync();
}

async function emptyImage(path: string, bytes: number): Promise<string> {
  await writeFile(path, '');
  await truncate(path, bytes);
  return path;
}

async function fullImage(path: string, mib: number): Promise<Image> {
  const bytes = mib * MIB;
  await writeRandom(
    await emptyImage(path, bytes),
    Array.from({ length: mib }, (_, at) => ({ offset: at * MIB, length: MIB })),
  );
  return { pooled: pooledFile(path), bytes, data: [{ offset: 0, length: bytes }] };
}

/** An empty repository, with an empty cache, in a folder that is made new. */
async function newVault(home: string) {
  await rm(home, { recursive: true, force: true });
  await mkdir(home);
  const settings = { repository: join(home, 'repository'), keyFile: join(home, 'key') };
  await writeFile(settings.keyFile, 'key');
  const restic = testBackups(() => home).restic({ name: 'vault', settings }, new AbortController().signal);
  await restic.run(['init']);
  await must(['sync'], SLOW);
  let order = 0;
  const save = (image: Image, more: Partial<Upload> = {}) =>
    upload({
      restic,
      stage: join(home, 'stage'),
      manifest: sampleManifest(image.bytes / MIB),
      facts: { cluster: 'c', schedule: null, order: ++order },
      snapshot: `s${order}`,
      images: async () => [image],
      count: () => undefined,
      ...more,
    });
  return { restic, save, repository: settings.repository, cache: join(restic.host.directory, 'cache') };
}

/** A first backup and a restore, by n3x and by restic alone. */
async function besidePlain(directory: string, path: string, image: Image): Promise<Figure[]> {
  const times = { backup: { n3x: [0], plain: [0] }, restore: { n3x: [0], plain: [0] } };
  const home = join(directory, 'vault');
  for (let turn = 0; turn < ROUNDS; turn++) {
    const { restic: plain } = await newVault(home);
    times.backup.plain[turn] = await secondsOf(() => plain.run(['backup', '--quiet', path]));
    times.restore.plain[turn] = await secondsOf(async () => {
      await plain.run(['restore', '--no-lock', '--quiet', 'latest', '--target', join(home, 'out')]);
      await must(['sync', join(home, 'out', path)], SLOW);
    });
    const { restic, save } = await newVault(home);
    let id = '';
    times.backup.n3x[turn] = await secondsOf(async () => ({ id } = await save(image)));
    const copy = await emptyImage(join(home, 'copy'), image.bytes);
    times.restore.n3x[turn] = await secondsOf(() =>
      writeIntoImages([copy], (piece) => readBackup(restic, id, { piece })),
    );
    await must(['cmp', path, copy], SLOW);
  }
  return Object.entries({ 'first backup': times.backup, restore: times.restore }).flatMap(([what, { n3x, plain }]) => {
    const name = `${what} of ${image.bytes / MIB} MiB, time relative to plain ${restics().at(-1)?.version}`;
    return [
      { name, value: Math.round((100 * median(n3x)) / median(plain)) / 100, unit: '', aim: 'at most 1' },
      { name: `${name}: n3x`, value: round(median(n3x)), unit: 's' },
      { name: `${name}: restic`, value: round(median(plain)), unit: 's' },
    ];
  });
}

/** A backup that is broken off at 90 %, its next attempt from a new snapshot, and then one after scattered writes. */
async function laterBackups(directory: string, path: string, image: Image): Promise<Figure[]> {
  const { restic, save, repository } = await newVault(join(directory, 'vault'));
  let read = 0;
  const breaking = (bytes: number): void => {
    read += bytes;
    if (read > 0.9 * image.bytes) throw new Error('broken off');
  };
  const [broken] = await Promise.allSettled([save(image, { count: breaking })]);
  assert(broken.status === 'rejected' && read > 0.9 * image.bytes, 'the backup was broken off');
  await restic.run(['prune']);
  const kept = await bytesIn(repository);
  const first = await save(image, { snapshot: 'base' });
  const sent = (await bytesIn(repository)) - kept;

  const blocks = Array.from({ length: Math.ceil(DATA_MIB / 10) }, () => randomInt(image.bytes / BLOCK) * BLOCK);
  const changes = union(
    blocks.map((offset) => ({ offset, length: BLOCK })),
    [],
  );
  await writeRandom(path, changes);
  const chunks = new Set(blocks.map((offset) => Math.floor(offset / PIECE_BYTES))).size;
  read = 0;
  const before = await writtenBytes();
  const second = await save(
    { ...image, changes, data: changes },
    { parent: { id: first.id, base: 'base' }, count: (bytes) => (read += bytes) },
  );
  const written = (await writtenBytes()) - before;
  const name = 'backup after 0.04 % of the blocks have changed';
  return [
    { name: 'sent again after a break at 90 %', value: round((100 * sent) / image.bytes), unit: '%', aim: 'under 20' },
    {
      name: `${name}: read, relative to the changed chunks`,
      value: read / (chunks * PIECE_BYTES),
      unit: '',
      aim: 'at most 1',
    },
    { name: `${name}: read`, value: round(read / MIB), unit: 'MiB' },
    { name: `${name}: stored`, value: round(second.addedBytes / MIB), unit: 'MiB' },
    { name: `${name}: written to any disk`, value: round(written / MIB), unit: 'MiB' },
  ];
}

/** The lists of a large volume, and what they cost n3xd. */
async function largeVolume(directory: string): Promise<Figure[]> {
  const path = await emptyImage(join(directory, 'large'), LARGE_GIB * GIB);
  const data = Array.from({ length: LARGE_GIB * LARGE_PIECES }, (_, at) => ({
    offset: Math.floor(at / LARGE_PIECES) * GIB + (at % LARGE_PIECES) * PIECE_BYTES,
    length: BLOCK,
  }));
  await writeRandom(path, data);
  const image = { pooled: pooledFile(path), bytes: LARGE_GIB * GIB, data };
  const { save, repository, cache } = await newVault(join(directory, 'vault'));
  const delays = monitorEventLoopDelay({ resolution: 5 });
  const idleBytes = process.memoryUsage.rss();
  let peakBytes = idleBytes;
  using _ = setInterval(() => (peakBytes = Math.max(peakBytes, process.memoryUsage.rss())), 50);
  delays.enable();
  const first = await save(image, { snapshot: 'base' });
  const before = { repository: await bytesIn(repository), cache: await bytesIn(cache) };
  const parent = { id: first.id, base: 'base' };
  const seconds = await secondsOf(() => save({ ...image, data: [], changes: [] }, { parent }));
  delays.disable();
  const name = `2 TiB in ${data.length} pieces`;
  return [
    { name: `${name}: restic's cache after the first backup`, value: round(before.cache / MIB), unit: 'MiB' },
    { name: `${name}: an unchanged backup`, value: round(seconds), unit: 's' },
    {
      name: `${name}: an unchanged backup, stored`,
      value: round(((await bytesIn(repository)) - before.repository) / 1024),
      unit: 'KiB',
    },
    { name: `${name}: memory that both add to the process`, value: round((peakBytes - idleBytes) / MIB), unit: 'MiB' },
    { name: `${name}: longest hold-up of the event loop`, value: round(delays.max / 1e6), unit: 'ms' },
  ];
}

/** Needs root, and room for three times the data. */
export async function benchBackups(): Promise<Figure[]> {
  await using stack = new AsyncDisposableStack();
  const directory = await scratch({ teardown: (work: () => unknown) => stack.defer(async () => void (await work())) });
  const systemPath = process.env['PATH'];
  stack.defer(() => {
    process.env['PATH'] = systemPath;
  });
  process.env['PATH'] = `${dirname(restics().at(-1)?.path ?? '')}:${systemPath}`;
  const path = join(directory, 'image');
  const figures = await besidePlain(directory, path, await fullImage(path, Math.ceil(DATA_MIB / 10)));
  const image = await fullImage(path, DATA_MIB);
  figures.push(...(await besidePlain(directory, path, image)), ...(await laterBackups(directory, path, image)));
  await rm(path);
  return [...figures, ...(await largeVolume(directory))];
}
