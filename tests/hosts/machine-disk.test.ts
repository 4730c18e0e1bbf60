/** A power cut takes what was not flushed, and nothing else. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { Disk, serve } from './machine/disk.ts';

const BLOCK = 4096;

function image(directory: string, blocks: number): string {
  const path = join(directory, 'image');
  writeFileSync(path, Buffer.alloc(blocks * BLOCK, '.'));
  return path;
}

t.test('what is written is read at once, and on the disk after a flush', async (t) => {
  const path = image(t.testdir(), 4);
  // A draw of 0 writes early, and the others wait.
  const disk = new Disk(path, () => 0.9);
  disk.write(BLOCK - 2, Buffer.from('abcd'), false);
  t.equal(disk.read(BLOCK - 3, 6).toString(), '.abcd.');
  t.equal(disk.unflushed, 2);
  t.equal(readFileSync(path, 'utf8').includes('a'), false);
  disk.flush();
  disk.write(0, Buffer.from('lost'), false);
  disk.write(2 * BLOCK, Buffer.from('kept'), true);
  disk.cut();
  const left = readFileSync(path, 'utf8');
  t.equal(left.slice(BLOCK - 3, BLOCK + 3), '.abcd.');
  t.equal(left.slice(0, 4), '....');
  t.equal(left.slice(2 * BLOCK, 2 * BLOCK + 4), 'kept');
});

t.test('some blocks reach the disk before a flush, and stay newer than what waited', async (t) => {
  const path = image(t.testdir(), 1);
  const draws = [0.9, 0];
  const disk = new Disk(path, () => draws.shift() ?? 0.9);
  disk.write(0, Buffer.from('old'), false);
  disk.write(0, Buffer.from('new'), false);
  t.equal(disk.unflushed, 0);
  disk.flush();
  disk.cut();
  t.equal(readFileSync(path, 'utf8').slice(0, 3), 'new');
});

t.test('a client that goes without a goodbye was cut off', async (t) => {
  // The path of a socket must be short.
  const directory = mkdtempSync(join(tmpdir(), 'n3x-disk-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const disk = new Disk(image(directory, 1), () => 0.9);
  const server = createServer();
  const served = new Promise<boolean>((resolve) => server.once('connection', (socket) => resolve(serve(disk, socket))));
  await new Promise<void>((resolve) => server.listen(join(directory, 'socket'), resolve));
  const client = createConnection(join(directory, 'socket'));
  client.resume();
  // Flags, then the option GO without data, then a request to write the first four bytes.
  client.write(Buffer.concat([Buffer.alloc(4), Buffer.from('IHAVEOPT'), Buffer.from([0, 0, 0, 7, 0, 0, 0, 0])]));
  const request = Buffer.alloc(28);
  request.writeUInt32BE(0x25609513, 0);
  request.writeUInt16BE(1, 6);
  request.writeUInt32BE(4, 24);
  client.end(Buffer.concat([request, Buffer.from('data')]));
  t.equal(await served, false);
  t.equal(disk.unflushed, 1);
  t.equal(disk.read(0, 5).toString(), 'data.');
  disk.cut();
  server.close();
});
