import assert from 'node:assert/strict';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as fc from 'fast-check';
import t from 'tap';
import type { Exec } from '../../../../base/exec.ts';
import { scratch } from '../../../../base/test-scratch.ts';
import { DevicePool } from './device-pool.ts';
import { newDeviceName } from './device-record.ts';
import { BLOCK, BLOCKS, blocksIn, TestZfs } from './test-zfs.ts';
import { ZfsStore } from './zfs-store.ts';

const ROOT = 'tank/vms';
const VERBS = ['create', 'write', 'trim', 'snapshot', 'clone', 'seal', 'activate', 'remove', 'crash', 'read'] as const;

interface Device {
  readonly name: string;
  blocks: number[];
  isSealed: boolean;
}

/** A store, and what its devices must hold. */
class World {
  readonly zfs = new TestZfs();
  store = new ZfsStore(ROOT, this.zfs.exec);
  devices: Device[] = [];

  async step(verb: (typeof VERBS)[number], pick: number, number: number): Promise<void> {
    const { store, zfs, devices } = this;
    const device = devices[pick % devices.length];
    const to = newDeviceName();
    if (device === undefined || verb === 'create') {
      await store.create(to, BLOCK * BLOCKS);
      devices.push({ name: to, blocks: Array<number>(BLOCKS).fill(0), isSealed: false });
    } else if (verb === 'snapshot' || verb === 'clone') {
      const pair = { from: device.name, to };
      await (verb === 'clone' ? store.clone(pair) : store.snapshot([pair]));
      devices.push({ name: to, blocks: [...device.blocks], isSealed: verb === 'snapshot' });
    } else if (verb === 'seal' || verb === 'activate') {
      await store[verb](device.name);
      device.isSealed ||= verb === 'seal';
    } else if (verb === 'remove' || verb === 'crash') {
      await this.#remove(device, verb === 'crash' ? number % 5 : undefined);
    } else if (verb === 'read') {
      await this.#read(device, devices[number % devices.length]);
    } else if (!device.isSealed) {
      zfs.write(`${ROOT}/${device.name}`, number % BLOCKS, verb === 'trim');
      device.blocks = [...zfs.get(`${ROOT}/${device.name}`).blocks];
    }
  }

  async #remove(device: Device, diesAfter: number | undefined): Promise<void> {
    if (diesAfter !== undefined) {
      this.zfs.changesLeft = diesAfter;
      await this.store.remove(device.name).catch((error: Error) => assert.equal(error.message, 'died'));
      this.zfs.changesLeft = Number.POSITIVE_INFINITY;
      this.store = new ZfsStore(ROOT, this.zfs.exec);
    }
    await this.store.remove(device.name);
    this.devices = this.devices.filter((one) => one !== device);
  }

  async #read({ name, blocks }: Device, base: Device | undefined): Promise<void> {
    const all = [...blocks.keys()];
    if (base?.isSealed === true) {
      const found = await this.store.changes(base.name, name);
      const named = found === undefined ? all : blocksIn(Object.values(found).flat());
      assert.ok(all.every((block) => blocks[block] === base.blocks[block] || named.includes(block)));
    }
    assert.deepEqual(
      blocksIn((await this.store.data(name)) ?? []),
      all.filter((block) => blocks[block] !== 0),
    );
  }

  async check(): Promise<void> {
    const names = this.devices.map(({ name }) => name);
    assert.deepEqual([...(await this.store.sizes()).keys()].sort(), [...names].sort());
    for (const entry of this.zfs.entries) {
      const device = this.devices.find(({ name }) => entry.path.endsWith(name));
      if (device !== undefined) assert.deepEqual(entry.blocks, device.blocks);
      else assert.ok(this.zfs.clones(entry).length > 0, `${entry.path} is dead, and no branch begins there`);
    }
    assert.ok(this.zfs.entries.length <= 3 * names.length);
  }
}

t.test('any order of steps and crashes keeps all data, names all changes, and leaves nothing dead', async (t) => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...VERBS), fc.nat(100), fc.nat(100)), {
    minLength: 20,
    maxLength: 50,
  });
  const property = fc.property(steps, async (drawn) => {
    const world = new World();
    for (const step of drawn) {
      await world.step(...step);
      await world.check();
    }
    while (world.devices.length > 0) await world.step('remove', drawn.length, 0);
    assert.deepEqual(world.zfs.entries, []);
  });
  await t.resolves(fc.assert(property, { numRuns: 40 }));
});

t.test('replicas follow each other in two datasets, and none is read whole', async (t) => {
  const world = new World();
  await world.step('create', 0, 0);
  await world.step('seal', 0, 0);
  for (let round = 0; round < 20; round += 1) {
    await world.step('clone', 0, 0);
    await world.step('write', 1, round);
    await world.step('seal', 1, 0);
    const [base = '', next = ''] = world.devices.map(({ name }) => name);
    assert.deepEqual(blocksIn((await world.store.changes(base, next))?.written ?? []), [round % BLOCKS]);
    await world.step('remove', 0, 0);
  }
  t.equal(world.zfs.entries.length, 2);
  t.equal(world.zfs.sends.filter((words) => !words.includes('-i')).length, 0);
});

t.test('a volume that is removed during a read of its snapshot goes after the read', async (t) => {
  const zfs = new TestZfs();
  const from = newDeviceName();
  const to = newDeviceName();
  const exec: Exec = async (call, options) => {
    if (call[1] === 'send') await store.remove(from);
    return await zfs.exec(call, options);
  };
  const store = new ZfsStore(ROOT, exec);
  await store.create(from, BLOCK * BLOCKS);
  await store.snapshot([{ from, to }]);
  t.same(await store.data(to), []);
  t.same(zfs.entries.map(({ path }) => path).sort(), [`${ROOT}/${to}`, `${ROOT}/${to}@${to}`]);
});

t.test('snapshots of another tool that have the same name are not taken for one', async (t) => {
  const world = new World();
  for (const verb of ['create', 'create', 'snapshot'] as const) await world.step(verb, 0, 0);
  await world.step('clone', 2, 0);
  await world.step('write', 0, 1);
  await world.step('write', 1, 2);
  await world.step('write', 3, 3);
  const volumes = world.zfs.entries.filter(({ path }) => !path.includes('@'));
  await world.zfs.exec(['zfs', 'snapshot', ...volumes.map(({ path }) => `${path}@hourly`)], { timeoutMs: 1 });
  await world.step('snapshot', 0, 0);
  const [, stranger = '', , branch = '', base = ''] = world.devices.map(({ name }) => name);
  const changes = await world.store.changes(base, branch).catch(() => undefined);
  t.same(blocksIn(changes?.written ?? []), [1, 3]);
  t.same(blocksIn((await world.store.data(stranger)) ?? []), [2], 'a third volume keeps its data');
});

const home = await scratch(t);
await writeFile(join(home, 'device'), '');

/** A pool on the double, and two directories. /dev/null stands in for a device that refuses to be flushed. */
async function poolOn(zfs: TestZfs): Promise<{ pool: DevicePool; from: string; to: string }> {
  const store = new ZfsStore(ROOT, zfs.exec);
  store.path = (name) => {
    const path = `${ROOT}/${name}`;
    if (zfs.unlinked.has(path) || !zfs.entries.some((one) => one.path === path)) return join(home, 'missing');
    return zfs.takesFlush(path) ? join(home, 'device') : '/dev/null';
  };
  return {
    pool: new DevicePool(store, home),
    from: await mkdtemp(join(home, 'a')),
    to: await mkdtemp(join(home, 'b')),
  };
}

t.test('a sealed image refuses a flush and is used all the same, but a writable one is not', async (t) => {
  const zfs = new TestZfs();
  const { pool, from, to } = await poolOn(zfs);
  await pool.create(from, BLOCK * BLOCKS);
  zfs.write(zfs.entries[0]?.path ?? '', 1, false);
  await pool.seal(from);
  await pool.seal(from);
  await pool.clone({ from, to });
  t.same(blocksIn(await pool.data(from)), [1]);
  t.same(await pool.changes(from, from), []);
  zfs.takesFlush = () => false;
  await t.rejects(pool.seal(to), { reason: 'HostError', message: /fsync/ });
});

t.test('a dataset must pass on the mode of its devices', async (t) => {
  const zfs = new TestZfs();
  const { pool, from, to } = await poolOn(zfs);
  await pool.create(from, BLOCK * BLOCKS);
  zfs.mode = 'default';
  const message = /has volmode=default, .*: run zfs set volmode=dev tank\/vms$/;
  t.match(await pool.abilities(), { snapshots: 'none', note: message });
  await t.rejects(pool.create(to, BLOCK * BLOCKS), { reason: 'Unsupported', message });
  await t.rejects(pool.clone({ from, to }), { reason: 'Unsupported', message });
  t.same(zfs.replaced, []);
  await t.resolves(pool.open(from), 'its volumes still work');
});

t.test('a volume can be read and deleted in a pool that is full', async (t) => {
  const zfs = new TestZfs();
  const { pool, from, to } = await poolOn(zfs);
  await pool.create(from, BLOCK * BLOCKS);
  zfs.condition = 'full';
  const message = /^the zfs pool tank\/vms is 100 % full, .*: enlarge it, or delete snapshots or volumes$/;
  await t.rejects(pool.snapshot([{ from, to }]), { reason: 'DiskFull', message });
  await t.resolves(pool.verify());
  t.same(await pool.data(from), [{ offset: 0, length: BLOCK * BLOCKS }]);
  await pool.remove(from);
  t.same(zfs.entries, []);
});

t.test('a poll does not wait for a change that waits for the disks', async (t) => {
  const zfs = new TestZfs();
  const { promise: synced, resolve } = Promise.withResolvers<void>();
  const store = new ZfsStore(ROOT, async (call, options) => {
    if (call[1] === 'snapshot') await synced;
    return await zfs.exec(call, options);
  });
  const from = newDeviceName();
  const to = newDeviceName();
  await store.create(from, BLOCK * BLOCKS);
  const taking = store.snapshot([{ from, to }]);
  t.same([...(await store.sizes(from)).keys()], [from]);
  const later = store.sizes(to);
  await nextTurn();
  resolve();
  t.ok((await later).has(to), 'but no device counts as missing before the change has ended');
  await taking;
});

t.test('one list answers all questions until the next change', async (t) => {
  const zfs = new TestZfs();
  let lists = 0;
  const store = new ZfsStore(ROOT, (call, options) => {
    if (call[1] === 'list') lists += 1;
    return zfs.exec(call, options);
  });
  t.capture(performance, 'now', () => 0);
  const from = newDeviceName();
  await store.create(from, BLOCK * BLOCKS);
  await store.sizes(from);
  t.same([await store.isSealed(from), lists], [false, 1]);
  await store.seal(from);
  t.same([await store.isSealed(from), lists], [true, 2]);
  const to = newDeviceName();
  await new ZfsStore(ROOT, zfs.exec).create(to, BLOCK * BLOCKS);
  t.ok((await store.sizes(to)).has(to), 'only a new list proves that a device is missing');
});

t.test('a device that has appeared since the last list is removed', async (t) => {
  const zfs = new TestZfs();
  const store = new ZfsStore(ROOT, zfs.exec);
  t.capture(performance, 'now', () => 0);
  await store.sizes();
  const name = newDeviceName();
  await new ZfsStore(ROOT, zfs.exec).create(name, BLOCK * BLOCKS);
  await store.remove(name);
  t.same(zfs.entries, []);
});

t.test('a volume that udev has missed gets its link', async (t) => {
  const zfs = new TestZfs();
  const { pool, from } = await poolOn(zfs);
  await pool.create(from, BLOCK * BLOCKS);
  for (const { path } of zfs.entries) zfs.unlinked.add(path);
  await pool.open(from);
  t.equal(zfs.unlinked.size, 0);
});

t.test('a hold that keeps a deleted volume is named, and the volume goes after its release', async (t) => {
  const zfs = new TestZfs();
  const store = new ZfsStore(ROOT, zfs.exec);
  const name = newDeviceName();
  const held = `${ROOT}/${name}@nightly`;
  await store.create(name, BLOCK * BLOCKS);
  await zfs.exec(['zfs', 'snapshot', held], { timeoutMs: 1 });
  zfs.hold(held, 'backup');
  t.same(await new ZfsStore(ROOT, zfs.exec).health(), {}, 'the volume still lives');
  await store.remove(name);
  t.match(await store.health(), { keptSpace: `the hold backup on ${held} keeps deleted data: run zfs release` });
  zfs.hold(held);
  t.same([await new ZfsStore(ROOT, zfs.exec).health(), zfs.entries], [{}, []]);
});
