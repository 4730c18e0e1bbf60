/** Archives from the real tar, also damaged ones. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import t from 'tap';
import { firstTarEntry, readTar, TAR_BLOCK, TAR_HEAD_BYTES, writeTar } from './tar.ts';

/** The output of a script that runs in an empty directory. */
function made(script: string): Buffer {
  const cwd = mkdtempSync(join(tmpdir(), 'n3x-tar-'));
  try {
    return execFileSync('sh', ['-ec', script], { cwd, stdio: 'pipe' });
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

async function filesOf(chunks: Parameters<typeof readTar>[0]): Promise<[string, string][]> {
  const files: [string, string][] = [];
  for await (const { name, content } of readTar(chunks, (how) => new Error(how)))
    files.push([Buffer.from(name, 'latin1').toString(), String(await buffer(content))]);
  return files;
}

t.test('a long path is whole in each format of tar', async (t) => {
  const path = `${'földer'.repeat(20)}/disk.img`;
  for (const format of ['ustar', 'gnu', 'pax']) {
    const archive = made(`mkdir $(dirname ${path}); printf data >${path}; tar -c --format=${format} ${path}`);
    t.same(await filesOf([archive]), [[path, 'data']], format);
  }
});

t.test('a file may have more than 8 GiB, and a sparse entry is no plain file', async (t) => {
  for (const format of ['gnu', 'pax']) {
    const head = (flag: string) =>
      made(`truncate -s 9G disk; tar -c ${flag} --format=${format} disk | head -c ${TAR_HEAD_BYTES}`);
    t.has(await firstTarEntry(head('')), { name: 'disk', type: 'file', bytes: 9 * 2 ** 30 }, format);
    t.has(await firstTarEntry(head('--sparse')), { type: 'other' }, format);
  }
});

t.test('an archive that breaks off anywhere is truncated', async (t) => {
  const long = 'x'.repeat(200);
  const archive = made(`truncate -s 1K zeros; echo text >${long}; tar -c -b1 --format=gnu zeros ${long}`);
  for (let at = 0; at < archive.length - TAR_BLOCK; at += TAR_BLOCK / 2)
    await t.rejects(filesOf([archive.subarray(0, at)]), { message: 'truncated' }, `at ${at}`);
});

t.test('a header with a wrong checksum or size is invalid', async (t) => {
  const header = made('echo text >file; tar -c file').subarray(0, TAR_BLOCK);
  t.equal(await firstTarEntry(Buffer.from(header).fill('x', 0, 1)), 'invalid');
  for (const size of [0x80, 0x81, 0xff, 'x']) {
    const forged = Buffer.from(header).fill(size, 124, 136).fill(' ', 148, 156);
    forged.write(forged.reduce((sum, byte) => sum + byte, 0).toString(8), 148);
    t.equal(await firstTarEntry(forged), 'invalid', String(size));
  }
});

t.test('the failure of a source is passed on', async (t) => {
  async function* failing<T>(item: T) {
    yield item;
    throw new Error('the disk is gone');
  }
  const file = ['file', Buffer.alloc(2000)] as const;
  await t.rejects(buffer(writeTar(failing(file), 0)), /is gone/);
  await t.rejects(filesOf(failing((await buffer(writeTar([file], 0))).subarray(0, 1000))), /is gone/);
});

t.test('a writer that is stopped closes its source first', async (t) => {
  let isClosed = false;
  function* endless() {
    try {
      for (;;) yield ['file', Buffer.alloc(100_000)] as const;
    } finally {
      isClosed = true;
    }
  }
  for await (const _ of writeTar(endless(), 0)) break;
  t.ok(isClosed);
});
