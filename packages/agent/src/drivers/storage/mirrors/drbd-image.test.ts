/** The size of an image under a real loop device. tests/hosts/machine/mirrors/drbd-rules.test.ts has DRBD's part. */
import { mkdir, open, stat, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { enlargeImage, IMAGE, undoEnlargement } from './drbd-image.ts';
import { deviceBytes, MIB, runMirrorTool } from './engine.ts';
import { MirrorPool } from './mirror-pool.ts';

/** An image of 2 MiB that ends in a superblock. */
async function attached(t: Test) {
  const image = join(await scratch(t), 'backing.img');
  await writeFile(image, Buffer.alloc(2 * MIB));
  const put = async (offset: number, hex: string) => {
    await using file = await open(image, 'r+');
    await file.write(Buffer.from(hex, 'hex'), 0, undefined, offset);
  };
  const putMetadata = (mib: number) => put(mib * MIB - 4096 + 60, '8374026c');
  await putMetadata(2);
  const loop = (await runMirrorTool(exec, ['losetup', '--find', '--show', image])).trim();
  t.teardown(() => runMirrorTool(exec, ['losetup', '--detach', loop]));
  const sizes = async () => [(await stat(image)).size / MIB, ((await deviceBytes(loop)) ?? 0) / MIB];
  const enlarge = (mib: number, run = exec) => enlargeImage(run, image, loop, mib);
  return { put, putMetadata, sizes, enlarge, undo: () => undoEnlargement(exec, image, loop) };
}

await t.test('an image gets the size back that ends in its metadata', async (t) => {
  const { putMetadata, sizes, enlarge, undo } = await attached(t);
  await undo();
  await enlarge(4);
  await enlarge(16);
  t.same(await sizes(), [16, 16]);
  await undo();
  t.same(await sizes(), [2, 2]);
  await enlarge(4);
  await putMetadata(4);
  await undo();
  t.same(await sizes(), [4, 4], 'DRBD has moved it');
  await enlarge(8);
  await undo();
  t.same(await sizes(), [4, 4]);
});

await t.test('space that was written to is never cut off', async (t) => {
  const { put, sizes, enlarge, undo } = await attached(t);
  await enlarge(16);
  await put(9 * MIB, '01');
  await undo();
  t.same(await sizes(), [16, 16]);
});

await t.test('a disk without room leaves the image as it was', async (t) => {
  const { sizes, enlarge } = await attached(t);
  const full: typeof exec = (argv, options) =>
    exec(
      argv[0] === 'fallocate'
        ? ['sh', '-c', 'truncate -s 3M "$0"; echo "No space left on device" >&2; exit 1', argv[3] ?? '']
        : argv,
      options,
    );
  await t.rejects(enlarge(8, full), /No space left/);
  t.same(await sizes(), [2, 2]);
});

await t.test('the holes of an image are no room for snapshots', async (t) => {
  const path = await scratch(t);
  const image = join(path, 'n3x-0123abcd-5', IMAGE);
  await mkdir(dirname(image));
  await writeFile(image, '');
  await truncate(image, 2 ** 43);
  const pool = new MirrorPool(path, { type: 'drbd' }, exec);
  t.same([(await pool.room()).freeBytes, (await pool.snapshots.room()).freeBytes], [0, 0]);
});
