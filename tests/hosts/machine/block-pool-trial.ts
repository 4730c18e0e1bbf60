/** The part of block-pools.ts that runs within the machine: `block-pool-trial.ts lvm-thin|zfs PART...`. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, open, readdir, readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type Exec, exec } from '@n3x/agent/base/exec';
import { MAP_FILE } from '@n3x/agent/drivers/storage/pools/blocks/data-map';
import { DevicePool } from '@n3x/agent/drivers/storage/pools/blocks/device-pool';
import { RECORD_FILE } from '@n3x/agent/drivers/storage/pools/blocks/device-record';
import { ThinStore } from '@n3x/agent/drivers/storage/pools/blocks/thin-store';
import { ZfsStore } from '@n3x/agent/drivers/storage/pools/blocks/zfs-store';
import { tool } from '../../compliance/pools/loop-disk.ts';
import { poolChecks } from '../../compliance/pools/suite.ts';
import { until } from '../../e2e/until.ts';
import { tryZfsDisks } from './blocks/zfs-disks.ts';

const MIB = 1_048_576;
const BYTES = 8 * MIB;
/** A master boot record with one partition, in the second MiB. */
const PARTITION_TABLE = Buffer.alloc(512);
PARTITION_TABLE.write('00000000830000000008000000080000', 446, 'hex');
PARTITION_TABLE.write('55aa', 510, 'hex');
const [type, ...parts] = process.argv.slice(2);
const isZfs = type === 'zfs';
const path = `/srv/trial-${type}`;

function driver(run: Exec = exec, name = 'vms'): DevicePool {
  return new DevicePool(isZfs ? new ZfsStore(`tank/${name}`, run) : new ThinStore(`lab-vg/${name}`, run), path);
}
const pool = driver();
const directory = (): Promise<string> => mkdtemp(join(path, 'image-'));

async function devices(): Promise<string[]> {
  const listed = isZfs ? tool('zfs', 'list', '-H', '-t', 'all', '-o', 'name') : tool('lvs', '-o', 'name');
  return (await listed).split('\n').filter((line) => line.includes('n3x_'));
}

async function write(image: string, offset: number, data: Buffer): Promise<void> {
  await using file = await open(await pool.open(image), 'r+');
  await file.write(data, 0, data.length, offset);
}

async function holds(image: string, bytes: Buffer, what: string): Promise<void> {
  const found = await readFile(await pool.open(image));
  if (found.equals(bytes)) return;
  const at = bytes.findIndex((byte, offset) => byte !== found[offset]);
  assert.fail(`${what}: it has ${found.length} of ${bytes.length} bytes, and differs at ${at}`);
}

async function filled(bytes: Buffer, image?: string): Promise<string> {
  const made = image ?? (await directory());
  await pool.create(made, BYTES);
  await write(made, 0, bytes);
  return made;
}

async function clear(): Promise<void> {
  for (const file of await readdir(path, { recursive: true })) {
    if (basename(file) === RECORD_FILE) await pool.remove(join(path, dirname(file)));
  }
  for (const name of await readdir(path)) await rm(join(path, name), { recursive: true });
  assert.deepEqual(await devices(), [], 'no device is left');
}

const PARTS: Readonly<Record<string, () => Promise<void>>> = {
  clear,

  async suite() {
    const can = { snapshots: 'instant', changes: true } as const;
    for (const { name, run } of poolChecks({ path, driver, can, knowsHoles: true })) {
      await run();
      console.log(`  ${name}`);
    }
    await clear();
  },

  /** As a host receives replicas: each is a clone of the one before, which is then removed. */
  async replicas() {
    const bytes = randomBytes(BYTES);
    let from = await filled(bytes);
    await pool.seal(from);
    for (let round = 1; round <= 3; round += 1) {
      const to = await directory();
      await pool.clone({ from, to });
      await write(
        to,
        round * MIB,
        bytes.fill(round, round * MIB, (round + 1) * MIB).subarray(round * MIB, (round + 1) * MIB),
      );
      await pool.seal(to);
      await pool.remove(from);
      assert.equal((await devices()).length, isZfs ? 2 : 1, 'nothing piles up');
      from = to;
    }
    await holds(from, bytes, 'the last replica has all changes');
    await clear();
  },

  /** As a host sends replicas of a sparse volume, with a new n3xd in each round. */
  async rounds() {
    const block = 65_536;
    const volume = await directory();
    let base = await directory();
    await pool.create(volume, 65_536 * MIB);
    await write(volume, 0, randomBytes(BYTES));
    await pool.snapshot([{ from: volume, to: base }]);
    let data = [{ offset: 0, length: BYTES }];
    assert.deepEqual(await pool.data(base), data);
    for (const round of [1, 2, 3]) {
      const written = { offset: (4 - round) * 20_000 * MIB, length: block };
      const trimmed = { offset: BYTES - round * MIB, length: MIB };
      await write(volume, written.offset, randomBytes(block));
      await tool('blkdiscard', '--force', `--offset=${trimmed.offset}`, `--length=${MIB}`, await pool.open(volume));
      data = [{ offset: 0, length: trimmed.offset }, written, ...data.slice(1)];
      if (round === 3) await rm(join(base, MAP_FILE));
      let wholeReads = 0;
      const restarted = driver((call, options) => {
        if (call[0] === 'thin_dump' || (call[1] === 'send' && !call.includes('-i'))) wholeReads += 1;
        return exec(call, options);
      });
      const to = await directory();
      await restarted.snapshot([{ from: volume, to }]);
      assert.deepEqual(await restarted.changes(base, to), [trimmed, written], 'old holes are no changes');
      assert.deepEqual(await restarted.data(to), data);
      assert.equal(wholeReads, round === 3 ? 1 : 0, 'only a lost map costs a pass over the volume');
      await restarted.remove(base);
      base = to;
    }
    await assert.rejects(pool.data(volume, AbortSignal.abort()));
    await clear();
  },

  async trim() {
    const from = await filled(randomBytes(BYTES));
    const to = await directory();
    await pool.snapshot([{ from, to }]);
    // As after a crash during a read.
    if (!isZfs) await tool('dmsetup', 'message', 'lab--vg-vms-tpool', '0', 'reserve_metadata_snap');
    await tool('blkdiscard', '--force', '--offset', String(BYTES - MIB), await pool.open(from));
    await write(from, 0, randomBytes(65_536));
    const changed = [
      { offset: 0, length: 65_536 },
      { offset: BYTES - MIB, length: MIB },
    ];
    assert.deepEqual(await pool.changes(to, from), changed);
    assert.deepEqual(await pool.data(from), [{ offset: 0, length: BYTES - MIB }]);
    await clear();
  },

  /** n3xd dies right after the call that makes a device. */
  async crashes() {
    const dying = driver(async (call, options) => {
      const result = await exec(call, options);
      if (/^(?:lvcreate|create|snapshot|clone)$/.test(call[1] ?? '')) throw new Error('died');
      return result;
    });
    const image = await directory();
    const from = await directory();
    const to = await directory();
    await assert.rejects(dying.create(image, BYTES), /died/);
    await pool.create(image, BYTES);
    await assert.rejects(dying.snapshot([{ from: image, to: from }]), /died/);
    await assert.rejects(dying.clone({ from, to }), /died/);
    await clear();
  },

  async guest() {
    const from = await filled(Buffer.alloc(0));
    const device = await realpath(await pool.open(from));
    const settle = async (): Promise<void> => {
      await tool('udevadm', 'trigger', '--settle', '--action=change', device);
    };
    await tool('mkfs.ext4', '-q', '-L', 'nixos', device);
    await settle();
    assert.doesNotMatch(await tool('udevadm', 'info', device), /nixos|ID_FS_/);
    await tool('wipefs', '--all', device);
    await tool('vgcreate', '--config', 'devices{global_filter=["a|.*|"] scan_lvs=1}', '-s', '1m', 'guest', device);
    await settle();
    assert.doesNotMatch(await tool('vgs'), /guest/);
    await write(from, 0, PARTITION_TABLE);
    await pool.seal(from);
    const events = spawn('udevadm', ['monitor', '--kernel', '--subsystem-match=block']);
    const to = await directory();
    let heard = '';
    events.stdout.on('data', (text) => {
      heard += text;
    });
    await once(events.stdout, 'data');
    await pool.clone({ from, to });
    await tool('udevadm', 'settle');
    events.kill();
    await once(events, 'close');
    assert.equal(heard.match(/ add /g)?.length, 1, `a clone gets one device, and none for a partition: ${heard}`);
    await clear();
  },

  async full() {
    if (isZfs) await tool('zfs', 'create', '-o', 'volmode=dev', 'tank/small');
    else await tool('lvcreate', '--type', 'thin-pool', '--size', '32m', '--name', 'small', 'lab-vg');
    const small = driver(exec, 'small');
    const from = await directory();
    const to = await directory();
    await small.create(from, 64 * MIB);
    await writeFile(await small.open(from), randomBytes((isZfs ? 4 : 31) * MIB), { flag: 'r+', flush: true });
    if (isZfs) {
      // ZFS writes very slowly near a quota, so the quota comes afterwards.
      await tool('zpool', 'sync');
      const used = Number(await tool('zfs', 'list', '-H', '-p', '-o', 'used', 'tank/small'));
      await tool('zfs', 'set', `quota=${Math.ceil(used / 0.97)}`, 'tank/small');
    }
    assert.equal((await small.room()).freeBytes, 0);
    await assert.rejects(small.snapshot([{ from, to }]), { reason: 'DiskFull', message: /9\d % full/ });
    await small.remove(from);
    if (isZfs) {
      await tool('zfs', 'inherit', 'volmode', 'tank/small');
      await assert.rejects(small.create(to, BYTES), /run zfs set volmode=dev/);
      await tool('zfs', 'destroy', 'tank/small');
    } else {
      await tool('lvchange', '--yes', '--zero', 'n', 'lab-vg/small');
      await assert.rejects(small.create(to, BYTES), /does not zero new blocks/);
      await tool('lvremove', '--yes', 'lab-vg/small');
    }
    assert.match((await small.abilities()).note ?? '', /has no (?:thin pool|dataset)/);
    await clear();
  },

  /** LVM's disks are the subject of lvm-health.test.ts. */
  async health() {
    const image = await filled(randomBytes(BYTES));
    assert.deepEqual(await driver().health(), {});
    const record = await readFile(join(image, RECORD_FILE));
    await rm(join(image, RECORD_FILE));
    assert.match((await driver().health()).keptSpace ?? '', /no record/);
    await writeFile(join(image, RECORD_FILE), record);
    if (isZfs) {
      await tool('sh', '-ec', 'zfs snapshot -r tank/vms@tool; zfs hold -r keep tank/vms@tool');
      await pool.remove(image);
      assert.match((await driver().health()).keptSpace ?? '', /zfs release/);
      await tool('zfs', 'release', '-r', 'keep', 'tank/vms@tool');
      await until('the released volume goes', 600_000, async () => (await driver().health()).keptSpace === undefined);
      await tool('zfs', 'destroy', 'tank/vms@tool');
      await tryZfsDisks();
    }
    await clear();
  },

  async 'before-cut'() {
    const [from = '', to = '', clone = ''] = ['image', 'snapshot', 'clone'].map((name) => join(path, name));
    for (const made of [from, to, clone]) await mkdir(made);
    const bytes = randomBytes(BYTES);
    await writeFile(`${path}.data`, bytes);
    await tool('sync');
    await filled(bytes, from);
    await pool.snapshot([{ from, to }]);
    await pool.clone({ from: to, to: clone });
    await pool.grow(clone, 2 * BYTES);
  },

  async 'after-cut'() {
    const bytes = await readFile(`${path}.data`);
    assert.deepEqual(await pool.changes(join(path, 'snapshot'), join(path, 'image')), []);
    assert.ok(((await pool.size(join(path, 'snapshot')))?.usedBytes ?? 0) >= BYTES);
    for (const name of ['image', 'snapshot']) await holds(join(path, name), bytes, name);
    await holds(join(path, 'clone'), Buffer.concat([bytes], 2 * BYTES), 'the clone');
    await clear();
  },
};

await mkdir(path, { recursive: true });
for (const name of parts) {
  const part = PARTS[name];
  assert.ok(part !== undefined, `there is no part ${name}`);
  await part();
  console.log(`${type}: ${name} passed`);
}
