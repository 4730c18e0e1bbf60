/**
 * What every pool driver must do. It needs only Node and `node:assert`, so it also runs inside a machine of the lab.
 * Each check needs at most 200 MiB of the pool, and removes its images.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtemp, open, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type ByteRange, IMAGE_FILE, type PoolDriver } from '@n3x/agent/drivers/storage/pools/pool-driver';
import type { PoolAbilities } from '@n3x/core/model/volume/pool';

const MIB = 1_048_576;
const BYTES = 16 * MIB;

/** A pool to check. */
export interface PoolSubject {
  /** Its directory. */
  readonly path: string;
  /** Creates a driver, as a new process of n3xd would. */
  readonly driver: () => PoolDriver;
  /** What it must report. */
  readonly can: Pick<PoolAbilities, 'snapshots' | 'changes'>;
  /** Whether `data` leaves out what was never written. */
  readonly knowsHoles: boolean;
}

/** The images of one check. */
class Images {
  readonly pool: PoolDriver;
  readonly subject: PoolSubject;
  readonly #root: string;

  constructor(subject: PoolSubject, root: string) {
    this.subject = subject;
    this.pool = subject.driver();
    this.#root = root;
  }

  directory(): Promise<string> {
    return mkdtemp(join(this.#root, 'image-'));
  }

  async create(): Promise<string> {
    const directory = await this.directory();
    await this.pool.create(directory, BYTES);
    return directory;
  }

  async snapshot(from: string): Promise<string> {
    const to = await this.directory();
    await this.pool.snapshot([{ from, to }]);
    return to;
  }

  /** Writes random bytes, or `data`. It does not sync them, as a hypervisor may not. */
  async write(directory: string, offset: number, data: number | Buffer): Promise<void> {
    await using file = await open(await this.pool.open(directory), 'r+');
    const bytes = typeof data === 'number' ? randomBytes(data) : data;
    await file.write(bytes, 0, bytes.length, offset);
  }

  async read(directory: string): Promise<Buffer> {
    const bytes = Buffer.alloc((await this.pool.size(directory))?.bytes ?? 0);
    await using file = await open(await this.pool.open(directory), 'r');
    assert.equal((await file.read(bytes, 0, bytes.length, 0)).bytesRead, bytes.length);
    return bytes;
  }

  async holds(directory: string, bytes: Buffer, what: string): Promise<void> {
    assert.ok((await this.read(directory)).equals(bytes), what);
  }
}

/** Copies the ranges from `source` over `base`, and checks that they are in order and within the image. */
function patched(base: Buffer, source: Buffer, ranges: readonly ByteRange[]): Buffer {
  const result = Buffer.concat([base], source.length);
  let end = 0;
  for (const { offset, length } of ranges) {
    assert.ok(offset >= end && length > 0 && offset + length <= source.length, `range ${offset}+${length}`);
    end = offset + length;
    source.copy(result, offset, offset, end);
  }
  return result;
}

const total = (ranges: readonly ByteRange[]): number => ranges.reduce((sum, { length }) => sum + length, 0);

const CHECKS: Readonly<Record<string, (images: Images) => Promise<void>>> = {
  async 'it reports its abilities and its room'({ pool, subject }) {
    const { snapshots, changes } = await pool.abilities();
    assert.deepEqual({ snapshots, changes }, subject.can);
    const { sizeBytes, freeBytes } = await pool.room();
    assert.ok(freeBytes > 0 && freeBytes <= sizeBytes);
  },

  async 'a new image reads as zeros, and creating it can be repeated'(images) {
    assert.equal(await images.pool.size(await images.directory()), undefined);
    const image = await images.create();
    await images.pool.create(image, BYTES);
    assert.ok((await readdir(image)).includes(IMAGE_FILE));
    await images.holds(image, Buffer.alloc(BYTES), 'zeros');
  },

  async 'an image survives a new name and a new driver'(images) {
    const image = await images.create();
    await images.write(image, MIB, 5000);
    const bytes = await images.read(image);
    await rename(image, `${image}-renamed`);
    await new Images(images.subject, '').holds(`${image}-renamed`, bytes, 'the same data');
  },

  async 'an image grows by zeros, and never shrinks'(images) {
    const image = await images.create();
    await images.write(image, BYTES - 4096, 4096);
    const bytes = await images.read(image);
    for (const size of [2 * BYTES, 2 * BYTES, BYTES]) await images.pool.grow(image, size);
    await images.holds(image, Buffer.concat([bytes], 2 * BYTES), 'the old data, then zeros');
  },

  async 'snapshots keep unsynced data, and outlive their images'(images) {
    const pairs = [];
    for (let n = 0; n < 2; n += 1) {
      const from = await images.create();
      await images.write(from, n * MIB + 17, 300_000);
      assert.ok((await images.pool.snapshotMs(from)) >= 0);
      pairs.push({ from, to: await images.directory(), bytes: await images.read(from) });
    }
    await images.pool.snapshot(pairs);
    await images.pool.snapshot(pairs);
    for (const { from, to, bytes } of pairs) {
      await images.write(from, 0, 2 * MIB);
      await images.holds(to, bytes, 'after a write to the image');
      await images.pool.remove(from);
      await images.holds(to, bytes, 'after the image is gone');
    }
  },

  async 'a clone is writable, and independent of its snapshot'(images) {
    const image = await images.create();
    await images.write(image, 3 * MIB, MIB);
    const bytes = await images.read(image);
    const from = await images.snapshot(image);
    const to = await images.directory();
    await images.pool.clone({ from, to });
    await images.pool.clone({ from, to });
    await images.holds(to, bytes, 'the data of the snapshot');
    await images.write(to, 3 * MIB, 4096);
    const written = await images.read(to);
    await images.holds(from, bytes, 'the snapshot is as before');
    await images.pool.remove(from);
    await images.holds(to, written, 'after the snapshot is gone');
  },

  async 'a sealed image is a snapshot, and can be the base of the next one'(images) {
    const from = await images.create();
    await images.write(from, MIB, MIB);
    const bytes = await images.read(from);
    const to = await images.directory();
    await images.pool.seal(from);
    await images.pool.seal(from);
    await images.pool.clone({ from, to });
    await images.write(to, MIB + 4096, 4096);
    await images.pool.seal(to);
    await images.holds(from, bytes, 'the base is as before');
    const ranges = await images.pool.changes(from, to);
    const now = await images.read(to);
    if (ranges !== undefined) assert.ok(patched(bytes, now, ranges).equals(now), 'no change is missed');
  },

  async 'removal can be repeated, also where nothing was made'(images) {
    const image = await images.create();
    for (const directory of [image, image, await images.directory()]) await images.pool.remove(directory);
    assert.equal(await images.pool.size(image), undefined);
  },

  async 'data names every written byte'(images) {
    const image = await images.create();
    for (const offset of [0, 5 * MIB + 1, BYTES - 100]) await images.write(image, offset, 100);
    const bytes = await images.read(image);
    for (const directory of [image, await images.snapshot(image)]) {
      const ranges = await images.pool.data(directory);
      assert.ok(patched(Buffer.alloc(0), bytes, ranges).equals(bytes), 'everything else is zeros');
      if (images.subject.knowsHoles) assert.ok(total(ranges) <= BYTES / 2, 'holes are left out');
    }
  },

  async 'changes name every difference, also after growth'(images) {
    const image = await images.create();
    await images.write(image, 0, 12 * MIB);
    const old = await images.read(image);
    const base = await images.snapshot(image);
    await images.pool.grow(image, 2 * BYTES);
    for (const offset of [4095, 7 * MIB, 14 * MIB, BYTES + MIB]) await images.write(image, offset, 2);
    await images.write(image, 9 * MIB, Buffer.alloc(8192));
    const now = await images.read(image);
    for (const directory of [image, await images.snapshot(image)]) {
      const ranges = await images.pool.changes(base, directory);
      if (directory !== image) assert.equal(ranges !== undefined, images.subject.can.changes);
      if (ranges === undefined) continue;
      assert.ok(patched(old, now, ranges).equals(now), 'no change is missed');
      assert.ok(total(ranges) <= 6 * MIB, `${total(ranges)} bytes are named`);
    }
  },

  async 'changes miss nothing when the base is of another image'(images) {
    const one = await images.create();
    const other = await images.create();
    await images.write(one, 0, 2 * MIB);
    await images.write(other, MIB, 2 * MIB);
    const base = await images.snapshot(one);
    const next = await images.snapshot(other);
    const ranges = await images.pool.changes(base, next);
    const now = await images.read(next);
    if (ranges !== undefined) assert.ok(patched(await images.read(base), now, ranges).equals(now));
  },
};

/** The checks of the suite. Run one at a time. Each rejects when the driver fails it. */
export function poolChecks(subject: PoolSubject): { readonly name: string; run(): Promise<void> }[] {
  return Object.entries(CHECKS).map(([name, check]) => ({
    name,
    async run() {
      const root = await mkdtemp(join(subject.path, 'compliance-'));
      const images = new Images(subject, root);
      try {
        await check(images);
      } finally {
        for (const directory of await readdir(root)) await images.pool.remove(join(root, directory));
        await rm(root, { recursive: true });
      }
    },
  }));
}
