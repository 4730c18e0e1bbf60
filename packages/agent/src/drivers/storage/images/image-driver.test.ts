import { randomBytes } from 'node:crypto';
import { chmod, mkdtemp, readFile, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { ImageCluster } from '@n3x/core/machine/image/test-cluster';
import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { ImageAction } from '@n3x/core/ports/images';
import t, { type Test } from 'tap';
import { exec } from '../../../base/exec.ts';
import { namesIn } from '../../../base/files.ts';
import { Pace } from '../../../base/pace.ts';
import { writeReceipt } from '../copy/copy-receipt.ts';
import { SnapshotStore } from '../snapshots/snapshot-store.ts';
import { VolumeServer } from '../volumes/volume-server.ts';
import { VolumeStore } from '../volumes/volume-store.ts';
import { ImageDriver } from './image-driver.ts';
import { ImageStore } from './image-store.ts';

const MIB = 1_048_576;
const DATA = Buffer.concat([randomBytes(1000), Buffer.alloc(3 * MIB), randomBytes(77)]);
const journal = { log: () => undefined, fatal: () => undefined };
const lab = new ImageCluster();
lab.add('base', { source: { type: 'upload' } }, 1);
const { id } = lab.image();

function framed(...pieces: Buffer[]): Buffer {
  return Buffer.concat(pieces.flatMap((one) => [Buffer.from(one.length.toString(16).padStart(8, '0'), 'hex'), one]));
}
const WHOLE = framed(DATA.subarray(0, 5), DATA.subarray(5), Buffer.of());

/** Two hosts whose pools `a` and `b` are in the same directories. The second copies from the first. */
async function hosts(t: Test, reserveMib = 0) {
  const root = await mkdtemp(join(tmpdir(), 'images-'));
  const pools = ['a', 'b'].map((name) => ({ name, path: join(root, name), reserveMib }));
  const open = async () => {
    const [near, far] = duplexPair();
    void server.serve(far, 2);
    return near;
  };
  const host = (hostId: number) => {
    const member = () => ({ state: lab.state, hostId });
    const volumes = new VolumeStore({ pools, exec, member, own: async () => undefined });
    const store = new ImageStore(volumes, member);
    const snapshots = new SnapshotStore(volumes, member);
    const waiting: ((outcome: DriverOutcome) => void)[] = [];
    const driver = new ImageDriver({
      store,
      snapshots,
      pools,
      member,
      journal,
      source: () => ({ name: 'n1', open }),
      deliver: (input) => input.type === 'imageDone' && waiting[input.token]?.(input.outcome),
    });
    const act = (action: ImageAction) => new Promise((done) => driver.perform(waiting.push(done) - 1, action));
    return { volumes, snapshots, store, driver, act };
  };
  const one = host(1);
  const two = host(2);
  const server: VolumeServer = new VolumeServer({
    store: one.volumes,
    snapshots: new SnapshotStore(one.volumes),
    pace: new Pace(0),
    journal,
    mayServe: () => ({ ok: false, message: 'no' }),
    maySendSnapshot: () => 'no',
    imageFor: (_, wanted) => one.store.whole(wanted),
  });
  t.teardown(async () => {
    server.close();
    await rm(root, { recursive: true });
  });
  const make = (limitMib = 100) =>
    one.act({ type: 'make', id, pool: 'a', source: { type: 'upload' }, format: 'raw', limitMib });
  return { one, two, pools, make, client: one.driver.uploads.attach(id), files: () => namesIn(join(root, 'a/images')) };
}

t.test('an upload becomes a sealed image, and volumes in any pool outlive it', async (t) => {
  const { one, make, client, files } = await hosts(t);
  client.write(WHOLE);
  t.same(await make(), { ok: true });
  t.match((await one.store.whole(id)).content, { bytes: DATA.length, usedMib: 2 });
  t.equal((await stat(await one.store.pathForRunner(id))).mode & 0o777, 0o440);
  const volumes = ['a', 'b'].map((pool, at) => ({
    uid: `v1-${at}`,
    name: 'root',
    pool,
    sizeMib: 9,
    fsType: 'none' as const,
  }));
  for (const volume of volumes) {
    await t.rejects(one.store.createVolume({ ...volume, sizeMib: 3 }, id), /smaller than its image/);
    await one.store.createVolume(volume, id);
  }
  await one.act({ type: 'drop', id });
  t.same(await files(), []);
  for (const volume of volumes) {
    const found = await one.volumes.find(volume);
    t.ok((await readFile(found?.image ?? '')).equals(Buffer.concat([DATA], 9 * MIB)));
    t.ok(found !== undefined && found.usedBytes < 2 * MIB, 'it is sparse');
  }
});

t.test("a copy needs the right digest, and no host touches another's files", async (t) => {
  const { one, two, make, client, files } = await hosts(t);
  client.write(WHOLE);
  await make();
  const { content, directory } = await one.store.whole(id);
  const fetch = { type: 'fetch', id, pool: 'a', content, sourceId: 1 } as const;
  t.same(await two.act(fetch), { ok: true });
  t.match(await two.store.left(), [{ what: `a/images/${id}`, mark: { host: 'n1' } }]);
  await two.act({ type: 'drop', id });
  t.same(await files(), [id]);
  await rm(join(directory, 'volume.img'));
  await writeFile(join(directory, 'volume.img'), Buffer.from(DATA).fill(1, 2 * MIB, 2 * MIB + 1));
  t.match(await two.act(fetch), { ok: false, reason: 'ChecksumMismatch' });
  await t.rejects(two.store.whole(id), /not on the disks/);
});

t.test('a copy that continues has the same digest', async (t) => {
  const { one, two, make, client } = await hosts(t);
  client.write(WHOLE);
  await make();
  const { content } = await one.store.whole(id);
  const { directory } = await two.store.begin(id, 'b');
  await writeFile(join(directory, 'volume.img'), Buffer.concat([DATA.subarray(0, MIB)], 4 * MIB));
  await writeReceipt(directory, { format: 1, imageBytes: 4 * MIB, doneBytes: MIB });
  t.same(await two.act({ type: 'fetch', id, pool: 'b', content, sourceId: 1 }), { ok: true });
});

t.test('a volume has all of its image, or does not exist', async (t) => {
  const { one, pools, make, client } = await hosts(t);
  client.write(WHOLE);
  await make();
  const volume = { uid: 'v1-0', name: 'root', pool: 'b', sizeMib: 8, fsType: 'none' } as const;
  const files = () => namesIn(one.volumes.pool('b'));
  for (const pool of pools) pool.reserveMib = 2 ** 32;
  await t.rejects(one.store.createVolume(volume, id), { reason: 'DiskFull', message: /needs up to 2 MiB/ });
  t.same(await files(), [], 'a full pool gets no file');
  for (const pool of pools) pool.reserveMib = 0;

  await one.store.createVolume(volume, id);
  const directory = await one.volumes.directory(volume);
  await writeFile(join(directory, 'volume.img'), Buffer.alloc(2 * MIB, 1));
  await rename(directory, await one.volumes.directory(volume, 'new'));
  await one.store.createVolume(volume, id);
  const isWhole = (await readFile(join(directory, 'volume.img'))).equals(Buffer.concat([DATA], 8 * MIB));
  t.same([isWhole, await files()], [true, [volume.uid]], 'what a reboot has left is replaced');

  const file = join((await one.store.whole(id)).directory, 'volume.img');
  await chmod(file, 0o600);
  await truncate(file, MIB);
  await t.rejects(one.store.createVolume({ ...volume, uid: 'v2-0' }, id), /is cut off/);
  t.same(await files(), [volume.uid]);
});

t.test('an upload that ends early, is too large, finds no room or is deleted makes no image', async (t) => {
  const early = await hosts(t);
  const large = await hosts(t);
  const full = await hosts(t, 2 ** 32);
  const deleted = await hosts(t);
  early.client.end(framed(DATA));
  t.match(await early.make(), { message: 'the upload broke off' });
  large.client.write(WHOLE);
  t.match(await large.make(3), { reason: 'OverLimit' });
  full.client.write(framed(DATA));
  t.match(await full.make(), { reason: 'DiskFull' });
  const making = deleted.make();
  await new Promise((resolve) => deleted.client.write(framed(DATA), resolve));
  for (const { one, files } of [early, large, full, deleted]) {
    await t.rejects(one.store.whole(id));
    await one.act({ type: 'drop', id });
    t.same(await files(), []);
  }
  t.match(await making, { ok: false });
});
