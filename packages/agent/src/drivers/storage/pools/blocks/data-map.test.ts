/** The maps of snapshots, in a pool on the double of ZFS. Each question goes to a new driver, as after a restart. */
import assert from 'node:assert/strict';
import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import t from 'tap';
import type { Exec } from '../../../../base/exec.ts';
import { scratch } from '../../../../base/test-scratch.ts';
import { MAP_FILE, MAP_RANGES_MAX, readMap, writeMap } from './data-map.ts';
import { DevicePool } from './device-pool.ts';
import { readRecord } from './device-record.ts';
import { subtract } from './range-list.ts';
import { BLOCK, BLOCKS, blocksIn, TestZfs } from './test-zfs.ts';
import { ZfsStore } from './zfs-store.ts';

const home = await scratch(t);
await writeFile(join(home, 'device'), '');

class Host {
  readonly zfs = new TestZfs();

  pool(exec: Exec = this.zfs.exec): DevicePool {
    const store = new ZfsStore('tank/vms', exec);
    store.path = () => join(home, 'device');
    return new DevicePool(store, home);
  }

  async make(how: 'create' | 'snapshot' | 'clone', from = ''): Promise<string> {
    const to = await mkdtemp(join(home, 'image'));
    if (how === 'create') await this.pool().create(to, BLOCK * BLOCKS);
    else await (how === 'clone' ? this.pool().clone({ from, to }) : this.pool().snapshot([{ from, to }]));
    return to;
  }

  async write(image: string, block: number, isTrim = false): Promise<void> {
    this.zfs.write(`tank/vms/${(await readRecord(image))?.name}`, block, isTrim);
  }

  async blocks(image: string): Promise<readonly number[]> {
    const name = (await readRecord(image))?.name ?? '';
    return this.zfs.entries.find(({ path }) => path.endsWith(name))?.blocks ?? [];
  }

  /** Asks what a replica or a backup asks. */
  async round(base: string, image: string) {
    this.zfs.sends.length = 0;
    const changes = blocksIn((await this.pool().changes(base, image)) ?? []);
    const data = blocksIn(await this.pool().data(image));
    return { changes, data, wholeReads: this.zfs.sends.filter((words) => !words.includes('-i')).length };
  }
}

/** A volume with data in some blocks, and its first snapshot, which was copied. */
async function copied(...blocks: number[]) {
  const host = new Host();
  const volume = await host.make('create');
  for (const block of blocks) await host.write(volume, block);
  const base = await host.make('snapshot', volume);
  await host.pool().data(base);
  return { host, volume, base };
}

t.test('a round reads only the changes, and old holes are none', async (t) => {
  const { host, volume, base } = await copied(0, 1);
  await host.write(volume, 1, true);
  await host.write(volume, 5);
  const second = await host.make('snapshot', volume);
  t.same(await host.round(base, second), { changes: [1, 5], data: [0, 5], wholeReads: 0 });
  await host.pool().remove(base);
  t.same(await readdir(base), []);
  await host.write(volume, 0);
  t.same(await host.round(second, await host.make('snapshot', volume)), { changes: [0], data: [0, 5], wholeReads: 0 });
});

t.test('a map that is lost, damaged or of another device costs one whole read', async (t) => {
  const flip = async (file: string) => {
    const bytes = await readFile(file);
    await writeFile(file, bytes.fill(~bytes.readUInt8(20), 20, 21));
  };
  const foreign = async (file: string) => copyFile(join((await copied()).base, MAP_FILE), file);
  for (const spoil of [(file: string) => rm(file), (file: string) => writeFile(file, ''), flip, foreign]) {
    const { host, volume, base } = await copied(0, 1);
    await spoil(join(base, MAP_FILE));
    await host.write(volume, 1, true);
    const next = await host.make('snapshot', volume);
    t.same(await host.round(base, next), { changes: [1], data: [0], wholeReads: 1 });
    t.same(await host.round(next, await host.make('snapshot', volume)), { changes: [], data: [0], wholeReads: 0 });
  }
});

t.test('without a map, holes count as changes if they are less than the data', async (t) => {
  const { host, volume, base } = await copied(0, 1, 2, 3, 4, 5);
  await rm(join(base, MAP_FILE));
  host.zfs.sends.length = 0;
  t.same(blocksIn((await host.pool().changes(base, await host.make('snapshot', volume))) ?? []), [6, 7]);
  t.equal(host.zfs.sends.length, 1);
});

t.test('a snapshot is copied also when its map cannot be written', async (t) => {
  const { host, volume, base } = await copied(0);
  const next = await host.make('snapshot', volume);
  await mkdir(join(next, MAP_FILE));
  t.same(await host.round(base, next), { changes: [], data: [0], wholeReads: 1 });
});

t.test('each send ends with its caller', async (t) => {
  const { host, volume, base } = await copied(0);
  const { signal } = new AbortController();
  const ends: boolean[] = [];
  const pool = host.pool((call, options) => {
    if (call[1] === 'send') ends.push(options.signal === signal);
    return host.zfs.exec(call, options);
  });
  await rm(join(base, MAP_FILE));
  await pool.changes(base, volume, signal);
  await pool.data(volume, signal);
  t.same(ends, [true, true, true]);
});

t.test('in any tree of snapshots and clones, no change and no data is missed', async (t) => {
  const verbs = fc.constantFrom('write', 'write', 'trim', 'snapshot', 'clone', 'seal', 'lose', 'round', 'round');
  const steps = fc.array(fc.tuple(verbs, fc.nat(99), fc.nat(99)), { minLength: 25, maxLength: 40 });
  const property = fc.property(steps, async (drawn) => {
    const { host, volume, base } = await copied(0, 1, 2, 3);
    const volumes = [volume];
    const snapshots = [base];
    for (const [verb, one, other] of drawn) {
      const writable = volumes[one % volumes.length] ?? volume;
      const sealed = snapshots[one % snapshots.length] ?? base;
      if (verb === 'write' || verb === 'trim') await host.write(writable, other % BLOCKS, verb === 'trim');
      else if (verb === 'snapshot') snapshots.push(await host.make('snapshot', writable));
      else if (verb === 'clone') volumes.push(await host.make('clone', sealed));
      else if (verb === 'lose') await rm(join(sealed, MAP_FILE), { force: true });
      else if (verb === 'round') await checkRound(host, sealed, [...volumes, ...snapshots], other);
      else if (writable !== volume) {
        await host.pool().seal(writable);
        snapshots.push(...volumes.splice(volumes.indexOf(writable), 1));
      }
    }
  });
  await t.resolves(fc.assert(property, { numRuns: 20 }));
});

async function checkRound(host: Host, base: string, images: readonly string[], pick: number): Promise<void> {
  const image = images[pick % images.length] ?? base;
  const { changes, data } = await host.round(base, image);
  const before = await host.blocks(base);
  for (const [block, write] of (await host.blocks(image)).entries()) {
    assert.ok(write === before[block] || changes.includes(block), `the change of block ${block} is named`);
    assert.ok(write === 0 || data.includes(block), `the data of block ${block} is named`);
  }
}

t.test('the map of a fragmented volume of 2 TiB has a limit, and keeps the long holes', async (t) => {
  const near = Array.from({ length: MAP_RANGES_MAX }, (_, at) => ({ offset: 2 * at * BLOCK, length: BLOCK }));
  const far = { offset: 2 ** 41 - BLOCK, length: BLOCK };
  await writeMap(home, 'one', [...near, far]);
  const map = (await readMap(home, 'one')) ?? [];
  t.same([map.length, map.at(-1), subtract(near, map)], [MAP_RANGES_MAX, far, []]);
});
