import { randomBytes } from 'node:crypto';
import { readFile, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { INDEX_FILE, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { TAR_BLOCK, writeTar } from '@n3x/serve/tar';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { bytesIn } from '../drivers/storage/copy/ranges.ts';
import { readArchive, writeArchive } from './archive.ts';
import { writeIntoImages } from './image-writer.ts';
import { WINDOW_BYTES } from './pieces.ts';
import { sampleImage, sampleManifest } from './test-backups.ts';

t.test('archives of VMs', async (t) => {
  const directory = await scratch(t);
  const writes = [0, 8192, WINDOW_BYTES - 100, 2 * WINDOW_BYTES + 500_000].map((offset) => ({
    offset,
    data: randomBytes(300),
  }));
  const image = await sampleImage(join(directory, 'image'), 40, writes);
  const archive = await buffer(writeArchive(sampleManifest(40), [image], () => undefined));
  const read = (bytes: Buffer) => readArchive(Readable.from([bytes]), 'the file', { piece: () => undefined });

  await t.test('an image comes back byte for byte, and sparse', async (t) => {
    const copy = join(directory, 'copy');
    await writeFile(copy, '');
    await truncate(copy, image.bytes);
    await writeIntoImages([copy], (piece) => readArchive(Readable.from([archive]), 'the file', { piece }));
    t.ok((await readFile(copy)).equals(await readFile(image.path)));
    t.ok((await stat(copy)).blocks * 512 < 1_048_576);
    t.ok(archive.length < 40_000, 'zeros are left out');
  });

  await t.test('every cut, every changed byte of content and every lost piece is found', async (t) => {
    const end = archive.lastIndexOf('}') + 1;
    const isRefused = (bytes: Buffer) =>
      read(bytes).then(
        () => false,
        (error) => error.code === 'N3X_CORRUPT',
      );
    const accepted: number[] = [];
    for (let at = 0; at < end; at += 509) if (!(await isRefused(archive.subarray(0, at)))) accepted.push(at);
    for (const at of [3, archive.indexOf('"vcpu": 1') + 8, archive.indexOf(writes[1]?.data ?? ''), end - 20]) {
      const changed = Buffer.from(archive);
      changed.writeUInt8(changed.readUInt8(at) ^ 2, at);
      if (!(await isRefused(changed))) accepted.push(at);
    }
    t.same(accepted, []);
    const last = archive.indexOf('volumes/00/00000034');
    const index = archive.indexOf('whole.json');
    await t.rejects(read(Buffer.concat([archive.subarray(0, last), archive.subarray(index)])), /pieces do not match/);
  });

  await t.test('a text that is too long for its VM is refused before it is read', async (t) => {
    const header = async (name: string, bytes: number) =>
      (await buffer(writeTar([[name, Buffer.alloc(bytes)]], 0))).subarray(0, TAR_BLOCK);
    const pieces = archive.subarray(0, archive.indexOf(INDEX_FILE));
    await t.rejects(read(Buffer.concat([pieces, await header(INDEX_FILE, 1_000_000)])), /too large/);
    await t.rejects(read(await header(MANIFEST_FILE, WINDOW_BYTES)), /too large/);
  });

  await t.test('a VM without data comes back', async (t) => {
    await t.resolves(read(await buffer(writeArchive(sampleManifest(40), [{ ...image, data: [] }], () => undefined))));
  });

  await t.test('holes are not read', async (t) => {
    let bytes = 0;
    await buffer(writeArchive(sampleManifest(40), [image], (more) => (bytes += more)));
    t.equal(bytes, bytesIn(image.data));
  });
});
